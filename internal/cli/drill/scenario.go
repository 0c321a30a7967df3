package drill

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/redlocktest"
)

// scenarioRun is one run of a scenario. Its goroutine does and prints everything. Observers and contenders only send events to it.
type scenarioRun struct {
	reporter
	ctx         context.Context
	nodes       nodeSet
	ttl         time.Duration
	nodeTimeout time.Duration
	settle      time.Duration // how long to wait after a node was started, before the next one is stopped
	history     *redlocktest.History
	path        string // of the history's file; the paused holder opens it, too
	keyspace    keyspace
	keyspaces   map[keyspace]bool // all that the clients have used
	resource    string
	maxStopped  int          // how many nodes may be stopped at the same time
	stopped     map[int]bool // nodes that the scenario has stopped
	events      chan clientEvent
	clients     []*client
	opts        []redlock.Option
	connected   bool // all nodes have voted for all clients; earlier events are not shown
}

// clientEvent is an event of one client's pool.
type clientEvent struct {
	client *client
	event  redlock.Event
}

// errEnded ends a scenario that cannot go on because a promise was broken. Any other error means that the drill could not do its work.
var errEnded = errors.New("the scenario ends here")

// newScenarioRun prepares a run. The caller closes it.
func newScenarioRun(ctx context.Context, line *timeline, f nodeSet, ttl, settle time.Duration, h *redlocktest.History, path string) *scenarioRun {
	s := &scenarioRun{ctx: ctx, nodes: f, ttl: ttl, nodeTimeout: nodeTimeout(ttl), settle: settle, history: h, path: path, resource: "drill-" + rand.Text()[:8],
		keyspace: keyspace{Nodes: f.Len(), Guard: ttl}, keyspaces: map[keyspace]bool{}, stopped: map[int]bool{}, events: make(chan clientEvent, 1<<14)}
	s.timeline = line
	var nodes []redlock.NodeStats
	for i := range f.Len() {
		nodes = append(nodes, redlock.NodeStats{Node: f.Addr(i)})
	}
	s.names = shortNames(nodes)
	return s
}

func (s *scenarioRun) majority() int { return majorityOf(s.nodes.Len()) }

// minority returns how many nodes may fail.
func (s *scenarioRun) minority() int { return s.nodes.Len() - s.majority() }

// patience returns how long a step waits for something that must happen. It is long enough for a node to get its vote back.
func (s *scenarioRun) patience() time.Duration { return s.ttl + s.keyspace.voteDelay() + 2*time.Second }

// waitFor shows events until done returns true, or until the time is over. It returns whether done returned true.
func (s *scenarioRun) waitFor(within time.Duration, done func() bool) bool {
	end := time.NewTimer(within)
	defer end.Stop()
	look := time.NewTicker(5 * time.Millisecond)
	defer look.Stop()
	for !done() {
		select {
		case t := <-s.events:
			s.handle(t)
		case <-look.C:
		case <-end.C:
			return done()
		case <-s.ctx.Done():
			return false
		}
	}
	return true
}

// promise records whether a promise was kept. After an interruption it records nothing, because that may be the reason.
func (s *scenarioRun) promise(name, text string, kept bool) {
	if s.ctx.Err() == nil {
		s.reporter.promise(name, text, kept)
	}
}

// step prints what the scenario does next, after all events so far.
func (s *scenarioRun) step(what, format string, args ...any) {
	s.waitFor(0, func() bool { return len(s.events) == 0 })
	s.timeline.step(what, format, args...)
}

// showFor shows events for a while.
func (s *scenarioRun) showFor(d time.Duration) { s.waitFor(d, func() bool { return false }) }

// showWhile shows events while f runs. f must return soon after the drill's context ends.
func (s *scenarioRun) showWhile(f func() error) (err error) {
	var running sync.WaitGroup
	done := make(chan struct{})
	running.Go(func() {
		defer close(done)
		err = f()
	})
	defer running.Wait()
	for {
		select {
		case t := <-s.events:
			s.handle(t)
		case <-done:
			return err
		}
	}
}

// handle keeps an event, and prints it unless its client is quiet.
func (s *scenarioRun) handle(t clientEvent) {
	t.client.events = append(t.client.events, t.event)
	if !t.client.quiet && s.connected {
		s.show(t.event)
	}
}

// recordFault records a fault in the history. If i is negative, it is one of the client; if c is nil, one of the node; else one of their
// connection.
func (s *scenarioRun) recordFault(what string, i int, c *client) {
	s.record(redlocktest.Fault, what, i, c)
}

// recordHealed records the end of a fault.
func (s *scenarioRun) recordHealed(what string, i int, c *client) {
	s.record(redlocktest.Healed, what, i, c)
}

func (s *scenarioRun) record(kind redlocktest.Kind, what string, i int, c *client) {
	r := redlocktest.Record{Kind: kind, Text: what}
	if i >= 0 {
		r.Node = s.nodes.Addr(i)
	}
	if c != nil {
		r.Client = c.name
	}
	s.history.Add(r)
}

