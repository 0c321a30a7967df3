// Package drill has the commands drill and report.
//
// A drill plays scenarios, each in a scenarioRun. A scenario injects faults (faults.go) between its
// clients and a nodeSet, and checks promises (checks.go). scenarios.go lists those that have a
// name, and play.go runs them. A drill without a name plays the tour (scenarios_tour.go), whose
// introduction and summary are in tour.go.
//
// On the user's nodes, a drill looks after the services that share the servers: services.go says
// how, and pace.go when. watch.go measures what the faults do to them. account.go says what has
// happened in a scenario, also by what servers and clients have shown (observed.go), and
// evidence.go has what stands beside the verdict.
package drill

import (
	"context"
	"io"
	"time"

	"github.com/redis/go-redis/v9/logging"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/clock"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

const (
	drillNodes  = 5
	drillTTL    = 3 * time.Second
	minDrillTTL = 500 * time.Millisecond
	maxDrillTTL = time.Minute

	// The library's defaults of WithDrift.
	driftFactor = 0.01
	driftFloor  = 2 * time.Millisecond
)

// driftAllowance returns how long after a deadline nobody else can have the lock yet.
func driftAllowance(ttl time.Duration) time.Duration {
	return time.Duration(float64(ttl)*driftFactor) + driftFloor + clock.New().Tick()
}

// drillOptions are the command's arguments.
type drillOptions struct {
	nodes       cli.NodeFlags
	names       []string // of scenarios; empty: the tour
	list        bool
	ttl         time.Duration
	commands    nodeCommands
	prefix      string        // the services' key prefix
	failover    time.Duration // how long an old master of the user's nodes may go on
	nodeTimeout time.Duration // 0: the library's default
	report      string        // this file and the next two are written if not empty
	json        string
	history     string

	log       *cli.Logger
	flags     *pflag.FlagSet
	nodesFile *string          // nil without --nodes-file
	opts      []redlock.Option // see CommandsWith

	// These change while the drill runs.
	pace     pace // also has --settle and --allow-outage
	evidence *evidence
}

// Commands makes redlock drill, redlock report, and the hidden command of the paused holder.
func Commands(s cli.Streams) []*cobra.Command { return CommandsWith()(s) }

// CommandsWith is Commands with more options for the drill's pools. Tests break the lock with
// these, or give the nodes more time.
func CommandsWith(opts ...redlock.Option) cli.Group {
	return func(s cli.Streams) []*cobra.Command {
		return []*cobra.Command{newDrill(s.Out, s.Log, opts), newReport(s.Log), newHolder(s.In, s.Out)}
	}
}

func newDrill(stdout io.Writer, log *cli.Logger, opts []redlock.Option) *cobra.Command {
	o := drillOptions{log: log, opts: opts}
	cmd := &cobra.Command{
		Use:   "drill [NAME...]",
		Short: "Watch a lock while nodes go away and come back",
		Long: `Drill takes a lock on five small Redis nodes inside this process, stops and
starts them, and says which promises the lock has kept. Name scenarios to play
those: "all" plays all of them, and "list" lists them.

With --nodes or --nodes-file it uses your nodes, with keys of its own, and cuts
only its own connections. It stops and starts nodes only through --stop-cmd and
--start-cmd, and unless it is killed, it starts what it has stopped. It stops no
server of a cluster or under Sentinels. It skips what it cannot do, and says so.
It ignores REDLOCK_NODES, so that it cannot reach production by accident.
An ACL must allow its keys: ~lock:drill:*, or ~{*}lock:drill:* in a cluster.

It first checks your services' --prefix as redlock doctor does, and shows the
warnings with its verdict. In a cluster, it uses their slots. If those services
have a restart guard and exactly these nodes, it does what redlock ready does
whenever it stops or fails over a server. Without their votes it stops nothing
more, and is not finished. A client of the drill stands in for them, and reports
whether it could lock and when it recovered. Beside other services, the drill
writes nothing under that prefix, and pauses between two faults: for their
stored restart delay, and at least for --settle.

Exit codes: 0 if all promises were kept, 1 if not, 2 if the drill could not be
finished, 125 for wrong arguments, 130 if it was interrupted.`,
		Example: `  redlock drill
  redlock drill all --nodes-file nodes.txt
  redlock drill one-node rolling --nodes-file nodes.txt \
    --stop-cmd 'ssh {host} sudo systemctl stop redis' \
    --start-cmd 'ssh {host} sudo systemctl start redis'`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			o.names = args
			if f := cmd.Flags().Lookup("nodes-file"); f.Changed {
				path := f.Value.String()
				o.nodesFile = &path
			}
			ctx, out, stop := interruptible(stdout)
			defer stop()
			return o.run(ctx, out)
		},
	}
	f := cmd.Flags()
	o.flags = f
	o.nodes.Register(f)
	f.StringVar(&o.prefix, "prefix", cli.DefaultPrefix, "key prefix of the services on your nodes; the drill's own keys are under lock:drill:")
	f.DurationVar(&o.ttl, "ttl", drillTTL, "the lock's TTL; a scenario takes about five times as long")
	f.DurationVar(&o.nodeTimeout, "node-timeout", 0, "how long a node may take to answer, at most a quarter of the TTL "+
		"(default 250ms, or 3s for a node that the quorum needs, within that limit)")
	f.BoolVar(&o.list, "list", false, "list the scenarios")
	f.StringVar(&o.commands.stop, "stop-cmd", "", "`COMMAND` for sh that stops one of your nodes; {node} (its number), {host}, {port} and {addr} are replaced")
	f.StringVar(&o.commands.start, "start-cmd", "", "`COMMAND` that starts it again")
	f.StringVar(&o.commands.failover, "failover-cmd", "", "`COMMAND` that promotes a replica of one of your nodes, for the scenario failover; "+
		"{replica-host} and {replica-port} are replaced, too")
	f.DurationVar(&o.failover, "failover", cli.DefaultFailover, "how long an old master may go on after a failover, for the scenario failover")
	f.DurationVar(&o.commands.timeout, "cmd-timeout", time.Minute, "how long each of these commands may take")
	f.BoolVar(&o.pace.allowOutage, "allow-outage", false, "allow scenarios that stop a majority of your nodes, whose locks are all lost, "+
		"or more nodes than your services can spare; go on without their votes, and after an unplanned restart")
	f.DurationVar(&o.pace.settle, "settle", cli.DefaultGuard+cli.DefaultFailover, "least pause after a restart or failover of one of your nodes, "+
		"before the next: the longest restart delay (restart guard plus failover time) of services with other key prefixes")
	f.StringVar(&o.report, "report", "", "write a web page with a picture of what happened to `FILE`")
	f.StringVar(&o.history, "history", "", "write everything that happened to `FILE`, one JSON object on each line")
	f.StringVar(&o.json, "json", "", "write the results to `FILE`")
	return cmd
}

