// Package run has the commands run and lead.
package run

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/spf13/cobra"
)

const (
	minTTL   = 100 * time.Millisecond // ending a process takes time
	maxGrace = 5 * time.Second        // of the default grace
	minGrace = 30 * time.Millisecond
)

// runner runs one command under a lock.
type runner struct {
	sources  cli.NodeFlags
	wait     time.Duration // 0: try once
	ttl      time.Duration
	grace    time.Duration
	maxHold  time.Duration // 0: no limit
	minHold  time.Duration // 0: none
	guard    time.Duration // 0: off
	failover time.Duration // how long an old master may go on; 0: no replicas
	label    string
	prefix   string
	shared   bool // others may read at the same time
	heldExit int  // the exit code if another client holds the lock
	log      *cli.Logger

	nonblock, labelGiven, waitGiven, graceGiven, maxHoldGiven, minHoldGiven bool // which flags were given

	mu          sync.Mutex              // guards the fields below, which the observer uses
	giveUp      context.CancelCauseFunc // see onRefusal
	renewalErr  error                   // why the last renewals failed; nil if the last one succeeded
	lastMessage time.Time               // when the last "waiting" message was written
	interactive bool                    // stderr is a terminal
}

// Commands makes redlock run and redlock lead.
func Commands(s cli.Streams) []*cobra.Command {
	return []*cobra.Command{newRun(s.Log), newLead(s.Log)}
}

func newRun(log *cli.Logger) *cobra.Command {
	r := &runner{log: log, sources: cli.NodeFlags{UseEnv: true}}
	cmd := &cobra.Command{
		Use:   "run KEY... -- COMMAND [ARG...]",
		Short: "Run a command under the lock of all KEYs",
		Long:  runHelp,
		Example: `  redlock run nightly-report -- ./report.sh
  redlock run -n account:1 account:2 -- transfer 1 2 100
  redlock run -E 0 --min-hold 1m nightly-report -- ./report.sh   # on several hosts: runs once`,
		Args:                  func(cmd *cobra.Command, args []string) error { return r.checkArgs(cmd.ArgsLenAtDash(), args) },
		DisableFlagsInUseLine: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			n := cmd.ArgsLenAtDash()
			return r.run(args[:n], args[n:])
		},
	}
	f := cmd.Flags()
	f.VarP((*seconds)(&r.wait), "wait", "w", "how long to wait for the lock, as 5 or 5s; 0 tries once (default: for ever)")
	f.BoolVarP(&r.nonblock, "nonblock", "n", false, "try once, as --wait 0")
	f.IntVarP(&r.heldExit, "conflict-exit-code", "E", cli.ExitHeld, "the exit code if another client holds the lock; 0 makes that a success")
	f.BoolVarP(&r.shared, "shared", "s", false, "the command only reads: others with -s may run at the same time, but nobody without it; for one KEY")
	f.DurationVar(&r.maxHold, "max-hold", 0, "end the command after this time at most (default: no limit)")
	f.Var((*seconds)(&r.minHold), "min-hold", "keep the lock for this time at least, so that hosts that start the same job a little apart run it once (longer than the hosts' clocks differ, for example 5m); without --wait, run then does not wait for the lock")
	r.register(cmd)
	return cmd
}

// seconds is a duration that may also be a number of seconds, as in flock -w 5.
type seconds time.Duration

func (s *seconds) String() string { return "" } // of the default
func (s *seconds) Type() string   { return "duration" }

func (s *seconds) Set(text string) error {
	if _, err := strconv.ParseFloat(text, 64); err == nil {
		text += "s"
	}
	d, err := time.ParseDuration(text)
	*s = seconds(d)
	return err
}

// register adds the flags that run and lead share.
func (r *runner) register(cmd *cobra.Command) {
	f := cmd.Flags()
	f.SortFlags = false
	r.sources.Register(f)
	f.DurationVar(&r.ttl, "ttl", cli.DefaultTTL, "how long nodes keep the lock if nobody renews it; it is renewed every third of that time")
	f.DurationVar(&r.grace, "grace", 0, "how long before the deadline the command gets TERM (default: a third of the TTL, at most 5s)")
	f.DurationVar(&r.guard, "guard", cli.DefaultGuard, "how long a restarted node has no vote: at least the longest TTL, and the same for all clients; 0 turns it off")
	f.DurationVar(&r.failover, "failover", cli.DefaultFailover, "how long an old master may go on after a failover, the same for all clients; 0: the nodes have no replicas")
	f.StringVar(&r.label, "label", "", "tells operators who holds the lock (default: host:pid)")
	f.StringVar(&r.prefix, "prefix", cli.DefaultPrefix, "text before each key in Redis")
	cmd.PreRun = func(*cobra.Command, []string) {
		r.labelGiven, r.waitGiven, r.graceGiven = f.Changed("label"), f.Changed("wait"), f.Changed("grace")
		r.maxHoldGiven, r.minHoldGiven = f.Changed("max-hold"), f.Changed("min-hold")
	}
}

