package redlock

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/fence"
	"github.com/redlock/redlock/internal/node"
	"github.com/redlock/redlock/internal/survey"
	"github.com/redlock/redlock/internal/token"
	"github.com/redlock/redlock/internal/voters"
	"github.com/redlock/redlock/internal/waiting"
)

// Holding is what the nodes say about one resource. It is a snapshot, and no permission: when you read it, the lock may have another owner.
type Holding struct {
	Resource   string
	Holders    []*Holder    // who holds it: one process, or several that read; none if it is free
	Stragglers []*Holder    // those on too few nodes: calls under way, or what a dead process has left. They expire by themselves
	Waiting    []*Waiter    // processes that wait for it, the next one first; at most 100
	Silent     []*NodeError // nodes that did not answer, and why
}

// Waiter is a process that waits for a resource.
type Waiter struct {
	Label string    // of its pool, see WithLabel; spaces and / are replaced by _
	Since time.Time // by the nodes' clocks
	Reads bool      // it waits in RLock
}

// Inspect returns who holds a resource, since when, and who waits for it. It works while no node has a vote, and on connections of its own, so
// it delays no lock. If fewer than a majority of the nodes answer, it returns what they say, with an error that matches ErrNoQuorum.
func (p *Pool) Inspect(ctx context.Context, resource string) (*Holding, error) {
	if _, err := checkResources([]string{resource}); err != nil {
		return nil, err
	}
	s, err := p.openSurvey(ctx, p.opts.nodeTimeout)
	if err != nil {
		return nil, err
	}
	defer s.Close()
	h := p.look(s, []string{resource})[0]
	return h, p.tooFew(ctx, s, resource)
}

// Holdings returns the locks whose resource matches a pattern, in no order. In the pattern, * stands for any text, ? for one character, and
// [ab] for one of these. It finds keys by SCAN: that delays nobody, but needs the right to SCAN. A lock that is taken or released meanwhile may
// be missing. If fewer than a majority of the nodes answer to the end, the last error says so.
//
// With WithKeyPrefix(""), it leaves out keys that do not look like locks of this library.
func (p *Pool) Holdings(ctx context.Context, pattern string) iter.Seq2[*Holding, error] {
	return func(yield func(*Holding, error) bool) {
		s, err := p.openSurvey(ctx, p.opts.nodeTimeout)
		if err != nil {
			yield(nil, err)
			return
		}
		defer s.Close()
		seen := map[string]bool{}
		for i := range s.Nodes {
			for names := range s.Scan(i, pattern) {
				names = slices.DeleteFunc(names, func(name string) bool { return seen[name] })
				for _, h := range p.look(s, names) {
					if seen[h.Resource] {
						continue
					}
					seen[h.Resource] = true
					if (h.isOurs() || p.opts.prefix != "" && len(h.Holders)+len(h.Stragglers) > 0) && !yield(h, nil) {
						return
					}
				}
			}
		}
		if err := p.tooFew(ctx, s, pattern); err != nil {
			yield(nil, err)
		}
	}
}

// openSurvey connects to all nodes. Once a majority is connected, the others have only patience left.
func (p *Pool) openSurvey(ctx context.Context, patience time.Duration) (*survey.Survey, error) {
	if ctx == nil {
		return nil, errNilContext
	}
	q := p.quorum
	select {
	case <-q.closing:
		return nil, ErrClosed
	default:
		return survey.Open(ctx, q.nodes, p.opts.prefix, q.clock, patience, q.closing), nil
	}
}

func (p *Pool) silent(s *survey.Survey) (all []*NodeError) {
	for i, err := range s.Silent {
		if err != nil {
			all = append(all, &NodeError{p.quorum.voters.Nodes[i], err})
		}
	}
	return all
}

// tooFew returns an error if fewer than a majority of the nodes have answered.
func (p *Pool) tooFew(ctx context.Context, s *survey.Survey, resource string) error {
	silent, need := p.silent(s), p.quorum.majority
	if answered := len(s.Nodes) - len(silent); answered < need {
		return &QuorumError{Op: "inspect", Resources: []string{resource}, Need: need, Granted: answered, Nodes: silent, verdict: ErrNoQuorum,
			ctxErr: ctx.Err()}
	}
	return nil
}

