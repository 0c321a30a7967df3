package run

import (
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/lease"
	"github.com/spf13/cobra"
)

func newRun(log *cli.Logger, opts []redlock.Option) *cobra.Command {
	r := &runner{log: log, opts: opts}
	if seesChildren {
		r.leftoverRule = awaitLeftovers
	}
	cmd := &cobra.Command{
		Use:   "run KEY... -- COMMAND [ARG...]",
		Short: "Run a command under the lock of all KEYs",
		Long:  runHelp,
		Example: `  redlock run nightly-report -- ./report.sh
  redlock run --nonblock db:orders db:ledger -- ./backup.sh
  redlock run --permits 2 reboot -- ./reboot.sh
  redlock run -E 0 --once 20h --max-hold 12h news -- ./send`,
		Args:                  func(cmd *cobra.Command, args []string) error { return r.checkArgs(cmd.ArgsLenAtDash(), args) },
		DisableFlagsInUseLine: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			n := cmd.ArgsLenAtDash()
			return r.run(args[:n], args[n:])
		},
	}
	f := cmd.Flags()
	f.DurationVarP(&r.wait, "wait", "w", 0, "wait at most this long (default: for ever)")
	f.BoolVarP(&r.nonblock, "nonblock", "n", false, "try once, as --wait 0")
	f.IntVarP(&r.heldExit, "conflict-exit-code", "E", cli.ExitHeld, "exit code if the lock is held; 0 still gives 117 if it is stuck")
	f.BoolVarP(&r.shared, "shared", "s", false, "take a read lock; for one key")
	f.DurationVar(&r.maxHold, "max-hold", 0, "end the command within this time; TERM comes a grace earlier")
	f.DurationVar(&r.minHold, "min-hold", 0, "keep others out this long, except after a crash")
	f.DurationVar(&r.once, "once", 0, "keep others out this long, even after a crash")
	r.register(cmd)
	return cmd
}

const runHelp = `Run waits for the lock of all KEYs, renews it while COMMAND runs, and releases
it once the command and the processes that it started have ended. Daemons do not
count. If the lock is lost, run ends them all.
With --once or --min-hold, the lock stays after the job has ended, and run exits
instead of waiting if another client holds the lock.

A node is host:port or redis://user:password@host:port/db, with rediss for TLS.
A duration is a number of seconds, or has units, as in 1h30m.
For clusters, Sentinels, signals and cron jobs, see the manual:
` + cli.Manual + `

The command gets these variables, but not REDLOCK_NODES:
  REDLOCK_KEYS      the keys, sorted, one on each line
  REDLOCK_FENCE     the fencing token, which rises with every owner
  REDLOCK_TOKEN     what the nodes store as the owner
  REDLOCK_DEADLINE  when the lock would end without renewals (RFC 3339)
  REDLOCK_PERMIT    with --permits N: the permit, from 0 to N-1

Exit codes: the command's own, 128 + n if signal n ended the job or the wait, or
  117  another client holds the lock (-E sets another code)
  118  too few nodes answered, or they reject the login or lack a setting
  119  the lock was lost, or the job was ended because it was about to be,
       or redlock gave up on processes that KILL has not ended
  125  wrong arguments, or the nodes belong to clients with other settings,
       or --once is refused because most servers have no AOF
  126  the command cannot be executed
  127  the command or its interpreter was not found`

func (r *runner) run(keys, args []string) error {
	// 1. Check the arguments.
	if r.shared && len(keys) > 1 {
		return cli.Usagef("%d keys before the --: -s takes one", len(keys))
	}
	if r.permitsGiven && len(keys) > 1 {
		return cli.Usagef("%d keys before the --: --permits takes one, the name of the semaphore", len(keys))
	}
	pool, err := r.prepare(keys, args)
	if err != nil {
		return err
	}

	// 2. Wait for the lock.
	signals := catchSignals(endingSignals)
	asked := time.Now()
	lock, err := r.acquire(pool, keys, signals)
	if err != nil {
		return r.abandon(pool, lock, err)
	}
	// The minimum hold lasts at least this long, because a part of the wait may count towards it.
	holdEnds := time.Now().Add(r.minHold - min(time.Since(asked), lease.MostCredit(r.minHold)))

	// 3. Run the command until the whole job has ended.
	notifyUnlessIgnored(signals, otherSignals)
	s, err := r.supervise(lock, args, signals)
	if err != nil {
		return r.abandon(pool, lock, err)
	}

	// 4. Survivors still work under the lock, so it is not unlocked, and lasts until its
	// deadline. A hold that ends later is stored as usual.
	if s.survivors.givenUp && !(lock.Valid() && holdEnds.After(lock.ValidUntil())) {
		return exitFor(s, lock.Err())
	}

	// 5. Release the lock. A hold stays however the job has ended, for it may have done a part of
	// its work. That of --once is stored already.
	defer pool.Close()
	if time.Now().Before(holdEnds) {
		return exitFor(s, r.storeHold(pool, lock, holdEnds, signals))
	}
	return exitFor(s, r.release(lock))
}