const runHelp = `Run waits for the lock of all KEYs together, runs COMMAND while it holds the lock, and then
releases it. Everything after -- belongs to the command.

The nodes come from --nodes, --nodes-file or the environment variable REDLOCK_NODES (separated
by commas or white space), in this order. host:port is short for redis://host:port. Run refuses
passwords in arguments. --cacert, --cert and --key are for rediss:// nodes.

-n, -w, -s and -E mean the same as for flock. With -s, other commands with -s may run at the same
time. -E 0 makes "another client holds the lock" a success without a message, for cron and
Kubernetes.

The command has redlock's stdin, stdout and stderr. Its environment has
  REDLOCK_KEYS      the keys, sorted, one on each line
  REDLOCK_TOKEN     what the nodes store as the owner
  REDLOCK_FENCE     a number that rises with every owner, so that a store can refuse a lower one
  REDLOCK_DEADLINE  when the lock ends if it is not renewed after the start (RFC 3339)
but not REDLOCK_NODES, because that may have passwords. If COMMAND runs redlock, too, give that a
--nodes-file and another KEY: for the same KEY it would wait for itself, so it exits with 125.

The job is the command's process group and, on Linux, all its other descendants, except those
that start a session of their own (setsid, a daemon). If the lock cannot be renewed, the job gets
TERM before the deadline (--grace says how long before), and KILL after two thirds of that time.
If the lock is revoked, it gets TERM, and KILL after --grace, but before the deadline. If the
nodes no longer have the lock, or redlock is killed, it gets KILL at once; if redlock is stopped,
before the deadline. When the command exits, run ends the rest of the job before it unlocks.
Run may be unable to end a program that changes its user, so put sudo in front of redlock.

With --min-hold, run keeps the lock for that time although the command has ended, and exits later:
when no more than a TTL is left of it. On the other hosts run gives up after a second. While
too few nodes answer, it asks for a third of that time, and for ten seconds at most.

The command's group gets redlock's TERM, INT, HUP, QUIT, USR1, USR2, WINCH, TSTP and CONT. The
first six also end the wait for the lock.

Exit codes: the command's own, 128 + n if signal n ended it, or
  117  not acquired: another client holds the lock (-E sets another code)
  118  not acquired: too few nodes answered
  119  the lock was lost, or the command was ended because it was about to be
  125  wrong arguments or configuration, or the nodes belong to clients with other settings
  126  the command cannot be executed
  127  the command was not found
  128 + n  signal n ended the wait for the lock`

// checkArgs checks that the arguments are keys, --, and a command. dash is the number of arguments before the --, or -1 if there is none.
func (r *runner) checkArgs(dash int, args []string) error {
	switch {
	case dash < 0:
		return cli.Usagef("put -- between the keys and the command: redlock run KEY... -- COMMAND [ARG...]")
	case dash == 0:
		return cli.Usagef("no key before the --: redlock run KEY... -- COMMAND [ARG...]")
	case dash == len(args) || args[dash] == "":
		return cli.Usagef("no command after the --: redlock run KEY... -- COMMAND [ARG...]")
	}
	for _, key := range args[:dash] {
		if strings.ContainsAny(key, "\r\n") {
			return cli.Usagef("a key has a line break: remove it, because %s has one key on each line", envKeys)
		}
	}
	return r.sources.CheckSplitList(args[:dash])
}

