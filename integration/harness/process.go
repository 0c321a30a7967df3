package harness

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/redlock/redlock/integration/harness/judge"
	"github.com/redlock/redlock/redlocktest"
)

// stopPatience is how long a client process may take to give everything back.
const stopPatience = time.Minute

// Process is a client: a process and, after each kill, its successor. Calls of its methods do not
// overlap, except those of Pid and Log.
type Process struct {
	Name string // this group is set by Spawn, then read-only

	world   *World
	command func(run int) *exec.Cmd

	runs    int
	current atomic.Pointer[incarnation]
}

// incarnation is one run of a Process.
type incarnation struct {
	cmd    *exec.Cmd
	asked  sync.Map      // the signals that it was sent, as keys
	exited chan struct{} // closed once it was waited for; then the fields below are set

	ended   time.Duration
	crashed bool // nobody had asked it to end like that
}

// Spawn starts a client process, and adds it to Processes. command is called again for each
// successor. The kernel ends the process when this one ends, for whatever reason.
func (w *World) Spawn(name string, command func(run int) *exec.Cmd) *Process {
	p := &Process{Name: name, world: w, command: command}
	if err := p.Start(); err != nil {
		w.T.Fatalf("starting %s: %v", name, err)
	}
	w.T.Cleanup(func() { _ = p.Kill() })
	w.Processes = append(w.Processes, p)
	return p
}

// Start starts a successor.
func (p *Process) Start() error {
	log, err := os.OpenFile(p.logFile(), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	defer log.Close()
	run := p.runs
	p.runs++
	in := &incarnation{cmd: p.command(run), exited: make(chan struct{})}
	in.cmd.Stderr = log
	dieWithParent(in.cmd)
	started := make(chan error)
	go func() { // ends with the process
		// The kernel takes the end of the thread that forked for the parent's death.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		defer close(in.exited)
		err := in.cmd.Start()
		if started <- err; err == nil {
			_ = in.cmd.Wait() // its state says more than this error
			p.noteEnd(in, run)
		}
	}()
	if err := <-started; err != nil {
		return err
	}
	p.current.Store(in)
	return nil
}

// Pid returns the ID of the latest process.
func (p *Process) Pid() int { return p.current.Load().cmd.Process.Pid }

// Log returns what the process and its predecessors have written to standard error.
func (p *Process) Log() string {
	text, _ := os.ReadFile(p.logFile()) // Start has made it
	return string(text)
}

// Freeze pauses the process, and returns once all its threads have stopped.
func (p *Process) Freeze() error {
	if err := p.signal(syscall.SIGSTOP); err != nil {
		return err
	}
	return awaitStopped(p.Pid())
}

// Thaw lets the process continue.
func (p *Process) Thaw() error { return p.signal(syscall.SIGCONT) }

// Kill ends the process at once, and records that it has ended.
func (p *Process) Kill() error {
	if err := p.signal(syscall.SIGKILL); err != nil {
		return err
	}
	in := p.current.Load()
	if <-in.exited; in.crashed {
		return fmt.Errorf("%s had ended by itself: %w", p.Name, os.ErrProcessDone)
	}
	p.world.History.Add(redlocktest.Record{At: in.ended, Kind: redlocktest.ClientEnded, Client: p.Name, Text: "killed"})
	return nil
}

// Stop ends the process as a deploy does, if it still runs. Any end but exit code 0 counts as a
// crash.
func (p *Process) Stop() error {
	_ = p.signal(syscall.SIGCONT)
	_ = p.signal(syscall.SIGTERM)
	select {
	case <-p.current.Load().exited:
		return nil
	case <-time.After(stopPatience):
		return errors.Join(fmt.Errorf("%s did not end in %v", p.Name, stopPatience), p.Kill())
	}
}

func (p *Process) logFile() string { return filepath.Join(p.world.Dir, p.Name+".log") }

func (p *Process) signal(sig syscall.Signal) error {
	in := p.current.Load()
	in.asked.Store(sig, nil)
	if err := in.cmd.Process.Signal(sig); err != nil {
		return fmt.Errorf("%s: %w", p.Name, err)
	}
	return nil
}

// noteEnd remembers a process that has ended without being asked to, whatever happens to its
// successors.
func (p *Process) noteEnd(in *incarnation, run int) {
	in.ended = p.world.History.Now()
	state, cause := in.cmd.ProcessState, syscall.SIGTERM
	if status, _ := state.Sys().(syscall.WaitStatus); !state.Success() {
		cause = status.Signal() // -1 for an exit code
	}
	if _, asked := in.asked.Load(cause); asked && (state.Success() || cause == syscall.SIGKILL) {
		return
	}
	in.crashed = true
	const enough = 8000 // the reason of a panic is above its stacks
	log := p.Log()
	p.world.note(func(n *judge.Notes) {
		n.Crashed = append(n.Crashed, fmt.Sprintf("process %d of %s ended by itself: %v: %s", run, p.Name, state, log[max(0, len(log)-enough):]))
	})
	p.world.History.Add(redlocktest.Record{At: in.ended, Kind: redlocktest.ClientEnded, Client: p.Name, Text: "crashed"})
}