// look asks all nodes about resources.
func (p *Pool) look(s *survey.Survey, resources []string) []*Holding {
	nodes := s.Look(resources)
	silent, now := p.silent(s), s.Time()
	all := make([]*Holding, len(resources))
	for j, resource := range resources {
		h := &Holding{Resource: resource, Silent: silent}
		found, places := map[string]*candidate{}, map[string]bool{}
		for _, keys := range nodes {
			if keys == nil {
				continue
			}
			h.note(keys[j], now, found)
			for _, z := range keys[j].Queue {
				places[fence.Text(uint64(z.Score))+z.Member.(string)] = true
			}
		}
		h.judge(found, p.quorum.majority)
		h.list(slices.Sorted(maps.Keys(places)))
		all[j] = h
	}
	return all
}

// candidate is a process that some nodes name.
type candidate struct {
	*Holder
	marks int // nodes on which an operator has revoked its lock
}

// note adds what one node says to found, by the IDs of the tokens. Values of other libraries have none.
func (h *Holding) note(k survey.Key, now time.Time, found map[string]*candidate) {
	add := func(value string, left time.Duration) {
		named := Holder{Resource: h.Resource}
		if named.identify(value, now); !named.Since.IsZero() {
			named.ID = token.ID(value)
		}
		name := cmp.Or(named.ID, value)
		who := found[name]
		if who == nil {
			who = &candidate{Holder: &named}
			found[name] = who
		}
		if who.Reads = who.Reads || named.Reads; named.Revoked {
			who.marks++
		}
		if who.Nodes++; left < 0 || who.Left < 0 {
			who.Left = -1
		} else {
			who.Left = max(who.Left, left)
		}
	}
	switch {
	case !k.Exists, waiting.IsOffer(k.Value):
	case k.Value == token.Readers:
		for _, z := range k.Readers {
			if left := time.UnixMilli(int64(z.Score)).Sub(now); left > 0 {
				add(z.Member.(string), left.Truncate(time.Millisecond))
			}
		}
	default:
		add(k.Value, k.Left)
	}
}

// judge decides who holds the resource: the readers that enough nodes name, or the one other process that most of them name. Silent nodes may
// name anybody. But a lock is revoked only if a majority says so: otherwise its holder may go on.
func (h *Holding) judge(found map[string]*candidate, majority int) {
	byNodes := slices.SortedFunc(maps.Keys(found), func(a, b string) int {
		return cmp.Or(found[b].Nodes-found[a].Nodes, found[a].Since.Compare(found[b].Since), strings.Compare(a, b))
	})
	need, shared := max(1, majority-len(h.Silent)), false
	for _, name := range byNodes {
		who := found[name]
		who.Revoked = who.marks >= majority
		if who.Nodes >= need && (len(h.Holders) == 0 || who.Reads && shared) {
			h.Holders, shared = append(h.Holders, who.Holder), who.Reads
		} else {
			h.Stragglers = append(h.Stragglers, who.Holder)
		}
	}
}

// list sets who waits, by their sorted places. A process has one place for all of its calls, but another one on a node that missed a change.
func (h *Holding) list(places []string) {
	named := map[string]bool{}
	for _, place := range places {
		micros, name := place[:fence.TextLen], place[fence.TextLen:]
		if named[name] {
			continue
		}
		named[name] = true
		since, _ := strconv.ParseInt(micros, 10, 64)
		label, reads := waiting.ReadName(name)
		if slices.ContainsFunc(h.Holders, func(who *Holder) bool {
			return waiting.Plain(who.Label) == label && micros < fence.Text(uint64(who.Since.UnixMicro()))
		}) {
			continue // it has got what it waited for: a free key is taken without a look at the queue
		}
		h.Waiting = append(h.Waiting, &Waiter{Label: label, Since: time.UnixMicro(since), Reads: reads})
	}
}