// stop stops nodes. It never stops more than the scenario allows. It stops none while another node does not answer.
func (s *scenarioRun) stop(nodes ...int) error {
	for _, i := range nodes {
		if len(s.stopped)+1 > s.maxStopped {
			return fmt.Errorf("the scenario must not stop node %d: %d nodes are stopped, and it may stop %d at most", i+1, len(s.stopped), s.maxStopped)
		}
		if err := s.checkReachable(s.ctx); err != nil {
			return fmt.Errorf("%w: repair it first, because the drill stops no other node meanwhile", err)
		}
		s.stopped[i] = true // even if the command fails, because it may have stopped the node
		s.recordFault("stopped", i, nil)
		began := time.Now()
		err := s.showWhile(func() error { return s.nodes.stop(s.ctx, i) })
		if err != nil {
			return err
		}
		s.timeline.row(time.Now(), bold, fmt.Sprintf("node %d is stopped", i+1), s.runningText()+tookText(began))
	}
	return nil
}

// tookText says how long a command took, if that was noticeable.
func tookText(began time.Time) string {
	if took := time.Since(began); took > 100*time.Millisecond {
		return fmt.Sprintf(" (in %.1f s)", took.Seconds())
	}
	return ""
}

func (s *scenarioRun) runningText() string {
	return fmt.Sprintf("%d of %d left", s.nodes.Len()-len(s.stopped), s.nodes.Len())
}

// checkReachable returns an error if one of the user's nodes does not answer, although the drill has not stopped it.
func (s *scenarioRun) checkReachable(ctx context.Context) error {
	o, real := s.nodes.(*userNodes)
	if !real {
		return nil
	}
	for i := range o.Len() {
		if s.stopped[i] {
			continue
		}
		if err := o.ping(ctx, i); err != nil && ctx.Err() == nil {
			return fmt.Errorf("node %d (%s) does not answer, but the drill has not stopped it: %s", i+1, o.Addr(i), o.Redact(err.Error()))
		}
	}
	return nil
}

// start starts nodes again.
func (s *scenarioRun) start(nodes ...int) error {
	for _, i := range nodes {
		began := time.Now()
		if err := s.showWhile(func() error { return s.nodes.start(s.ctx, i) }); err != nil {
			return err
		}
		delete(s.stopped, i)
		s.recordHealed("stopped", i, nil)
		s.timeline.row(time.Now(), bold, fmt.Sprintf("node %d is started", i+1), "it has no vote for a TTL, because it may have forgotten locks"+tookText(began))
	}
	return nil
}

// startStopped starts all stopped nodes, even if the drill was interrupted. It returns an error for each node that stays away.
func (s *scenarioRun) startStopped() error {
	ctx := context.WithoutCancel(s.ctx) // Ctrl-C must not leave nodes stopped
	var errs []error
	for i := range s.nodes.Len() {
		if !s.stopped[i] {
			continue
		}
		if err := s.nodes.start(ctx, i); err != nil {
			s.timeline.event(time.Now(), red, "NOT STARTED", "node %d is still stopped: start it by hand", i+1)
			errs = append(errs, fmt.Errorf("node %d (%s) is still stopped: %w", i+1, s.nodes.Addr(i), err))
			continue
		}
		delete(s.stopped, i)
		s.recordHealed("stopped", i, nil)
		s.timeline.event(time.Now(), bold, fmt.Sprintf("node %d is started", i+1), "at the end of the drill")
	}
	if err := s.checkReachable(ctx); err != nil && s.maxStopped > 0 {
		s.timeline.event(time.Now(), red, "NOT REACHABLE", "%v: if --stop-cmd has stopped it by mistake, start it by hand", err)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// checkClean checks that no keys of the locks are left.
func (s *scenarioRun) checkClean() {
	var left []string
	look := func() bool {
		left = nil
		for space := range s.keyspaces {
			for i := range space.Nodes {
				left = append(left, s.keysOn(i, space)...)
			}
		}
		return len(left) == 0
	}
	clean := s.waitFor(s.ttl+3*time.Second, look)
	if clean {
		s.timeline.event(time.Now(), green, "clean", "no node has a key of the locks")
	} else {
		s.timeline.event(time.Now(), red, "left behind", "%s", strings.Join(left, ", "))
		for i := range s.nodes.Len() {
			s.history.Add(redlocktest.Record{Kind: redlocktest.Leftover, Node: s.nodes.Addr(i), Text: strings.Join(left, ", ")})
		}
	}
	s.promise("clean", "no key of the locks is left on a node", clean)
}

// keysOn returns which keys of the locks node i still has.
func (s *scenarioRun) keysOn(i int, space keyspace) (left []string) {
	for _, key := range []string{s.resource, s.resource + "-other", s.resource + "-ready"} {
		switch has, err := s.nodes.hasKey(s.ctx, i, space.prefix()+key); {
		case err != nil:
			left = append(left, fmt.Sprintf("node %d does not answer", i+1))
		case has:
			left = append(left, fmt.Sprintf("%s on node %d", key, i+1))
		}
	}
	return left
}

// lastNodes returns the last n nodes.
func (s *scenarioRun) lastNodes(n int) []int {
	var nodes []int
	for i := s.nodes.Len() - n; i < s.nodes.Len(); i++ {
		nodes = append(nodes, i)
	}
	return nodes
}

// close closes all clients.
func (s *scenarioRun) close() {
	for _, c := range slices.Backward(s.clients) {
		c.close()
	}
	s.clients = nil
}