// run runs the drills. It returns nil only if all promises were kept. Otherwise the error has the
// exit code.
func (o *drillOptions) run(ctx context.Context, w io.Writer) error {
	if o.list || len(o.names) == 1 && o.names[0] == "list" {
		return listScenarios(w)
	}
	if o.ttl < minDrillTTL || o.ttl > maxDrillTTL {
		return cli.Usagef("--ttl %v: give a value from %v to %v", o.ttl, minDrillTTL, maxDrillTTL)
	}
	if o.pace.settle < 0 || o.failover < 0 || o.commands.timeout <= 0 {
		return cli.Usagef("--settle, --failover and --cmd-timeout must not be negative")
	}
	if o.nodeTimeout != 0 && (o.nodeTimeout < time.Millisecond || o.nodeTimeout > o.ttl/4) {
		return cli.Usagef("--node-timeout %v: give a value from 1ms to a quarter of --ttl, which is %v", o.nodeTimeout, o.ttl/4)
	}
	nodes, err := o.nodes.Read()
	if err != nil {
		return err
	}
	nodes.Prefix = o.prefix
	if len(nodes.URLs) == 0 && o.nodesFile != nil {
		// An unset variable must not make a drill of other nodes pass.
		return cli.Usagef("--nodes-file is empty: name a file, or leave the flag out to use embedded nodes")
	}
	if len(nodes.URLs) == 0 && !o.commands.isEmpty() {
		return cli.Usagef("--stop-cmd, --start-cmd and --failover-cmd are for your own nodes: name them with --nodes or --nodes-file")
	}
	if len(nodes.URLs) == 0 && o.flags.Changed("prefix") {
		return cli.Usagef("--prefix is for the services on your own nodes: name those with --nodes or --nodes-file")
	}
	if len(nodes.URLs) == 0 && !o.flags.Changed("settle") {
		o.pace.settle = 0 // nobody else uses these nodes
	}
	if err := o.checkOutputs(nodes.TLS); err != nil {
		return err
	}
	logging.Disable() // go-redis would log every fault of the drill
	o.commands.log = o.log
	o.evidence = newEvidence(o.ttl)
	if len(o.names) == 0 {
		if o.nodeTimeout != 0 {
			return cli.Usagef("--node-timeout is for named scenarios")
		}
		if !o.commands.isEmpty() {
			return cli.Usagef("--stop-cmd, --start-cmd and --failover-cmd are for named scenarios: name all, or some of those that redlock drill --list shows")
		}
		return o.runTour(ctx, w, nodes)
	}
	return o.runScenarios(ctx, w, nodes)
}
