package servers

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/redlock/redlock/redlocktest"
)

// process is a redis-server started by the test. It dies with the test binary, however the binary
// ends.
type process struct {
	// Set by startProcess, then read-only.
	binary     string
	cfg        config
	dir        string // its data and logs; removed with the test
	socketPath string
	port       int
	clock      *processClock      // nil: the machine's
	peers      *redlocktest.Proxy // other servers reach it through this proxy; nil: at addr

	// The present or last run; changed by up alone, which is never called at the same time as
	// another method.
	runs   int
	pid    int
	exited chan struct{} // closed once the process and its children have ended
}

// processesMissing returns nil if there is a redis-server, and otherwise an error that says what to
// install.
func processesMissing() error {
	_, err := redisServer()
	return err
}

// redisServer returns the path of the binary.
func redisServer() (string, error) {
	name := os.Getenv("REDLOCK_REDIS_SERVER")
	if name == "" {
		name = "redis-server"
	}
	path, err := exec.LookPath(name)
	if err != nil {
		return "", fmt.Errorf("processes need a redis-server (%w): install one (apt-get install redis-server, "+
			"brew install redis) or set REDLOCK_REDIS_SERVER to its path", err)
	}
	return path, nil
}

func startProcesses(t testing.TB, n int, cfg config) ([]node, error) {
	binary, err := redisServer()
	if err != nil {
		return nil, err
	}
	// The directories are made here: TempDir may fail the test, and only the test's own goroutine
	// may do that.
	dirs := make([]string, n)
	for i := range dirs {
		dirs[i] = t.TempDir()
	}
	shim := ""
	if cfg.clock {
		if shim, err = buildShim(t.TempDir()); err != nil {
			return nil, err
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), faultTimeout)
	defer cancel()
	nodes := make([]node, n)
	err = each(n, func(i int) error {
		p, err := startProcess(ctx, binary, dirs[i], shim, cfg)
		if err == nil {
			nodes[i] = p
		}
		return err
	})
	return nodes, err
}

// startProcess starts one server on a free port. If it returns an error, there is nothing to close.
func startProcess(ctx context.Context, binary, dir, shim string, cfg config) (*process, error) {
	p := &process{binary: binary, cfg: cfg, dir: dir}
	if shim != "" {
		var err error
		if p.clock, err = newProcessClock(shim, dir); err != nil {
			return nil, err
		}
	}
	if cfg.unix {
		// Not in the test's directory: a socket's path must be shorter than some 100 bytes.
		short, err := os.MkdirTemp("", "redlock")
		if err != nil {
			return nil, err
		}
		p.socketPath = filepath.Join(short, "redis.sock")
	}
	if err := untilPortFree(ctx, p.tryPort); err != nil {
		return nil, errors.Join(err, p.close(ctx))
	}
	return p, nil
}

// tryPort starts the server on some free port.
func (p *process) tryPort(ctx context.Context) error {
	port, err := freePort()
	if err != nil {
		return err
	}
	p.port = port
	if p.cfg.peers != nil && !p.cfg.sentinel {
		if p.peers, err = redlocktest.NewProxy(p.addr()); err != nil {
			releasePort(port)
			return err
		}
	}
	if err := p.run(ctx, false); err != nil {
		releasePort(port)
		p.port = 0 // so that close does not release it again
		return errors.Join(err, p.closePeers())
	}
	return nil
}

func (p *process) addr() string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(p.port)) }

func (p *process) socket() string { return p.socketPath }

// up starts the server again. Somebody else's connection may use its port for a moment; up then
// tries again.
func (p *process) up(ctx context.Context, keepData bool) error {
	return untilPortFree(ctx, func(ctx context.Context) error { return p.run(ctx, keepData) })
}

