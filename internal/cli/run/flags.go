package run

import (
	"cmp"
	"runtime"
	"strings"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/lease"
	"github.com/redlock/redlock/internal/permit"
	"github.com/redlock/redlock/internal/voters"
	"github.com/spf13/cobra"
)

const (
	minTTL      = 100 * time.Millisecond // ending a process takes time
	maxGrace    = 5 * time.Second        // of the default grace
	minGrace    = 30 * time.Millisecond
	longestHold = 365 * 24 * time.Hour // the library's limit
)

// flags are those of run and lead.
type flags struct {
	sources  cli.NodeFlags
	routing  routing
	timeout  cli.NodeTimeout
	wait     time.Duration // 0: try once
	ttl      time.Duration
	grace    time.Duration
	maxHold  time.Duration // 0: no limit
	minHold  time.Duration // 0: none
	once     time.Duration // 0: none
	guard    time.Duration // 0: off
	failover time.Duration // how long an old master may go on; 0: no replicas
	label    string
	prefix   string
	quorum   int  // if quorumGiven
	permits  int  // if permitsGiven
	evicting bool // servers that may evict locks vote
	quiet    bool
	shared   bool // others may read at the same time
	heldExit int  // the exit code if another client holds the lock

	leftoverRule leftoverRule

	// These say which flags were given.
	nonblock, labelGiven, waitGiven, graceGiven, maxHoldGiven, minHoldGiven, onceGiven, quorumGiven, permitsGiven, guardGiven bool
}

// flagGroups orders the help of run and lead, with the everyday flags first.
var flagGroups = []cli.FlagGroup{
	{Heading: "Common flags", Names: "nodes nodes-file best-effort wait nonblock conflict-exit-code quiet help"},
	{Heading: "Lock and job flags", Names: "max-hold once min-hold shared permits ttl label grace wait-children single-child"},
	{Heading: "Flags to set as in your services", Names: "prefix guard failover quorum node-timeout eviction-allowed"},
	{Heading: "TLS flags", Names: "cacert cert key"},
}

// register adds the flags that run and lead share. f has the defaults in which they differ.
func (f *flags) register(cmd *cobra.Command) {
	cli.GroupFlags(cmd, flagGroups)
	set := cmd.Flags()
	set.SortFlags = false
	f.sources.UseEnv = true
	f.sources.Register(set)
	f.timeout.Register(set)
	set.IntVar(&f.permits, "permits", 0, "let up to `N` commands run at once; for one key")
	set.DurationVar(&f.ttl, "ttl", cli.DefaultTTL, "how long the lock outlives a crash; at most --guard")
	set.DurationVar(&f.grace, "grace", 0, "time to stop before the lock ends (default: a third of the TTL, at most 5s)")
	singleChild := set.Bool("single-child", true, "spare workers from signals; if given, a script's foreground too; =false signals all")
	waitChildren := set.Bool("wait-children", f.leftoverRule == awaitLeftovers,
		"wait for processes that the command leaves behind; with =false, end them after one --grace")
	cli.RegisterBestEffort(set)
	set.DurationVar(&f.guard, "guard", cli.DefaultGuard, "restart guard of all clients; 0 means --best-effort")
	set.DurationVar(&f.failover, "failover", cli.DefaultFailover, "failover time of all clients; 0 is only for servers without replicas")
	set.IntVar(&f.quorum, "quorum", 0, "quorum of all clients (default: a majority)")
	set.BoolVar(&f.evicting, "eviction-allowed", false, "accept servers that may evict a lock, and so give it two owners")
	set.BoolVarP(&f.quiet, "quiet", "q", false, "print only errors and a loss of the lock")
	set.StringVar(&f.label, "label", "", "name of the holder (default: host:pid)")
	set.StringVar(&f.prefix, "prefix", cli.DefaultPrefix, "key prefix in Redis")
	cmd.PreRunE = func(*cobra.Command, []string) error {
		_, err := cli.ApplyBestEffort(set)
		f.labelGiven, f.waitGiven, f.graceGiven = set.Changed("label"), set.Changed("wait"), set.Changed("grace")
		f.maxHoldGiven, f.minHoldGiven, f.quorumGiven = set.Changed("max-hold"), set.Changed("min-hold"), set.Changed("quorum")
		f.permitsGiven = set.Changed("permits")
		f.onceGiven, f.guardGiven = set.Changed("once"), set.Changed("guard")
		if set.Changed("single-child") {
			f.routing.direct = directIf(*singleChild)
		}
		if set.Changed("wait-children") {
			f.leftoverRule = awaitIf(*waitChildren)
		}
		return err
	}
}

