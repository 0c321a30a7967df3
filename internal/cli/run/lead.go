package run

import (
	"context"
	"errors"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/spf13/cobra"
)

const leadHelp = `Lead runs COMMAND on one of the hosts that give this NAME, while the others
stand by. With --permits N, up to N hosts lead. When the job has ended, lead
exits with the command's code, and another host takes over.

If the lock is lost, lead ends the command as run does, and becomes a standby.
Each term has a higher REDLOCK_FENCE. Changes of state are logged to stderr.

A standby ignores HUP, USR1 and USR2, so you can send a reload signal to all
hosts. Processes that outlast the command by a --grace are ended, because they
would keep the standbys out. The exit code is then 143 instead of 0.

For nodes, variables and exit codes, see redlock run --help. Lead does not exit
with 117 or 118, because it goes on waiting.`

func newLead(log *cli.Logger, opts []redlock.Option) *cobra.Command {
	r := &runner{log: log, opts: opts, flags: flags{heldExit: cli.ExitHeld, routing: routing{reloads: true}, leftoverRule: limitLeftovers}}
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

func (r *runner) lead(name string, args []string) error {
	// 1. Check the arguments. That may block, so it is too early to catch the signals that should
	// end us.
	c := &campaign{runner: r, name: name, args: args, terminal: openTerminal(), signals: catchSignals(reloadSignals)}
	r.states = &stateLog{name: name, permits: r.permits, notef: r.log.Notef}
	defer r.states.close()
	var err error
	if c.pool, err = r.prepare([]string{name}, args); err != nil {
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
	if exit, ok := errors.AsType[*cli.ExitError](err); ok {
		return exit
	}
	return r.notAcquired(c.ctx, err)
}