// checkFlags sets the default grace, and returns an error if the flags do not fit together.
func (r *runner) checkFlags() error {
	if !r.graceGiven {
		r.grace = min(r.ttl/3, maxGrace)
		if r.maxHoldGiven {
			r.grace = min(r.grace, r.maxHold/3)
		}
	}
	switch {
	case r.nonblock && r.waitGiven:
		return cli.Usagef("-n tries once, and -w waits: give one of them")
	case r.heldExit < 0 || r.heldExit > 255:
		return cli.Usagef("-E %d is no exit code: give one from 0 to 255", r.heldExit)
	case r.shared && r.minHoldGiven:
		return cli.Usagef("-s and --min-hold do not fit together: several hosts can read at the same time, so the job would run on each of them")
	case r.waitGiven && r.wait < 0:
		return cli.Usagef("--wait %v is negative: give 0 to try once, or leave it out to wait for ever", r.wait)
	case r.ttl < minTTL:
		return cli.Usagef("--ttl %v is too short: give at least %v, because ending the command takes time", r.ttl, minTTL)
	case r.maxHoldGiven && r.maxHold < minTTL:
		return cli.Usagef("--max-hold %v is too short: give at least %v, because ending the command takes time", r.maxHold, minTTL)
	case r.minHoldGiven && r.minHold <= 0:
		return cli.Usagef("--min-hold %v: give a time that is longer than the hosts' clocks may differ", r.minHold)
	case r.maxHoldGiven && r.minHold > r.maxHold:
		return cli.Usagef("--min-hold %v is longer than the --max-hold of %v", r.minHold, r.maxHold)
	case r.grace < minGrace:
		return cli.Usagef("--grace %v is too short: give at least %v, because ending the command takes time", r.grace, minGrace)
	case r.grace > r.ttl/2:
		// A renewal begins after a third of the TTL, and may take a while.
		return cli.Usagef("--grace %v is too long: give at most half of the TTL of %v, or the command ends before the lock is renewed",
			r.grace, r.ttl)
	case r.maxHoldGiven && r.grace >= r.maxHold:
		return cli.Usagef("--grace %v is too long: it must be less than the --max-hold of %v", r.grace, r.maxHold)
	}
	return nil
}

// prepare checks the arguments, and makes the pool. Nothing is locked yet.
func (r *runner) prepare(keys, args []string) (command, *redlock.Pool, error) {
	if err := r.checkFlags(); err != nil {
		return command{}, nil, err
	}
	cmd, err := findCommand(args)
	if err != nil {
		return command{}, nil, err
	}
	nodes, err := r.sources.Read()
	if err != nil {
		return command{}, nil, err
	}
	r.log.Detach()
	r.interactive = cli.IsTerminal(os.Stderr)
	pool, err := nodes.Open(r.options()...)
	if err != nil {
		return command{}, nil, err
	}
	if err := checkOuter(pool, keys); err != nil {
		_ = pool.Close()
		return command{}, nil, err
	}
	if runsAsAnother(cmd.path) {
		r.log.Printf("warning: %s runs as another user, and redlock may be unable to end it if the lock is lost: run redlock as that user, "+
			"as in sudo redlock run KEY -- COMMAND", args[0])
	}
	return cmd, pool, nil
}

func (r *runner) run(keys, args []string) error {
	// 1. Check the arguments.
	if r.shared && len(keys) > 1 {
		return cli.Usagef("%d keys before the --: -s takes one", len(keys))
	}
	cmd, pool, err := r.prepare(keys, args)
	if err != nil {
		return err
	}
	defer pool.Close()

	// 2. Wait for the lock.
	signals := catchSignals(endingSignals)
	lock, err := r.acquire(pool, keys, signals)
	if err != nil {
		return err
	}
	acquired := time.Now()

	// 3. Run the command until the whole job has ended.
	notifyUnlessIgnored(signals, otherSignals)
	cmd.env = environment(os.Environ(), lock)
	s, err := r.supervise(lock, cmd, signals)

	// 4. Release the lock, also if the command could not be started.
	lost := r.release(lock)
	if err != nil {
		return err
	}
	if lost == nil && !s.toldToStop {
		r.keep(time.Until(acquired.Add(r.minHold)), signals)
	}
	return exitFor(s, lost)
}

// release unlocks, and returns an error if the lock was lost. The answers to the release show a loss since the last renewal.
func (r *runner) release(lock *redlock.Lock) (lost error) {
	if r.minHoldGiven {
		_ = lock.Extend(context.Background()) // Unlock may ask no node, but reports a loss that this finds
	}
	switch err := lock.Unlock(context.Background()); {
	case errors.Is(err, redlock.ErrLost):
		return err
	case errors.Is(err, redlock.ErrNotReleased):
		r.log.Printf("others may have to wait up to %v for the lock: %s", r.ttl, cli.Reason(err))
	}
	return nil
}

// keep waits until no more than a TTL is left of the minimum hold: for so long the lock outlives us. An ending signal ends the wait.
func (r *runner) keep(left time.Duration, signals <-chan os.Signal) {
	if left -= r.ttl; left <= 0 {
		return
	}
	if r.interactive { // cron would send a mail
		r.log.Printf("the command has ended; the lock is kept for --min-hold, and redlock exits in %v", left.Round(time.Second))
	}
	timer := time.NewTimer(left)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
			return
		case sig := <-signals:
			if slices.Contains(endingSignals, sig) {
				return
			}
		}
	}
}