// run starts the server once. It returns once this very process answers, and not another server on
// the same port.
func (p *process) run(ctx context.Context, keepData bool) error {
	// 1. Its data directory and log.
	data := filepath.Join(p.dir, "data")
	if !keepData {
		if err := os.RemoveAll(data); err != nil {
			return err
		}
	}
	if err := os.MkdirAll(data, 0o755); err != nil {
		return err
	}
	p.runs++
	log, err := os.Create(p.logPath(p.runs))
	if err != nil {
		return err
	}
	defer log.Close()

	// 2. Start it.
	own := []string{"--port", strconv.Itoa(p.port), "--bind", "127.0.0.1", "--dir", data}
	if p.socketPath != "" {
		own = append(own, "--unixsocket", p.socketPath)
	}
	if p.peers != nil {
		host, port, _ := net.SplitHostPort(p.peers.Addr())
		own = append(own, "--replica-announce-ip", host, "--replica-announce-port", port)
	}
	args := p.cfg.serverArgs(own...)
	if p.cfg.sentinel {
		config := filepath.Join(p.dir, sentinelFile)
		if err := touch(config); err != nil {
			return err
		}
		args = append([]string{config}, args...)
	}
	cmd := exec.Command(p.binary, args...)
	cmd.Stdout, cmd.Stderr = log, log
	if p.clock != nil {
		cmd.Env = append(os.Environ(), p.clock.env()...)
	}
	if err := p.spawn(cmd); err != nil {
		return err
	}

	// 3. Wait until it answers.
	ask := probe{addr: p.addr(), user: p.cfg.user, password: p.cfg.password}
	err = await(ctx, p.exited, func(ctx context.Context) error {
		pid, err := ask.info(ctx, "process_id")
		if err == nil && pid != strconv.Itoa(p.pid) {
			err = errPortTaken
		}
		return err
	})
	if err == nil {
		return nil
	}
	err = errors.Join(err, p.kill(ctx))
	text, _ := os.ReadFile(log.Name())
	if bytes.Contains(text, []byte("Address already in use")) {
		return errPortTaken
	}
	return fmt.Errorf("%s did not start: %w; the end of its log:\n%s", p.binary, err, tail(text, 20))
}

// spawn starts cmd in a goroutine that ends when the process does. Until then the goroutine keeps
// its thread: the kernel takes the end of the thread that forked for the parent's death.
func (p *process) spawn(cmd *exec.Cmd) error {
	dieWithParent(cmd)

	// Redis forks to write a dump or an AOF. Its children inherit this pipe, so its end says that
	// nobody writes any more.
	ended, inherited, err := os.Pipe()
	if err != nil {
		return err
	}
	cmd.ExtraFiles = []*os.File{inherited}

	exited := make(chan struct{})
	started := make(chan error)
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		defer close(exited)
		defer ended.Close()
		err := cmd.Start()
		_ = inherited.Close()
		started <- err
		if err == nil {
			_ = cmd.Wait() // how it ended does not matter: mostly we killed it
			_, _ = io.Copy(io.Discard, ended)
		}
	}()
	if err := <-started; err != nil {
		return err
	}
	p.pid, p.exited = cmd.Process.Pid, exited
	return nil
}

// kill needs no thaw first: SIGKILL also ends a stopped process, before it can execute the requests
// that it was sent.
func (p *process) kill(ctx context.Context) error {
	if err := p.signal(withChildren(p.pid), syscall.SIGKILL); err != nil && !errors.Is(err, os.ErrProcessDone) && !errors.Is(err, syscall.ESRCH) {
		return err
	}
	select {
	case <-p.exited:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// freeze returns once the kernel has stopped the process; the signal alone takes a moment.
func (p *process) freeze(ctx context.Context) error {
	if err := p.signal(p.pid, syscall.SIGSTOP); err != nil {
		return err
	}
	return await(ctx, p.exited, func(context.Context) error { return stopped(p.pid) })
}

func (p *process) thaw(context.Context) error { return p.signal(p.pid, syscall.SIGCONT) }

// signal sends nothing once the server and its children have ended, for another process may then
// have taken over the pid.
func (p *process) signal(target int, sig syscall.Signal) error {
	select {
	case <-p.exited:
		return os.ErrProcessDone
	default:
		return syscall.Kill(target, sig)
	}
}

func (p *process) close(ctx context.Context) error {
	var errs []error
	if p.exited != nil {
		errs = append(errs, p.kill(ctx))
	}
	errs = append(errs, p.closePeers(), p.crash())
	releasePort(p.port)
	if p.socketPath != "" {
		errs = append(errs, os.RemoveAll(filepath.Dir(p.socketPath)))
	}
	return errors.Join(errs...)
}

func (p *process) logPath(run int) string {
	return filepath.Join(p.dir, fmt.Sprintf("redis-%d.log", run))
}

// crash returns the report of the server's first crash, or nil. The test itself sees only refused
// connections, or nothing if a quorum is left, and the logs are removed with it.
func (p *process) crash() error {
	for run := 1; run <= p.runs; run++ {
		text, _ := os.ReadFile(p.logPath(run))
		if bytes.Contains(text, []byte("BUG REPORT START")) {
			untilStack, _, _ := bytes.Cut(text, []byte("------ INFO OUTPUT"))
			return fmt.Errorf("%s has crashed:\n%s", p.addr(), tail(untilStack, 150))
		}
	}
	return nil
}

// touch makes an empty file unless there is one.
func touch(name string) error {
	f, err := os.OpenFile(name, os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	return f.Close()
}

// tail returns the last n lines of a log.
func tail(text []byte, n int) string {
	lines := strings.Split(strings.TrimRight(string(text), "\n"), "\n")
	return strings.Join(lines[max(0, len(lines)-n):], "\n")
}
