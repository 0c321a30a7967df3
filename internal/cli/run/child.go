package run

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"syscall"

	"github.com/redlock/redlock/internal/cli"
)

// command is the program that run starts under the lock.
type command struct {
	path string
	args []string // the first is the program's name
	env  []string
}

// findCommand finds the program, and checks that it can start.
func findCommand(args []string) (command, error) {
	path, err := lookPath(args[0])
	if err == nil {
		err = checkProgram(path)
	}
	if err != nil {
		return command{}, startError(args[0], err)
	}
	return command{path: path, args: args}, nil
}

// errStartedLate says that the time to kill the command had come before its start.
var errStartedLate = cli.Exitf(cli.ExitLost, "the command was not started, because its lock was about to expire")

// startError returns an error with the exit code that a shell would use.
func startError(name string, err error) error {
	name = cli.Excerpt(name)
	if wrapped, ok := errors.AsType[*exec.Error](err); ok {
		err = wrapped.Err
	}
	if path, ok := errors.AsType[*fs.PathError](err); ok {
		err = path.Err
	}
	switch {
	case errors.As(err, new(missingError)):
		return cli.Exitf(cli.ExitNotFound, "%s: cannot execute: %v", name, err)
	case errors.Is(err, exec.ErrDot): // cmd.exe would run it
		return cli.Exitf(cli.ExitCannotExec, "%s is in the current directory, which is not searched: write .%c%[1]s", name, os.PathSeparator)
	case isNotFound(err):
		return cli.Exitf(cli.ExitNotFound, "%s: command not found", name)
	}
	return cli.Exitf(cli.ExitCannotExec, "%s: cannot execute: %v", name, err)
}

// missingError says that a program exists, but a file that it needs to start does not.
type missingError string

func (e missingError) Error() string { return string(e) }

func isNotFound(err error) bool {
	return errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist)
}

// status is how a command ended.
type status struct {
	Code   int // its exit code, if Signal is 0
	Signal syscall.Signal
}

func (s status) String() string {
	if s.Signal != 0 {
		return fmt.Sprintf("signal %v ended it", s.Signal)
	}
	return fmt.Sprintf("it exited with %d", s.Code)
}

// exitCode returns the status as a shell shows it.
func (s status) exitCode() int {
	if s.Signal != 0 {
		return cli.ExitSignal + int(s.Signal)
	}
	return s.Code
}

// stage is how much of a job has ended.
type stage int

const (
	commandRuns   stage = iota
	commandExited       // and has left processes behind
	jobEnded
)

// childEvent says that the command was stopped, that the job has reached a later stage, or that it
// has survivors.
type childEvent struct {
	Stage     stage
	Stopped   syscall.Signal // at commandRuns
	Status    status         // at the later stages
	Overdue   bool           // the watcher killed the job, because its time had come
	Unwatched bool           // we killed the job, because its watcher had died
	Survivors string         // their names, if the watcher has exited; the other fields are zero
}

// stdio returns the files that the command inherits. redlock reads and writes nothing on its
// behalf.
func stdio() []*os.File { return []*os.File{os.Stdin, os.Stdout, os.Stderr} }