// isOurs returns whether a lock of this library is among the keys.
func (h *Holding) isOurs() bool {
	return slices.ContainsFunc(append(slices.Clip(h.Holders), h.Stragglers...), func(who *Holder) bool { return !who.Since.IsZero() })
}

// Health is what Check has found.
type Health struct {
	Need  int           // how many nodes must grant a lock
	Nodes []*NodeHealth // in the pool's order
}

// Votes returns how many nodes vote. If they are fewer than Need, nobody gets a new lock.
func (h *Health) Votes() (n int) {
	for _, node := range h.Nodes {
		if node.Problem == "" {
			n++
		}
	}
	return n
}

// NodeHealth is what Check has found about one node.
type NodeHealth struct {
	Node    string   // address
	Problem string   // why it has no vote, and what to do; empty: it votes
	Advice  []string // what to change although it votes

	Disagrees bool // it belongs to clients with another list of nodes or other settings; Problem names both

	// Zero if the node does not answer.
	RoundTrip time.Duration
	Clock     time.Duration // how far its clock is ahead of this machine's
	Version   string        // "redis 7.0.15"
	Role      string        // "master"
	Replicas  int
	Uptime    time.Duration
	Memory    int64 // bytes in use
	MaxMemory int64 // bytes that it may use; 0: no limit
}

// maxClockOffset is how far a node's clock may be from the others' without advice.
const maxClockOffset = 2 * time.Second

// Check returns for each node whether it votes, and if not, why and what to do. It waits for nodes that cannot be reached as long as their
// clients' DialTimeout (5 s by default), or until ctx ends. It asks on connections of its own, and starts nothing: new nodes begin to count the
// time until their first vote when a lock is asked for. So if your service gets no work before Check is content, call TryLock once at its start.
func (p *Pool) Check(ctx context.Context) (*Health, error) {
	q := p.quorum
	s, err := p.openSurvey(ctx, q.connectTimeout)
	if err != nil {
		return nil, err
	}
	defer s.Close()
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}

	// 1. Ask every node.
	h := &Health{Need: q.need, Nodes: make([]*NodeHealth, len(q.nodes))}
	inspections := make([][]redis.Cmder, len(q.nodes))
	for i, name := range q.voters.Nodes {
		h.Nodes[i] = &NodeHealth{Node: name}
	}
	s.Each(func(i int, c *node.Session) error {
		inspections[i] = c.Inspection
		h.Nodes[i].askReplicas(c, q.voters)
		return h.Nodes[i].ask(c, p.opts.prefix+voters.Reserved, s)
	})

	// 2. Judge them together.
	for i, f := range q.voters.Examine(inspections) {
		n := h.Nodes[i]
		n.Disagrees = f.Disagrees()
		switch {
		case s.Silent[i] != nil:
			n.Problem = s.Silent[i].Error()
			continue
		case f.Why != nil && n.Problem == "":
			n.Problem = f.Why.Error()
		}
		for _, advice := range f.Advice {
			n.Advice = append(n.Advice, advice.Error())
		}
		n.Version, n.Role, n.Replicas, n.Uptime, n.Memory, n.MaxMemory = f.Version, f.Role, f.Replicas, f.Uptime, f.Memory, f.MaxMemory
	}
	return h, nil
}

// askReplicas checks that the replicas of a master follow it, and that its settings stop it if they do not.
func (n *NodeHealth) askReplicas(c *node.Session, vs *voters.Voters) {
	advice, why := vs.ExamineReplicas(c, c.Inspection)
	if why != nil {
		n.Problem = why.Error()
	}
	for _, what := range advice {
		n.Advice = append(n.Advice, what.Error())
	}
}

// ask measures the round trip and the clock, and tries the rights of our user.
func (n *NodeHealth) ask(c *node.Session, own string, s *survey.Survey) error {
	now := redis.NewTimeCmd(context.Background(), "time")
	asked := time.Now()
	if err := c.Do(now); err != nil {
		return err
	}
	n.RoundTrip = time.Since(asked)
	n.Clock = now.Val().Sub(asked.Add(n.RoundTrip / 2))
	if ahead := now.Val().Sub(s.Time()).Round(time.Second / 10); ahead.Abs() > maxClockOffset {
		side := " ahead of"
		if ahead < 0 {
			side = " behind"
		}
		n.Advice = append(n.Advice, "its clock is "+ahead.Abs().String()+side+" most nodes' clocks: repair its time synchronisation, or fences may fall if a majority loses its data")
	}
	locks, queues := c.CheckRights(own)
	if locks != nil {
		n.Problem = locks.Error()
	}
	if queues != nil {
		n.Advice = append(n.Advice, queues.Error()+"; without them, waiting calls ask again and again")
	}
	return nil
}

