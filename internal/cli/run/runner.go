// Package run has the commands run and lead, which hold a lock for a job: a command and the
// processes that it starts.
//
// The runner takes the lock. Its supervisor ends the job before the lock's deadline. The watcher, a
// second process, kills the job if redlock itself is killed or stopped.
package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/voters"
	"github.com/spf13/cobra"
)

// Commands makes redlock run and redlock lead.
func Commands(s cli.Streams) []*cobra.Command { return CommandsWith()(s) }

// CommandsWith is Commands with other defaults for the pool. Tests give their nodes more time.
func CommandsWith(opts ...redlock.Option) cli.Group {
	return func(s cli.Streams) []*cobra.Command {
		commands := []*cobra.Command{newRun(s.Log, opts), newLead(s.Log, opts)}
		for _, cmd := range commands {
			explainHabits(cmd, s.Args)
		}
		return commands
	}
}

// runner runs a command under a lock: once for run, and in each term for lead.
type runner struct {
	flags
	log      *cli.Logger
	opts     []redlock.Option // see CommandsWith
	observer *observer        // set by prepare
	states   *stateLog        // of lead; nil for run
}

// prepare checks the arguments, and makes the pool. Nothing is locked yet.
func (r *runner) prepare(keys, args []string) (*redlock.Pool, error) {
	if err := r.flags.check(); err != nil {
		return nil, err
	}
	cmd, unfit := findCommand(args)
	if unfit != nil && r.refusesEarly(args[0]) {
		return nil, unfit
	}
	if runsAsAnother(cmd.path) {
		return nil, cli.Usagef("%s runs as another user, so redlock could not end it when the lock ends: "+
			"run redlock as that user, as in sudo redlock run --nodes-file FILE KEY -- COMMAND", cli.Excerpt(args[0]))
	}
	nodes, err := r.sources.Read()
	if err != nil {
		return nil, err
	}
	nodes.Prefix = r.prefix
	r.log.Detach()
	if r.quiet {
		r.log.Quiet()
	}
	_, hold := r.hold()
	r.observer = &observer{log: r.log, waits: !r.triesOnce(), skips: hold > 0, endless: !r.waitGiven && r.states == nil, states: r.states}
	pool, err := nodes.OpenRotating(r.log.Warn, slices.Concat(r.opts, r.options(r.observer.callbacks()))...)
	if err != nil {
		return nil, err
	}
	r.log.BeginWait(cli.Wait{For: "the nodes to answer"})
	defer r.log.EndWait()
	if err := checkOuter(pool, keys); err != nil {
		_ = pool.Close()
		return nil, err
	}
	if unfit != nil && !r.triesOnce() {
		r.log.Notef("warning: %v; redlock will check again when it has the lock", unfit)
	}
	return pool, nil
}

// refusesEarly returns whether a program that cannot start now is refused without a wait for the
// lock. Usually it is not, because the holder may be installing the program or its interpreter.
// But with a minimum hold, a failed start would keep healthy hosts from running the job. And a
// standby that lacks its program would look healthy until it has to take over.
func (r *runner) refusesEarly(program string) bool {
	if r.states != nil {
		_, err := lookPath(program)
		return err != nil
	}
	return r.onceGiven || r.minHoldGiven
}

// supervise runs the command. It returns once the whole job has ended, or has only survivors.
func (r *runner) supervise(lock *redlock.Lock, args []string, signals <-chan os.Signal) (*supervisor, error) {
	cmd, err := findCommand(args)
	if err != nil {
		return nil, err
	}
	cmd.env = environment(os.Environ(), lock)
	if err := lock.Err(); err != nil {
		return nil, cli.Exitf(cli.ExitLost, "%s; the command was not started", cli.Reason(err))
	}
	s := &supervisor{lock: lock, term: openTerminal(), signals: signals, routing: r.routing, grace: r.grace, guarded: r.mode() == voters.Guarded,
		reason: r.reason, log: r.log, leftovers: leftovers{rule: r.leftoverRule}}
	if s.child, err = start(cmd, s.firstKillTime); err != nil {
		return nil, err
	}
	s.stalls = watchStalls(r.log.Notef, r.ttl, s.child.findStopped)
	defer s.stalls.close()
	s.watch()
	return s, nil
}

// reason returns why the lock is about to end.
func (r *runner) reason(lock *redlock.Lock) string {
	if isMaxHold(context.Cause(lock.Context())) {
		return fmt.Sprintf("--max-hold %v is over", r.maxHold)
	}
	if err := cmp.Or(lock.Err(), r.observer.renewalError()); err != nil {
		return cli.Reason(err)
	}
	return "it was not renewed"
}

// isMaxHold returns whether err says that --max-hold is over.
func isMaxHold(err error) bool {
	var lost *redlock.LostError
	return errors.As(err, &lost) && lost.Reason == redlock.LossMaxHold
}

// release unlocks, and returns an error if the lock was lost. The answers to the release show a
// loss since the last renewal.
func (r *runner) release(lock *redlock.Lock) (lost error) {
	switch err := lock.Unlock(context.Background()); {
	case errors.Is(err, redlock.ErrLost):
		return err
	case errors.Is(err, redlock.ErrNotReleased):
		r.log.Printf("others may have to wait up to %v for the lock: %s", r.ttl, cli.Reason(err))
	}
	return nil
}

// exitFor returns the error with redlock's exit code. lost is the lock's loss, if there was one.
func exitFor(s *supervisor, lost error) error {
	ending := s.status.String()
	switch {
	case s.stage == commandRuns:
		return cli.Exitf(cli.ExitLost, "%s; the job still runs", cli.Reason(cmp.Or(lost, errGaveUp)))
	case s.stage == commandExited:
		return cli.Exitf(cli.ExitLost, "%s; the command has ended (%s), but processes that it started still run",
			cli.Reason(cmp.Or(lost, errGaveUp)), ending)
	case lost != nil:
		return cli.Exitf(cli.ExitLost, "%s; the command has ended (%s)", cli.Reason(lost), ending)
	case s.endedByUs:
		return cli.Exitf(cli.ExitLost, "the job was cut short, because its lock was about to expire; the command has ended (%s)", ending)
	}
	return &cli.ExitError{Code: s.exitCode()}
}
