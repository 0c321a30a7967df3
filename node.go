package redlock

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/site"
	"github.com/redlock/redlock/internal/voters"
)

// grant is what one node last said about an acquisition.
type grant struct {
	confirmedAt clock.Instant // read before the request left that confirmed the keys, or set them again; zero: none did
	holds       bool          // it holds our keys, for a TTL from confirmedAt
	confirms    bool          // its confirmation counts for the deadline: it did not forget the key in between
	mayHold     bool          // a request that may create the keys was sent, and no later answer rules out that they are there
	everHeld    bool          // it held our keys at some time
	inDoubt     bool          // such a request was never answered, and may still be applied
	unanswered  int           // such requests that are under way

	fence uint64 // its answer to the acquire; 0 before
}

// noteSent notes that a request that may create the keys is leaving for node i. a.mu must be held.
func (a *acquisition) noteSent(i int) {
	a.grants[i].mayHold = true
	a.grants[i].unanswered++
}

// note stores node i's answer to an acquire or a renewal. A grant holds for at least one TTL from start. inDoubt says that a copy of the
// request may still be applied. a.mu must be held.
func (a *acquisition) note(i int, v protocol.Answer, start clock.Instant, inDoubt bool) {
	s := &a.grants[i]
	s.inDoubt = s.inDoubt || inDoubt
	switch v.Kind {
	case protocol.Granted:
		if s.mayHold, s.everHeld = true, true; !s.holds || s.confirmedAt.Mono <= start.Mono {
			s.confirmedAt, s.holds, s.confirms = start, true, true
		}
		if a.phase == asking {
			s.fence = max(s.fence, v.Fence)
		}
	case protocol.Refilled:
		s.confirmedAt, s.holds, s.confirms, s.mayHold, s.everHeld = start, true, false, true, true
	case protocol.Denied: // one key is another's; others that it took before may still be ours
		a.queued = true
		s.holds, s.confirms, s.mayHold = false, false, s.inDoubt || s.unanswered > 0 || s.everHeld && len(a.keys) > 1
	// TooLate changes nothing: what the node holds from before counts until it expires.
	case protocol.NoVote: // what it was given before is still there
		s.holds, s.confirms, s.mayHold = false, false, s.inDoubt || s.unanswered > 0 || s.everHeld
	case protocol.NoVoteOurs: // it may have forgotten another client's lock, so this counts for nothing
		s.holds, s.confirms, s.mayHold, s.everHeld = false, false, true, true
	}
}

// lowestFence returns the smallest fence that need of the nodes can carry: none of them answered more. At least need nodes must have
// granted. a.mu must be held.
func (a *acquisition) lowestFence(need int) uint64 {
	var buf [16]uint64
	answers := buf[:0]
	for _, s := range a.grants {
		if s.holds && s.fence > 0 {
			answers = append(answers, s.fence)
		}
	}
	slices.Sort(answers)
	return answers[need-1]
}

// mayCarry returns whether node i carries the fence once its counters are raised to it. Its own grant must not have answered more. And no
// copy of the request may still be applied there: it could set the keys again after another client had them. a.mu must be held.
func (a *acquisition) mayCarry(i int) bool {
	s := a.grants[i]
	return s.fence > 0 && s.fence <= a.fence && !s.inDoubt
}

// carriers counts the nodes that answered the fence itself. a.mu must be held.
func (a *acquisition) carriers() int {
	c := 0
	for _, s := range a.grants {
		if s.holds && s.fence == a.fence {
			c++
		}
	}
	return c
}

// holding counts the voting nodes that hold our keys at now. a.mu must be held.
func (a *acquisition) holding(now clock.Instant, votes func(i int) bool) int {
	g := 0
	for i, s := range a.grants {
		if s.holds && clock.Elapsed(s.confirmedAt, now) < a.ttl && votes(i) {
			g++
		}
	}
	return g
}

// margin returns how many of the g nodes that hold a lock may forget it, unnoticed, before another client could get need grants from n
// nodes.
func margin(g, need, n int) int {
	return max(0, g+need-n-1)
}

var errNoNodes = usageError("no nodes: give at least one, better five, independent Redis servers")

// nodeSettings returns the settings of the clients, and an error if they cannot be independent nodes.
func nodeSettings(clients []*redis.Client) ([]*redis.Options, error) {
	var all []*redis.Options
	for i, c := range clients {
		if c == nil {
			return nil, usageError("client %d of %d is nil", i+1, len(clients))
		}
		o := c.Options()
		for j := range all {
			if clients[j] == c {
				return nil, usageError("clients %d and %d are the same: one server must not vote twice", j+1, i+1)
			}
		}
		all = append(all, o)
	}
	return all, nil
}