func (r *runner) options() []redlock.Option {
	opts := []redlock.Option{
		redlock.WithTTL(r.ttl),
		redlock.WithRestartGuard(r.guard),
		redlock.WithFailover(r.failover),
		redlock.WithLogger(nil), // the observer writes our own messages
		redlock.WithKeyPrefix(r.prefix),
		redlock.WithObserver(redlock.Observer{
			Denied:        r.denied,
			Renewed:       func(redlock.Event) { r.noteRenewal(nil) },
			RenewalFailed: func(ev redlock.Event) { r.noteRenewal(ev.Err) },
			Warning:       func(ev redlock.Event) { r.log.Printf("warning: %s", cli.Reason(ev.Err)) },
		}),
	}
	if r.labelGiven {
		opts = append(opts, redlock.WithLabel(r.label))
	}
	if r.maxHoldGiven {
		opts = append(opts, redlock.WithMaxHold(r.maxHold))
	}
	if r.minHoldGiven {
		opts = append(opts, redlock.WithMinHold(r.minHold))
	}
	return opts
}

// denied says once a minute what the lock is held by, or which nodes fail. If another client holds the lock, it says so only on a terminal.
func (r *runner) denied(ev redlock.Event) {
	r.mu.Lock()
	giveUp := r.giveUp
	r.mu.Unlock()
	if giveUp != nil && errors.Is(ev.Err, redlock.ErrSettings) {
		giveUp(ev.Err)
		return
	}
	if r.triesOnce() || errors.Is(ev.Err, redlock.ErrHeld) && !r.interactive {
		return
	}
	if errors.Is(ev.Err, context.DeadlineExceeded) || errors.Is(ev.Err, context.Canceled) {
		return // the wait is over, and its error says the same
	}
	r.mu.Lock()
	quiet := !r.lastMessage.IsZero() && time.Since(r.lastMessage) < time.Minute
	if !quiet {
		r.lastMessage = time.Now()
	}
	r.mu.Unlock()
	if !quiet {
		r.log.Printf("waiting: %s", explain(ev.Err))
	}
}

// noteRenewal keeps the error of the first renewal that failed. Later renewals ask only the nodes that still answer, so their errors say
// less.
func (r *runner) noteRenewal(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil || r.renewalErr == nil {
		r.renewalErr = err
	}
}

// reason returns why the lock is about to end.
func (r *runner) reason() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.renewalErr != nil:
		return cli.Reason(r.renewalErr)
	case r.maxHoldGiven:
		return fmt.Sprintf("--max-hold %v is over", r.maxHold)
	}
	return "it was not renewed"
}

// supervise runs the command. It returns once the whole job has ended.
func (r *runner) supervise(lock *redlock.Lock, cmd command, signals <-chan os.Signal) (*supervisor, error) {
	if err := lock.Err(); err != nil {
		return nil, cli.Exitf(cli.ExitLost, "%s; the command was not started", cli.Reason(err))
	}
	s := &supervisor{lock: lock, term: openTerminal(), signals: signals, grace: r.grace, reason: r.reason, log: r.log}
	var err error
	if s.child, err = start(cmd, func() time.Time { return s.killTime(lock.ValidUntil()) }); err != nil {
		return nil, err
	}
	s.watch()
	return s, nil
}

// exitFor returns the error with redlock's exit code. lost is the lock's loss, if there was one.
func exitFor(s *supervisor, lost error) error {
	ending := fmt.Sprintf("it exited with %d", s.status.Code)
	if s.status.Signal != 0 {
		ending = fmt.Sprintf("signal %v ended it", s.status.Signal)
	}
	switch {
	case s.stage == commandRuns:
		return cli.Exitf(cli.ExitLost, "%s; the command still runs", cli.Reason(lost))
	case s.stage == commandExited:
		return cli.Exitf(cli.ExitLost, "%s; the command has ended (%s), but processes that it started still run", cli.Reason(lost), ending)
	case lost != nil:
		return cli.Exitf(cli.ExitLost, "%s; the command has ended (%s)", cli.Reason(lost), ending)
	case s.endedByUs:
		return cli.Exitf(cli.ExitLost, "the command was ended because its lock was about to expire (%s)", ending)
	}
	return &cli.ExitError{Code: s.status.exitCode()}
}
