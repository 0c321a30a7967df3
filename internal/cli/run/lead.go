package run

import (
	"context"
	"errors"
	"os"
	"os/signal"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/spf13/cobra"
)

const leadHelp = `Lead runs COMMAND on one host of all that call lead with this NAME. The others wait. When the
command exits while it leads, lead exits with its code, and another host takes over. To go on
leading, let the command run on, or have your supervisor (systemd) start lead again.

If the lock cannot be renewed, lead ends the command before the deadline, as run does. Then it
campaigns again, and starts the command once more when it leads. Each term has a higher
REDLOCK_FENCE.

Nodes, environment, signals and exit codes are those of run, see redlock run --help. lead does not
exit with 117 or 118, because it goes on waiting.`

func newLead(log *cli.Logger) *cobra.Command {
	r := &runner{log: log, flags: flags{heldExit: cli.ExitHeld}}
	cmd := &cobra.Command{
		Use:                   "lead NAME -- COMMAND [ARG...]",
		Short:                 "Run a command on one host of several at a time",
		Long:                  leadHelp,
		Example:               `  redlock lead scheduler -- ./scheduler`,
		DisableFlagsInUseLine: true,
		Args: func(cmd *cobra.Command, args []string) error {
			if err := r.checkArgs(cmd.ArgsLenAtDash(), args); err != nil {
				return err
			}
			if n := cmd.ArgsLenAtDash(); n > 1 {
				return cli.Usagef("%d names before the --: lead takes one", n)
			}
			return nil
		},
		RunE: func(_ *cobra.Command, args []string) error { return r.lead(args[0], args[1:]) },
	}
	r.register(cmd)
	return cmd
}

// errTermEnded is the result of a term whose command was ended before the deadline. The lock may still be held.
var errTermEnded = errors.New("the command was ended, because its lock was about to expire")

func (r *runner) lead(name string, args []string) error {
	// 1. Check the arguments.
	cmd, pool, err := r.prepare([]string{name}, args)
	if err != nil {
		return err
	}
	defer pool.Close()

	// 2. Campaign and lead in turns. A signal ends the campaign; while the command runs, the command gets it.
	ctx, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	signals := catchSignals(endingSignals)
	r.observer.onRefusal(cancel)
	stop := endOnSignal(signals, cancel)
	for err = errTermEnded; errors.Is(err, errTermEnded) && ctx.Err() == nil; {
		r.showWait(pool)
		err = pool.Lead(ctx, name, func(term context.Context) error {
			r.log.EndWait()
			defer r.showWait(pool) // Lead campaigns again after a loss
			stop()
			r.observer.onRefusal(nil) // our settings have worked, and 125 would say that nothing was run
			defer func() { stop = endOnSignal(signals, cancel) }()
			if ctx.Err() != nil {
				return ctx.Err() // a signal came just before
			}
			return r.term(redlock.FromContext(term), cmd, signals, cancel)
		})
	}
	r.log.EndWait()
	stop()

	// 3. The exit code is the command's, or says what ended the campaign.
	if exit, ok := errors.AsType[*cli.ExitError](err); ok {
		return exit
	}
	return r.notAcquired(ctx, err)
}

// term runs the command under the lock. If it was told to stop, it ends the campaign, too.
func (r *runner) term(lock *redlock.Lock, cmd command, signals chan os.Signal, cancel context.CancelCauseFunc) error {
	// 1. Nothing of the last term is left.
	for _, sig := range whileAttached {
		signal.Reset(sig) // or the command would ignore it
	}
	r.observer.noteRenewal(nil)
	notifyUnlessIgnored(signals, otherSignals)
	defer func() {
		for _, sig := range otherSignals {
			signal.Reset(sig) // it has its usual effect on a process that waits
		}
	}()

	// 2. Run the command until the whole job has ended.
	s, err := r.supervise(lock, cmd, signals)
	if errors.Is(err, errStartedLate) {
		return errTermEnded
	}
	if err != nil {
		return err
	}

	// 3. Release the lock. Campaign again only after a loss.
	lost := r.release(lock)
	switch {
	case s.toldToStop, s.stage != jobEnded: // the latter: KILL has not ended it, so no second one must run beside it
		cancel(nil)
	case lost != nil:
		r.log.Printf("%s; campaigning again", cli.Reason(lost))
	case s.endedByUs:
		return errTermEnded
	}
	return exitFor(s, lost)
}