// parseURL parses a node's URL. Its errors never quote the URL: the part that does not parse may be the password.
func parseURL(s string) (*redis.Options, error) {
	u, err := url.Parse(s)
	if err != nil {
		return nil, reason.Text("its URL does not parse; write redis://user:password@host:port/db, with every special character of the password percent-encoded")
	}
	switch u.Scheme {
	case "redis", "rediss", "unix":
	default:
		return nil, reason.Text("its URL must start with redis://, rediss:// or unix://")
	}
	if u.Fragment != "" {
		return nil, reason.Text("its URL has a #; in a password write it as %23")
	}
	o, err := redis.ParseURL(s)
	if err == nil {
		return o, nil
	}
	switch {
	case u.Scheme == "unix":
		return nil, reason.Text("its URL does not fit unix://user:password@/path/to/redis.sock?db=0")
	case strings.Trim(u.Path, "/") != "" && !digits(strings.Trim(u.Path, "/")):
		return nil, reason.Text("its URL must end in a database number, as in redis://host:port/0")
	}
	return nil, reason.Text("its URL has a query parameter that go-redis does not know or cannot read")
}

func digits(s string) bool {
	return strings.Trim(s, "0123456789") == ""
}

// nodeNames returns the nodes' addresses. Clients of Sentinels and tunnels may share one, so it adds a number to these.
func nodeNames(nodes []*redis.Options) (names []string) {
	count := map[string]int{}
	for _, settings := range nodes {
		count[settings.Addr]++
	}
	for i, settings := range nodes {
		name := settings.Addr
		if count[name] > 1 {
			name += " (client " + strconv.Itoa(i+1) + ")"
		}
		names = append(names, name)
	}
	return names
}

// poolHost implements voters.Pool.
type poolHost struct{ q *quorum }

func (h poolHost) Wake() { h.q.wakeNodes() }

func (h poolHost) IsIdle() bool { return h.q.isIdle() && h.q.watchdog.count() == 0 }

// ClockMissed puts our clock forward. That ends locks whose deadline has passed, and renews the others.
func (h poolHost) ClockMissed(missed time.Duration) {
	for _, n := range h.q.nodes {
		n.PutForward(missed)
	}
	h.q.clock.Correct(missed)
	h.q.watchdog.recheck()
}

func (h poolHost) Report(e voters.Event) {
	kinds := [...]kind{voters.VoteLost: evVoteLost, voters.VoteBack: evVoteBack, voters.ClockWrong: evClockStepped, voters.Advice: evWarning}
	h.q.events.emit(kinds[e.Kind], Event{Node: e.Node, Err: e.Why})
}

// ensureConnected connects the nodes if necessary, and waits for it.
func (q *quorum) ensureConnected(ctx context.Context) {
	now := q.clock.Now()
	q.lastUse.Store(int64(now.Mono))
	if q.areSilent(now.Boot) {
		q.voters.ExpectReconnect(func(i int) bool { return q.nodes[i].IsSilent(now.Boot) })
	}
	if !q.voters.IsKnown() && q.voters.Barred() <= 0 {
		q.connect(ctx)
	}
}

// areSilent returns whether too many connections have been silent for so long that they may be dead.
func (q *quorum) areSilent(now time.Duration) bool {
	answering := 0
	for _, n := range q.nodes {
		if !n.IsSilent(now) {
			answering++
		}
	}
	return answering < q.need
}

// restAfter is how long nobody has used the pool when it closes its connections.
const restAfter = time.Minute

// isIdle returns whether nobody has used the pool for that long.
func (q *quorum) isIdle() bool {
	return q.clock.Mono()-time.Duration(q.lastUse.Load()) >= restAfter && q.counters.waiting.Load() == 0
}

// isReady returns whether a round can begin at once.
func (q *quorum) isReady() bool {
	return q.voters.IsKnown() && q.voters.Barred() <= 0 && q.voters.Quarantine() <= 0 && !q.areSilent(q.clock.Now().Boot)
}

// isQuarantined returns whether an acquire must fail because clients with other settings may hold locks. One that takes the keys from another
// token makes no new lock.
func (q *quorum) isQuarantined(from string) bool { return from == "" && q.voters.Quarantine() > 0 }

