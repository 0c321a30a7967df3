package run

import (
	"context"
	"errors"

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

With --permits N, up to N hosts lead at once, each with a REDLOCK_PERMIT of its own.

HUP, USR1 and USR2 go to the command alone, and a standby ignores them, so you can send a reload
signal to all hosts. A standby does end if the terminal on which it was started hangs up. Give
--single-child if the command has workers of its own, or TERM cuts their tasks short.

Lead logs each change of state to stderr: who leads while it stands by, the lack of a quorum, and
the beginning and end of each term. It warns if a process of the job is stopped, or if the job
still runs a TTL after TERM. --quiet turns all of that off.

Nodes, environment, other signals and exit codes are those of run, see redlock run --help. lead
does not exit with 117 or 118, because it goes on waiting.`

func newLead(log *cli.Logger, opts []redlock.Option) *cobra.Command {
	r := &runner{log: log, opts: opts, flags: flags{heldExit: cli.ExitHeld, routing: routing{reloads: true}}}
	cmd := &cobra.Command{
		Use:                   "lead NAME -- COMMAND [ARG...]",
		Short:                 "Run a command on one host of several at a time",
		Long:                  leadHelp,
		Example:               `  redlock lead --single-child scheduler -- ./scheduler`,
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

func (r *runner) lead(name string, args []string) error {
	// 1. Check the arguments. That may block, so it is too early to catch the signals that should end us.
	c := &campaign{runner: r, name: name, terminal: openTerminal(), signals: catchSignals(reloadSignals)}
	r.states = &stateLog{name: name, permits: r.permits, notef: r.log.Notef}
	defer r.states.close()
	var err error
	if c.cmd, c.pool, err = r.prepare([]string{name}, args); err != nil {
		return err
	}
	defer c.pool.Close()
	notifyUnlessIgnored(c.signals, endingSignals)

	// 2. Stand by and lead in turns.
	c.ctx, c.end = context.WithCancelCause(context.Background())
	defer c.end(nil)
	r.observer.onRefusal(c.end)
	err = c.run()

	// 3. The exit code is the command's, or says what ended the campaign.
	var exit *cli.ExitError
	if errors.As(err, &exit) {
		return exit
	}
	return r.notAcquired(c.ctx, err)
}
