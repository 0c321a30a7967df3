package drill

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/redlocktest"
)

// scenarioRun is one run of a scenario. Its goroutine does and prints everything. Observers and
// contenders only send events to it.
type scenarioRun struct {
	ctx         context.Context
	nodes       nodeSet
	ttl         time.Duration
	nodeTimeout nodeTimeout
	pace        *pace
	history     *redlocktest.History
	path        string // of the history's file; the paused holder opens it, too
	keyspace    keyspace
	keyspaces   map[keyspace]string // all that the clients have used, with their resource
	resource    string
	maxStopped  int          // how many nodes may be stopped at the same time
	stopped     map[int]bool // nodes that the scenario has stopped
	events      chan clientEvent
	clients     []*client
	opts        []redlock.Option
	// connected says that events are shown from now on; waitReady sets it once all nodes have voted
	// for all clients.
	connected   bool
	timeline    *timeline
	names       *strings.Replacer // addresses to "node 1"
	failures    int               // renewals that failed in a row
	results     []result
	unconfirmed bool          // the drill has not seen its last fault of a server take effect
	allVoted    time.Duration // on the history's clock: when connected was first set

	// These are nil unless the scenario disturbs the servers of guarded services.
	watch        *watch
	servicesPool *redlock.Pool
}

// clientEvent is an event of one client's pool.
type clientEvent struct {
	client *client
	event  redlock.Event
}

// errEnded ends a scenario that cannot go on because a promise was broken. Any other error means
// that the drill could not do its work.
var errEnded = errors.New("the scenario ends here")

// newScenarioRun prepares a run. The caller closes it.
func newScenarioRun(ctx context.Context, line *timeline, f nodeSet, ttl time.Duration, p *pace, h *redlocktest.History, path string) *scenarioRun {
	space := keyspace{Nodes: f.Len(), Guard: ttl}
	if o, real := f.(*userNodes); real {
		space = o.space
	}
	return &scenarioRun{ctx: ctx, nodes: f, ttl: ttl, pace: p, history: h, path: path, resource: newResource(),
		keyspace: space, keyspaces: map[keyspace]string{}, stopped: map[int]bool{}, events: make(chan clientEvent, 1<<14),
		timeline: line, names: shortNames(addresses(f))}
}

func newResource() string { return "drill-" + rand.Text()[:8] }

func (s *scenarioRun) majority() int { return majorityOf(s.nodes.Len()) }

// minority returns how many nodes may fail.
func (s *scenarioRun) minority() int { return s.nodes.Len() - s.majority() }

// patience returns how long a step waits for something that must happen. It is long enough for a
// node to get its vote back.
func (s *scenarioRun) patience() time.Duration { return s.ttl + s.keyspace.voteDelay() + 2*time.Second }

// waitFor shows events until done returns true, or until the time is over. It returns whether done
// returned true.
func (s *scenarioRun) waitFor(what string, within time.Duration, done func() bool) bool {
	defer s.timeline.await(what, within)()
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

// promise records whether a promise was kept, and returns that. After an interruption it records
// nothing, because that may be the reason.
func (s *scenarioRun) promise(name, text string, kept bool) bool {
	if s.ctx.Err() == nil {
		s.results = append(s.results, result{name, text, kept})
	}
	return kept
}

// step prints what the scenario does next, after all events so far.
func (s *scenarioRun) step(what, format string, args ...any) {
	s.showPending()
	s.timeline.step(what, format, args...)
}

// showPending shows the events that have arrived.
func (s *scenarioRun) showPending() {
	for range len(s.events) {
		s.handle(<-s.events)
	}
}

// showFor shows events for a while.
func (s *scenarioRun) showFor(what string, d time.Duration) {
	s.waitFor(what, d, func() bool { return false })
}

// showWhile shows events while f runs. f must return soon after the drill's context ends.
func (s *scenarioRun) showWhile(what string, f func() error) error {
	defer s.timeline.await(what, 0)()
	done := make(chan error)
	go func() { done <- f() }()
	for {
		select {
		case t := <-s.events:
			s.handle(t)
		case err := <-done:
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
