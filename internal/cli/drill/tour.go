package drill

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/redlocktest"
)

// tour is the drill without a name: short, and with all steps on one lock. Its goroutine does and prints everything. The observer only
// sends events to it.
type tour struct {
	reporter
	ctx            context.Context
	ttl            time.Duration
	nodes          *redlocktest.Nodes // nil if the user has named nodes
	set            *userNodes         // the user's nodes, or these as if they were
	history        *redlocktest.History
	holderRecorder *redlocktest.Recorder
	rivalRecorder  *redlocktest.Recorder
	events         chan redlock.Event // of the holder
	holder         *redlock.Pool
	rival          *redlock.Pool
	lock           *redlocktest.RecordedLock
	resource       string
	addresses      []string // of the nodes
	degraded       bool     // an event has said so
}

// runTour runs the drill without a name.
func (o *drillOptions) runTour(ctx context.Context, w io.Writer, nodes cli.NodeList) error {
	line := newTimeline(w, o.log)
	d, err := newTour(ctx, line, nodes, o.ttl, o.opts)
	if err != nil {
		return err
	}
	defer d.close()
	d.printIntro()
	d.play()
	if ctx.Err() != nil {
		return cli.Exitf(cli.ExitInterrupted, "the drill was interrupted")
	}
	out := outcome{name: "drill", text: "one lock while nodes fail and come back", took: time.Since(line.start), results: d.results, history: d.history}
	out.nodes = d.addresses
	fmt.Fprintln(w)
	all, kept := d.printPromises()
	fmt.Fprintln(w)
	verdict, style := "PASS", green
	if !out.kept() {
		verdict, style = "FAIL", red
	}
	line.text(style, "%s %d of %d promises kept in %.1f s:%s", verdict, kept, len(out.results), out.took.Seconds(), all)
	if err := o.write([]outcome{out}); err != nil {
		return err
	}
	if !out.kept() {
		return &cli.ExitError{Code: cli.ExitFailed}
	}
	return nil
}

// newTour starts nodes if the user has named none, and opens the clients. The caller closes it.
func newTour(ctx context.Context, line *timeline, list cli.NodeList, ttl time.Duration, opts []redlock.Option) (*tour, error) {
	d := &tour{ctx: ctx, ttl: ttl, events: make(chan redlock.Event, 1024), resource: "drill-" + rand.Text()[:8],
		history: redlocktest.NewHistory()}
	d.timeline = line
	var err error
	if len(list.URLs) == 0 {
		if d.nodes, err = redlocktest.New(drillNodes); err != nil {
			return nil, cli.Exitf(cli.ExitIncomplete, "cannot start nodes: %v", err)
		}
		list.URLs = d.nodes.URLs()
	}
	if d.set, err = openUserNodes(ctx, list, keyspace{Guard: ttl}, nodeCommands{}, false); err != nil {
		d.close()
		return nil, err
	}
	if err := d.open(opts); err != nil {
		d.close()
		return nil, cli.ExitWith(cli.ExitUsage, err)
	}
	return d, nil
}

// open makes two clients that share nothing but the nodes.
func (d *tour) open(more []redlock.Option) (err error) {
	d.holderRecorder, d.rivalRecorder = d.history.Client("client A"), d.history.Client("client B")
	opts := func(r *redlocktest.Recorder, o redlock.Observer) []redlock.Option {
		return append(append(d.space().options(), more...), redlock.WithTTL(d.ttl), redlock.WithLabel(r.Name()), redlock.WithObserver(o))
	}
	heard := withListener(d.holderRecorder.Observer(), func(ev redlock.Event) { d.events <- ev })
	if d.holder, err = d.set.List.Open(opts(d.holderRecorder, heard)...); err != nil {
		return err
	}
	d.rival, err = d.set.List.Open(opts(d.rivalRecorder, d.rivalRecorder.Observer())...)
	return err
}

func (d *tour) space() keyspace { return keyspace{Nodes: d.set.Len(), Guard: d.ttl} }

func (d *tour) close() {
	if d.holder != nil {
		_ = d.holder.Close()
	}
	if d.rival != nil {
		_ = d.rival.Close()
	}
	if d.set != nil {
		d.set.Close()
	}
	if d.nodes != nil {
		_ = d.nodes.Close()
	}
}

// printIntro prints the nodes and the settings.
func (d *tour) printIntro() {
	nodes := d.holder.Stats().Nodes
	d.timeline.text(bold, "redlock drill: one lock on %d nodes, TTL %v; %d of them decide", len(nodes), d.ttl, majorityOf(len(nodes)))
	for i, n := range nodes {
		d.addresses = append(d.addresses, n.Node)
		d.timeline.text(dim, "  node %d = %s", i+1, n.Node)
	}
	d.names = shortNames(d.addresses)
	printSharing(d.timeline, d.set)
	if d.nodes == nil {
		d.timeline.text(plain, "The drill does not stop these nodes, so it skips the steps in which nodes fail. Without --nodes")
		d.timeline.text(plain, "it starts its own nodes and shows all steps.")
	}
	fmt.Fprintln(d.timeline.w)
	d.timeline.header("seconds", "what", "what the lock says")
}

// waitForEvent prints events until one satisfies want, and returns that. It returns false if none comes in time.
func (d *tour) waitForEvent(what string, within time.Duration, want func(redlock.Event) bool) (redlock.Event, bool) {
	defer d.timeline.await(what, within)()
	timer := time.NewTimer(within)
	defer timer.Stop()
	for {
		select {
		case ev := <-d.events:
			d.show(ev)
			if want(ev) {
				return ev, true
			}
		case <-timer.C:
			return redlock.Event{}, false
		case <-d.ctx.Done():
			return redlock.Event{}, false
		}
	}
}

// hasName returns a function that finds events of that name.
func hasName(name string) func(redlock.Event) bool {
	return func(ev redlock.Event) bool { return ev.Name == name }
}