// Stats returns the pool's counters. It never waits for a node.
func (p *Pool) Stats() Stats {
	c := &p.quorum.counters
	s := Stats{
		Acquired: c.acquired.Load(), Denied: c.denied.Load(), NoQuorum: c.noQuorum.Load(),
		Renewed: c.renewed.Load(), RenewalsFailed: c.renewalsFailed.Load(), Refilled: c.refilled.Load(), FencesRaised: c.raised.Load(),
		Lost: c.lost.Load(), Released: c.released.Load(), EventsDropped: p.quorum.events.droppedCount(),
		Held: p.quorum.watchdog.count(), Waiting: int(c.waiting.Load()), MaxLateness: time.Duration(c.maxLateness.Load()),
	}
	for _, a := range p.quorum.watchdog.all() {
		if p.quorum.isDegraded(a) {
			s.Degraded++
		}
	}
	for i := range p.quorum.nodes {
		n := p.quorum.nodeStats(i)
		n.Steady = n.Votes
		s.Nodes = append(s.Nodes, n)
	}
	return s
}

// Stats are counters since the pool was made, and gauges of this moment.
type Stats struct {
	Acquired       uint64 // locks handed out
	Denied         uint64 // acquire rounds that failed because another holds the resource
	NoQuorum       uint64 // acquire rounds that failed because too few nodes answered
	Renewed        uint64 // renewals, and Extends, that a majority confirmed
	RenewalsFailed uint64 // those that no majority confirmed
	Refilled       uint64 // keys' worth of locks given to nodes that did not have them
	FencesRaised   uint64 // acquires that took a second round trip, because the nodes answered different fences
	Lost           uint64
	Released       uint64 // locks given back by Unlock or Close
	EventsDropped  uint64 // events that a slow Observer or logger did not get

	Held        int           // locks held now
	Degraded    int           // those that a node lacks: one more that loses them could let somebody else in
	Waiting     int           // Lock and MultiLock calls under way
	MaxLateness time.Duration // how much later than planned a renewal began, at worst
	Nodes       []NodeStats   // in the pool's order
}

// NodeStats is one node of Stats.
type NodeStats struct {
	Node        string // address
	Connected   bool
	Down        string        // why it gets no requests; empty while it is up
	Queued      int           // requests that wait for it
	Requests    uint64        // requests that it answered
	Pipelines   uint64        // pipelines sent
	Reconnects  uint64        // connections replaced after they broke
	Timeouts    uint64        // pipelines without an answer in time
	RoundTrip   time.Duration // of the last pipeline
	Votes       bool          // it has a vote; always true while it is up where WithRestartGuard is 0
	NoVote      string        // why it has none; empty while it has
	Clock       ClockStats    // its clock, by the readings of the last seconds; zero where WithRestartGuard is 0
	Subscribed  bool          // it tells us when it is the turn of one of our calls; false while none waits
	UndoPending int           // tokens that it may hold although nobody wants them
	Undone      uint64        // tokens taken back by the undo list
	UndoDropped uint64        // tokens that the full undo list had to forget; they run out with their TTL

	// Deprecated: Use Votes, which has the same value.
	Steady bool
}

// ClockStats compares a node's clock with this machine's, by the last readings.
type ClockStats struct {
	Offset    time.Duration // how far it is ahead of this machine's wall clock
	Bound     time.Duration // by how much Offset may be wrong: half a round trip
	Rate      float64       // how much faster than ours it runs, as a share: 0.01 is 1 %
	RateBound float64       // by how much Rate may be wrong; 0 until Rate is known
}
