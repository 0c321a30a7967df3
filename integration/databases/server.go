package databases

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"
)

const (
	host         = "127.0.0.1"
	startTimeout = 2 * time.Minute
)

var errPortTaken = errors.New("the port is taken")

// program says how to run a kind of server. Its commands run in the server's directory.
type program struct {
	setup   []string // run once before; may be nil
	command func(dir, port string) ([]string, error)
	ready   string // it logs this once it listens
	stop    syscall.Signal
}

// server is a running program.
type server struct {
	program
	dir, addr string
	process   *os.Process   // nil if it has never started
	exited    chan struct{} // closed once the process has ended and was waited for
}

// start returns once the server listens. If it returns an error, there is nothing to close.
func start(p program) (*server, error) {
	// It is not in the test's directory, which only its owner may enter.
	dir, err := os.MkdirTemp("", "redlock-database")
	if err != nil {
		return nil, err
	}
	s := &server{program: p, dir: dir}
	if err := s.prepare(); err != nil {
		return nil, errors.Join(err, s.close())
	}
	for range 5 { // another process may take the port that we have found free
		if err = s.runOnFreePort(); !errors.Is(err, errPortTaken) {
			break
		}
	}
	if err != nil {
		return nil, errors.Join(err, s.close())
	}
	return s, nil
}

func (s *server) prepare() error {
	if err := handOver(s.dir); err != nil || s.setup == nil {
		return err
	}
	if out, err := s.cmd(s.setup).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", s.setup[0], err, out)
	}
	return nil
}

func (s *server) runOnFreePort() error {
	l, err := net.Listen("tcp", host+":0")
	if err != nil {
		return err
	}
	s.addr = l.Addr().String()
	if err := l.Close(); err != nil {
		return err
	}
	return s.run()
}

// restart ends the server with a signal, calls whileDown, and starts it at the same address.
func (s *server) restart(stop syscall.Signal, whileDown func()) error {
	if err := s.process.Signal(stop); err != nil {
		return err
	}
	select {
	case <-s.exited:
	case <-time.After(startTimeout):
		return fmt.Errorf("the server at %s has not ended", s.addr)
	}
	whileDown()
	return s.run()
}

// run starts the server at its address. It watches the log: whoever answers on the port may be
// another process.
func (s *server) run() error {
	args, err := s.command(s.dir, strings.TrimPrefix(s.addr, host+":"))
	if err != nil {
		return err
	}
	log, err := os.Create(s.logPath())
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := s.cmd(args)
	cmd.Stdout, cmd.Stderr = log, log
	if err := s.spawn(cmd); err != nil {
		return err
	}
	for ended, timeout := false, time.After(startTimeout); !ended; {
		select {
		case <-s.exited:
			ended = true
		case <-timeout:
			ended = true
		case <-time.After(10 * time.Millisecond):
			if strings.Contains(s.log(), s.ready) {
				return nil
			}
		}
	}
	text := s.log()
	if strings.Contains(text, "already in use") {
		return errPortTaken
	}
	return fmt.Errorf("%s did not start; its log:\n%s", args[0], text)
}

func (s *server) logPath() string { return filepath.Join(s.dir, "log") }

// log returns what the server has printed since its last start.
func (s *server) log() string {
	text, _ := os.ReadFile(s.logPath())
	return string(text)
}

func (s *server) hasExited() bool {
	select {
	case <-s.exited:
		return true
	default:
		return false
	}
}

func (s *server) cmd(args []string) *exec.Cmd {
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir, cmd.Env, cmd.SysProcAttr = s.dir, append(os.Environ(), "LC_ALL=C"), attributes(s.stop)
	return cmd
}

// spawn starts the process from a thread that lives as long as the process: the kernel signals it
// when that thread ends.
func (s *server) spawn(cmd *exec.Cmd) error {
	started, exited := make(chan error, 1), make(chan struct{})
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread() // or the thread ends, and kills what else it has forked
		started <- cmd.Start()
		_ = cmd.Wait() // we end it by a signal
		close(exited)
	}()
	err := <-started
	s.process, s.exited = cmd.Process, exited
	return err
}

func (s *server) close() error {
	if s.process != nil {
		_ = s.process.Signal(s.stop) // it may have ended
		<-s.exited
	}
	return os.RemoveAll(s.dir)
}
