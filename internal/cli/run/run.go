package run

import (
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/spf13/cobra"
)

func newRun(log *cli.Logger, opts []redlock.Option) *cobra.Command {
	r := &runner{log: log, opts: opts}
	cmd := &cobra.Command{
		Use:   "run KEY... -- COMMAND [ARG...]",
		Short: "Run a command under the lock of all KEYs",
		Long:  runHelp,
		Example: `  redlock run nightly-report -- ./report.sh
  redlock run -n db:orders db:ledger -- ./backup.sh
  redlock run --permits 2 reboot -- ./reboot.sh                    # two hosts at a time
  redlock run -E 0 --once 20h --max-hold 1h billing -- ./billing   # on several hosts: at most once`,
		Args:                  func(cmd *cobra.Command, args []string) error { return r.checkArgs(cmd.ArgsLenAtDash(), args) },
		DisableFlagsInUseLine: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			n := cmd.ArgsLenAtDash()
			return r.run(args[:n], args[n:])
		},
	}
	f := cmd.Flags()
	f.DurationVarP(&r.wait, "wait", "w", 0, "how long to wait for the lock, as 5 or 5s; 0 tries once (default: for ever)")
	f.BoolVarP(&r.nonblock, "nonblock", "n", false, "try once, as --wait 0")
	f.IntVarP(&r.heldExit, "conflict-exit-code", "E", cli.ExitHeld, "the exit code if another client holds the lock; 0 makes that a success")
	f.BoolVarP(&r.shared, "shared", "s", false, "the command only reads: others with -s may run at the same time, but nobody without it; for one KEY")
	f.DurationVar(&r.maxHold, "max-hold", 0, "end the command after this time at most (default: no limit)")
	f.DurationVar(&r.minHold, "min-hold", 0, "keep the lock for this time at least, so that hosts that start the same job a little apart run it once (longer than the hosts' clocks differ, for example 5m); run then waits for no holder, and the hold stays after it has exited")
	f.DurationVar(&r.once, "once", 0, "run the command at most once in this time, on all hosts together: a --min-hold that is stored before the command starts, and so also stays if redlock is killed or cut off")
	r.register(cmd)
	return cmd
}

const runHelp = `Run waits for the lock of all KEYs together, runs COMMAND while it holds the lock, and then
releases it. Everything after -- belongs to the command.

The nodes come from --nodes, --nodes-file or the environment variable REDLOCK_NODES (separated
by commas or white space), in this order. A node is one of
  host:port, or redis://user:password@host:port/db
  redis+cluster://host:port?addr=host2:port&votes=3
  redis+sentinel://host:port?addr=host2:port&master_name=NAME
Run refuses passwords in arguments. Write rediss for TLS; --cacert, --cert and --key are for such
nodes. Passwords and certificates in files are read again for each new connection.

-n, -w, -s and -E mean the same as for flock. With -s, other commands with -s may run at the same
time. -E 0 makes "another client holds the lock" a success without a message, for cron and
Kubernetes. It still warns if the holder is older than --once or --min-hold (without these, than
--max-hold), for that run may hang, or if such a run's lock was revoked and is not free yet.
--quiet drops all warnings.

The command has redlock's stdin, stdout and stderr. Its environment has
  REDLOCK_KEYS      the keys, sorted, one on each line
  REDLOCK_TOKEN     what the nodes store as the owner
  REDLOCK_FENCE     a number that rises with every owner, so that a store can refuse a lower one
  REDLOCK_DEADLINE  when the lock ends if it is not renewed after the start (RFC 3339)
  REDLOCK_PERMIT    with --permits N: a number from 0 to N-1 that no other holder has meanwhile
but not REDLOCK_NODES, because that may have passwords. If COMMAND runs redlock, too, give that a
--nodes-file and another KEY: for the same KEY it would wait for itself, so it exits with 125.

The job is the command's process group and, on Linux, all its other descendants, except those
that start a session of their own (setsid, a daemon). If the lock cannot be renewed, the job gets
TERM before the deadline (--grace says how long before), and KILL after two thirds of that time.
If the lock is revoked, it gets TERM, and KILL after --grace, but before the deadline. If the
nodes no longer have the lock, or redlock is killed, it gets KILL at once; if redlock is stopped,
before the deadline. When the command exits, run ends the rest of the job before it unlocks.
Run may be unable to end a program that changes its user, so put sudo in front of redlock.

With --once or --min-hold, run exits when the job has ended, and the nodes keep the lock for the
rest of that time, also if the job failed or --max-hold ended it; redlock release frees it. --once
stores this hold before the job starts, so use it for a job that must not run twice. --min-hold
stores it afterwards: if redlock is killed or cut off, another host may run the job again.
On the other hosts run gives up at once. It does wait for the restart guard of new or restarted
nodes, and up to ten seconds for nodes that do not answer. With --wait a host could outwait the
hold, so --once refuses it.

The command's group gets redlock's TERM, INT, HUP, QUIT, USR1, USR2, WINCH, TSTP and CONT. The
first six also end the wait for the lock. Give --single-child for a program that stops its own
workers, as celery and gunicorn do: then the first seven, and the TERM before a deadline, go to the
command alone. A script in front of such a program must exec it.

Exit codes: the command's own, 128 + n if signal n ended it, or
  117  not acquired: another client holds the lock (-E sets another code)
  118  not acquired: too few nodes answered
  119  the lock was lost, or the command was ended because it was about to be
  125  wrong arguments or configuration, or the nodes belong to clients with other settings
  126  the command cannot be executed
  127  the command was not found
  128 + n  signal n ended the wait for the lock`

func (r *runner) run(keys, args []string) error {
	// 1. Check the arguments.
	if r.shared && len(keys) > 1 {
		return cli.Usagef("%d keys before the --: -s takes one", len(keys))
	}
	if r.permitsGiven && len(keys) > 1 {
		return cli.Usagef("%d keys before the --: --permits takes one, the name of the semaphore", len(keys))
	}
	cmd, pool, err := r.prepare(keys, args)
	if err != nil {
		return err
	}

	// 2. Wait for the lock.
	signals := catchSignals(endingSignals)
	lock, err := r.acquire(pool, keys, signals)
	if err != nil {
		return r.abandon(pool, lock, err)
	}
	holdEnds := time.Now().Add(r.minHold)

	// 3. Run the command until the whole job has ended.
	notifyUnlessIgnored(signals, otherSignals)
	s, err := r.supervise(lock, cmd, signals)
	if err != nil {
		return r.abandon(pool, lock, err)
	}

	// 4. Release the lock. A hold stays however the job has ended, for it may have done a part of its work. That of --once is stored already.
	defer pool.Close()
	if time.Now().Before(holdEnds) {
		return exitFor(s, r.storeHold(pool, lock, holdEnds, signals))
	}
	return exitFor(s, r.release(lock))
}