// checkArgs checks that the arguments are keys, --, and a command. dash is the number of arguments
// before the --, or -1 if there is none.
func (f *flags) checkArgs(dash int, args []string) error {
	switch {
	case dash < 0:
		return errNoDash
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
	return cmp.Or(f.sources.CheckSplitList(args[:dash]), checkNesting(args[:dash]), f.checkCount(args[:dash]))
}

// check sets the default grace, and returns an error if the flags do not fit together.
func (f *flags) check() error {
	if !f.graceGiven {
		f.grace = min(f.ttl/3, maxGrace)
		if f.maxHoldGiven {
			f.grace = min(f.grace, f.maxHold/3)
		}
	}
	switch {
	case f.leftoverRule == awaitLeftovers && !seesChildren:
		return cli.Usagef("--wait-children does not work on %s, where redlock cannot tell children from daemons: "+
			"let the command wait for its children", runtime.GOOS)
	case f.nonblock && f.waitGiven:
		return cli.Usagef("-n tries once, and -w waits: give one of them")
	case f.permitsGiven && (f.permits < 1 || f.permits > permit.Most):
		return cli.Usagef("--permits %d: give a number from 1 to %d", f.permits, permit.Most)
	case f.permitsGiven && f.shared:
		return cli.Usagef("-s lets any number of commands run at once, and --permits limits that number: give one of them")
	case f.heldExit < 0 || f.heldExit > 255:
		return cli.Usagef("-E %d is not an exit code: give one from 0 to 255", f.heldExit)
	case f.waitGiven && f.wait < 0:
		return cli.Usagef("--wait %v is negative: give 0 to try once, or leave it out to wait for ever", f.wait)
	case f.ttl < minTTL:
		return cli.Usagef("--ttl %v is too short: give at least %v, because ending the command takes time", f.ttl, minTTL)
	case f.mode() == voters.Guarded && f.ttl > f.guard:
		// The guard is a setting of all clients, so this one cannot raise it.
		return cli.Usagef("--ttl %v is longer than the restart guard: give --ttl %v or less. The lock is renewed for as long as the command runs",
			f.ttl, f.guard)
	case f.maxHoldGiven && f.maxHold < minTTL:
		return cli.Usagef("--max-hold %v is too short: give at least %v, because ending the command takes time", f.maxHold, minTTL)
	case f.maxHold > longestHold:
		return cli.Usagef("--max-hold %v is too long: give at most a year (%dh), or leave it out", f.maxHold, longestHold/time.Hour)
	case f.grace < minGrace:
		return cli.Usagef("--grace %v is too short: give at least %v, because ending the command takes time", f.grace, minGrace)
	case f.grace > f.ttl/2:
		// A renewal begins after a third of the TTL, and may take a while.
		return cli.Usagef("--grace %v is too long: give at most half of the TTL of %v, or the command ends before the lock is renewed",
			f.grace, f.ttl)
	case f.maxHoldGiven && f.grace > f.maxHold-minGrace: // starting the command takes time, too
		return cli.Usagef("--grace %v leaves no time to work within the --max-hold of %v: shorten the grace, or raise --max-hold", f.grace, f.maxHold)
	}
	return f.checkHold()
}

// checkHold is the part of check for --once and --min-hold.
func (f *flags) checkHold() error {
	switch flag, hold := f.hold(); {
	case flag == "":
	case f.onceGiven && f.minHoldGiven:
		return cli.Usagef("--once is a --min-hold that also survives a crash: leave out --min-hold")
	case f.wait > 0:
		return cli.Usagef("with --wait, a host could run the job again when the minimum hold ends: leave out --wait; %s waits for the nodes by itself", flag)
	case f.shared:
		return cli.Usagef("-s lets several hosts hold the lock at once, so in spite of %s the job would run on each of them: leave out -s", flag)
	case hold < lease.ShortestHold:
		return cli.Usagef("%s %v: give a time that exceeds the spread of the hosts' start times, and at least %v", flag, hold, lease.ShortestHold)
	case hold > longestHold:
		return cli.Usagef("%s %v is too long: give at most a year (%dh)", flag, hold, longestHold/time.Hour)
	case f.onceGiven && f.mode() == voters.BestEffort && f.ttl > cli.DefaultTTL:
		return cli.Usagef("with --best-effort or --guard 0, redlock release could not end the minimum hold of --once after a crash: give --ttl %v or less",
			cli.DefaultTTL)
	}
	return nil
}

func (f *flags) mode() voters.Mode { return voters.ModeOf(f.guard) }

// hold returns the flag that keeps other hosts out after the job, and for how long; "" and 0 if
// none was given.
func (f *flags) hold() (flag string, d time.Duration) {
	switch {
	case f.onceGiven:
		return "--once", f.once
	case f.minHoldGiven:
		return "--min-hold", f.minHold
	}
	return "", 0
}

// triesOnce returns whether the user does not want to wait.
func (f *flags) triesOnce() bool { return f.nonblock || f.waitGiven && f.wait == 0 }

// lockOptions returns the options that cannot be defaults of the pool.
func (f *flags) lockOptions() []redlock.LockOption {
	if !f.permitsGiven {
		return nil
	}
	return []redlock.LockOption{redlock.WithPermits(f.permits)}
}

func (f *flags) options(observer redlock.Observer) []redlock.Option {
	opts := []redlock.Option{
		redlock.WithTTL(f.ttl),
		redlock.WithGrace(f.grace),
		cli.GuardOption(f.guard, f.guardGiven),
		redlock.WithFailover(f.failover),
		redlock.WithLogger(nil), // the observer writes our own messages
		redlock.WithKeyPrefix(f.prefix),
		redlock.WithObserver(observer),
	}
	if f.quorumGiven {
		opts = append(opts, redlock.WithQuorum(redlock.AtLeast(f.quorum)))
	}
	if f.evicting {
		opts = append(opts, redlock.WithEvictionAllowed())
	}
	if f.labelGiven {
		opts = append(opts, redlock.WithLabel(f.label))
	}
	if f.maxHoldGiven {
		opts = append(opts, redlock.WithMaxHold(f.maxHold))
	}
	if f.minHoldGiven {
		opts = append(opts, redlock.WithMinHold(f.minHold))
	}
	if f.onceGiven {
		opts = append(opts, redlock.WithOnce(f.once))
	}
	return append(opts, f.timeout.Options()...)
}