// explainConflict adds to the error of an acquire that clients with other settings are in the way, if they are.
func (q *quorum) explainConflict(e *QuorumError) {
	if e.verdict != ErrNoQuorum {
		return
	}
	c := q.voters.Conflict()
	if c == nil {
		return
	}
	if c.Final {
		e.cause = ErrSettings
	}
	if e.note = ""; !strings.Contains(listNodes(e.Nodes), c.Why.Error()) {
		e.note = c.Why.Error()
	}
}

// connect connects the nodes. It waits until enough of them can vote, or until no more will soon. That may take as long as the dial timeout
// of the clients. But it takes at most a node timeout if the nodes that are still connecting cannot make up a quorum.
func (q *quorum) connect(ctx context.Context) {
	q.voters.Start()
	q.wakeNodes()
	known := q.voters.Known()
	for _, patience := range [...]time.Duration{q.timeout, q.connectTimeout, 0} {
		timer := time.NewTimer(cmp.Or(patience, q.voters.ReplicaWait())) // last: replicas do not hurry for a short dial timeout
		defer timer.Stop()
		select {
		case <-known:
			return
		case <-ctx.Done():
			return
		case <-q.stopping:
			return
		case <-timer.C:
		}
		if !q.voters.MaySuffice() {
			break
		}
	}
	q.voters.Decide()
}

// isDegraded returns whether a node lacks a held lock although it had time to get it.
func (q *quorum) isDegraded(a *acquisition) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.phase == held && a.allAnswered && !a.handsOver && a.holding(q.clock.Now(), q.voters.Votes) < len(a.grants)
}

// nodeStats returns what Stats shows of node i.
func (q *quorum) nodeStats(i int) NodeStats {
	n := q.nodes[i].Counts()
	s := NodeStats{
		Node: q.voters.Nodes[i], Connected: n.Connected, Queued: n.Queued, Requests: n.Requests, Pipelines: n.Pipelines, Reconnects: n.Reconnects,
		Timeouts: n.Timeouts, RoundTrip: n.RoundTrip, UndoPending: n.UndoPending, Undone: n.Undone, UndoDropped: n.UndoDropped,
		Clock: ClockStats(q.voters.Voter(i).ClockStats()), Votes: q.voters.Votes(i), Subscribed: q.lines.Subscribed(i),
	}
	if n.Down != nil {
		s.Down = n.Down.Error()
	}
	if why := q.voters.Why(i); why != nil {
		s.NoVote = why.Error()
	}
	return s
}

// reportMargin tells the observer if a held lock is on fewer nodes than before, or on all of them again.
func (q *quorum) reportMargin(a *acquisition) {
	if a.handsOver || !q.events.wants(evDegraded) && !q.events.wants(evRestored) {
		return
	}
	a.mu.Lock()
	missing := len(a.grants) - a.holding(q.clock.Now(), q.voters.Votes)
	before := a.reportedMissing
	known := a.phase == held && a.allAnswered
	if known {
		a.reportedMissing = missing
	}
	ev := q.newEvent(evDegraded, a)
	a.mu.Unlock()
	switch {
	case !known:
	case missing > before:
		q.events.emit(evDegraded, ev)
	case missing == 0 && before > 0:
		q.events.emit(evRestored, ev)
	}
}

// newEvent returns an event about an acquisition. It is empty if nobody listens to that kind. a.mu must be held.
func (q *quorum) newEvent(k kind, a *acquisition) Event {
	if !q.events.wants(k) {
		return Event{}
	}
	now := q.clock.Now()
	g := a.holding(now, q.voters.Votes)
	return Event{Resources: a.resources, Label: a.label, Fence: a.fence, Hold: clock.Elapsed(a.began, now), Granted: g, Need: q.need,
		Nodes: len(q.nodes), Margin: margin(g, q.need, len(q.nodes)), Validity: max(0, a.remaining(now))}
}

// The open pools of this process that New and Open have made.
var (
	firstMadeAt     sync.Map // by keyspace: the line of code that made its first pool
	warnedOfSeveral sync.Map // by keyspace
)

// register warns if the process has made another pool for the same keyspace. It warns only once: a program that makes a pool for each
// message makes thousands.
func (p *Pool) register(keyspace string, at site.Line) {
	first, found := firstMadeAt.LoadOrStore(keyspace, at)
	if !found {
		p.keyspace = keyspace
		return
	}
	if _, warned := warnedOfSeveral.LoadOrStore(keyspace, true); !warned {
		p.quorum.events.emit(evWarning, Event{Err: usageError("the pool made at %s has the same nodes and key prefix as one made at %s, which is not "+
			"closed: make one for the process and share it, which is safe for concurrent use, and close it at the end", at, first)})
	}
}
