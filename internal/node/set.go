package node

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/fence"
	"github.com/redlock/redlock/internal/node/dial"
	"github.com/redlock/redlock/internal/overtime"
	"github.com/redlock/redlock/internal/target"
	"github.com/redlock/redlock/internal/voters"
)

// Set is the nodes of one pool, taken together. It connects and closes them, says what they show as
// a whole, and sends the requests that belong to no lock's round.
type Set struct {
	All         []*Node // set by NewSet, then read-only, like the others of this group
	Voters      *voters.Voters
	Fences      *fence.Proposer
	DialTimeout time.Duration // the longest of any node
	need        int           // grants for a new lock
	timeout     time.Duration // voters.Options.BaseTimeout
	clock       clock.Clock
	ledger      *ledger
	hurry       *dial.Hurry

	lastUse clock.AtomicMono // when a lock was last asked for or given back
	// queueing is held while an acquire joins the nodes' queues, so that all have the same order.
	queueing sync.Mutex
}

// NewSet makes a node for each target. The caller runs them.
func NewSet(targets []target.Target, vs *voters.Voters, events Events) *Set {
	s := &Set{Voters: vs, need: vs.Need, timeout: vs.BaseTimeout, clock: vs.Clock}
	shared := newGroup(vs, events)
	s.ledger, s.hurry, s.Fences = &shared.ledger, &shared.hurry, &shared.fences
	for _, t := range targets {
		n := shared.Add(t.Route)
		s.All, s.Fences.Clocks = append(s.All, n), append(s.Fences.Clocks, n)
		s.DialTimeout = max(s.DialTimeout, n.dialer.Timeout())
	}
	return s
}

// Wake wakes the nodes that have something to send.
func (s *Set) Wake() {
	for _, n := range s.All {
		n.Wake()
	}
}

// Hurry says that a renewal has failed. Until the next one has had its time, the pauses between
// dials are short.
func (s *Set) Hurry() {
	const untilNextRenewal = 2 * time.Second
	s.hurry.Until(s.clock.Mono().Add(untilNextRenewal + s.ReplyTimeout()))
	s.Wake()
}

// Connect connects the nodes if necessary, and waits for that until ctx ends or stop is closed.
func (s *Set) Connect(ctx context.Context, stop <-chan struct{}) {
	now := s.clock.Now()
	s.Use(now.Mono)
	if s.areSilent(now.Boot) {
		s.Voters.ExpectReconnect(func(i int) bool { return s.All[i].link.isSilent(now.Boot) })
	}
	if !s.Voters.Gate.IsOpen() && s.Voters.OwnClockPause() <= 0 {
		s.connect(ctx, stop)
	}
}

// connect connects the nodes. It waits until enough of them can vote, or until no more will soon.
// That may take as long as the dial timeout of the clients. But it takes at most a node timeout if
// the nodes that are still connecting cannot make up a quorum, and none is recovering.
func (s *Set) connect(ctx context.Context, stop <-chan struct{}) {
	s.Voters.Gate.Start()
	s.Wake()
	opened := s.Voters.Gate.Opened()
	for _, patience := range [...]func() time.Duration{
		func() time.Duration { return s.timeout },
		// This must outlast Node.dialIsSlow: after a standstill, the gate does not shut again for
		// a node that still counts as connecting.
		func() time.Duration { return s.DialTimeout + secondNameServer },
		// Neither recovery nor replicas hurry for a short dial timeout.
		s.Voters.Gate.RecoveryTimeout,
		s.Voters.Gate.ReplicaTimeout,
	} {
		late, cancel := overtime.WithTimeout(context.Background(), patience(), overtime.ForConnection)
		defer cancel()
		select {
		case <-opened:
			return
		case <-ctx.Done():
			return
		case <-stop:
			return
		case <-late.Done():
		}
		if !s.Voters.Gate.QuorumIsPossible() {
			break
		}
	}
	s.Voters.Gate.Open()
}

// IsReady returns whether an acquire can begin at once.
func (s *Set) IsReady() bool {
	return s.Voters.Gate.IsOpen() && s.Voters.OwnClockPause() <= 0 && s.Voters.Quarantine() <= 0 && !s.areSilent(s.clock.Now().Boot)
}

// areSilent returns whether too many connections have been silent for so long that they may be
// dead.
func (s *Set) areSilent(now time.Duration) bool {
	answering := 0
	for _, n := range s.All {
		if !n.link.isSilent(now) {
			answering++
		}
	}
	return answering < s.need
}

// restAfter is how long nobody has used the pool when it closes its connections.
const restAfter = time.Minute

// Use notes that a lock is asked for or given back.
func (s *Set) Use(now clock.Mono) { s.lastUse.Store(now) }

// FollowFaults is a Use without a request, if a node is down or unfit. It also connects idle nodes.
// A pool with another list or other settings must come to rest, or it would hinder the right ones.
func (s *Set) FollowFaults() {
	isFaulty := func(n *Node) bool { return !n.IsUp() || s.Voters.Unfit(n.index) != nil }
	if !slices.ContainsFunc(s.All, isFaulty) || s.Voters.Conflict() != nil {
		return
	}
	wasUnused := s.IsUnused()
	s.Use(s.clock.Mono())
	if wasUnused {
		s.Wake()
	}
}

// IsUnused returns whether the last Use was so long ago that the connections may be closed.
func (s *Set) IsUnused() bool { return s.clock.Mono().Sub(s.lastUse.Load()) >= restAfter }

// Close lets the nodes finish their queues and undo lists until giveUp, and ends them. A late node
// that the quorum needs has until ctx ends. Close returns what is left.
func (s *Set) Close(ctx context.Context, giveUp clock.Mono) Unconfirmed {
	for _, n := range s.All {
		n.Close(giveUp)
	}
	stop := context.AfterFunc(ctx, func() {
		for _, n := range s.All {
			n.Abort()
		}
	})
	defer stop()
	for _, n := range s.All {
		<-n.ended
	}
	return s.unconfirmed()
}
