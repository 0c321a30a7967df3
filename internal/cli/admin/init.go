package admin

import (
	"context"
	"fmt"
	"time"

	"github.com/redis/go-redis/v9/logging"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/voters"
	"github.com/spf13/cobra"
)

// initTimeout is how long all nodes together may take. A search for locks in a large data set takes a while.
const initTimeout = time.Minute

// initRun is one run of redlock init.
type initRun struct {
	nodes  cli.NodeFlags
	prefix string
	yes    bool
	cli.Streams
}

func newInit(s cli.Streams) *cobra.Command {
	r := &initRun{nodes: cli.NodeFlags{UseEnv: true}, Streams: s}
	cmd := &cobra.Command{
		Use:   "init",
		Short: "Let new nodes grant locks at once",
		Long: `Init lets new nodes grant locks at once. Without it, the first lock takes 45 s (the restart
guard and the failover time together), because nobody can tell a new node from one that has
lost its data.

Use it only if nobody can hold a lock there: the nodes are new, or all services that use them
are stopped. It refuses if a node has the key of a lock.

The nodes come from --nodes, --nodes-file or the environment variable REDLOCK_NODES, as for
redlock run.

Exit codes: 0 if it is done, 2 if not, 125 for wrong arguments, 130 if it was interrupted.`,
		Example: `  redlock init --nodes 10.0.0.1:6379,10.0.0.2:6379,10.0.0.3:6379`,
		Args:    cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			ctx, stop := cli.Interruptible()
			defer stop()
			return r.run(ctx)
		},
	}
	f := cmd.Flags()
	f.SortFlags = false
	r.nodes.Register(f)
	f.StringVar(&r.prefix, "prefix", cli.DefaultPrefix, "text before each key in Redis, as in WithKeyPrefix")
	f.BoolVar(&r.yes, "yes", false, "do not ask")
	return cmd
}

func (r *initRun) run(ctx context.Context) error {
	// 1. Find the nodes.
	list, err := r.nodes.Read()
	if err != nil {
		return err
	}
	nodes, err := cli.NewNodes(list)
	if err != nil {
		return err
	}
	defer nodes.Close()

	// 2. Ask whether no lock is held. Only the user knows.
	if !r.yes {
		question := fmt.Sprintf("Init is safe only if nobody holds a lock on these %d nodes (keys that begin with %q). Is that so?", nodes.Len(), r.prefix)
		if err := confirm(ctx, r.In, r.Out, question, "make sure that no lock is held, and give --yes"); err != nil {
			return err
		}
	}

	// 3. Mark all nodes, or none if one of them refuses.
	ctx, cancel := context.WithTimeout(ctx, initTimeout)
	defer cancel()
	logging.Disable() // the returned error has the reason
	if err := voters.Init(ctx, nodes.Clients, r.prefix); err != nil {
		return cli.Exitf(cli.ExitIncomplete, "%s", nodes.Redact(cli.Reason(err)))
	}
	for i := range nodes.Len() {
		fmt.Fprintf(r.Out, "node %d (%s): grants locks as soon as the first client connects\n", i+1, nodes.Addr(i))
	}
	return nil
}
