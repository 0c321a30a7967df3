// Package clockcheck notices that a clock has jumped or runs at a wrong rate, and finds out whether it is a server's or ours.
//
// Each node has a Tracker, which compares every reading of its server's clock with earlier ones. If they differ by more than the drift and the
// round trips explain, the pool's Arbiter excludes the node and opens an inquiry, in which the other Trackers say what their clocks did
// meanwhile. If the wrong clock is the server's, the node stays excluded for a wait. If it is ours, it is corrected, and new locks pause.
// One small step back in each wait needs no inquiry, because it ends no key early.
//
// The package sends nothing: its callers read the servers' clocks.
package clockcheck

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// Config has the bounds by which clocks are judged.
type Config struct {
	Nodes        int
	Guard        time.Duration // the restart guard; 0: no clock is compared
	Wait         time.Duration // guard + F, after which no lock from before a jump is left
	Timeout      time.Duration // the node timeout
	MaxAge       time.Duration // how old the last reading of a connected node gets
	Retention    time.Duration // after so long without a reading, the earlier ones are dropped
	RunTolerance time.Duration // how far a new run's clock may be ahead of the last run's before we suspect a pause of ours
	Drift        clock.Drift
	Clock        clock.Clock
}

// Host is the pool whose clocks an Arbiter judges. Its mutex guards the Arbiter's state, too, so that a node's vote and its exclusion are
// read and changed together. Methods whose names end in Locked, here and in Arbiter, are called with it, and all others without.
type Host interface {
	sync.Locker
	// NodeLocked describes node i.
	NodeLocked(i int) Node
	// RevokeLocked has node i's vote taken away for all clients.
	RevokeLocked(i int)
	// IsQuarantinedLocked returns whether the pool is waiting for the locks of other clients to expire.
	IsQuarantinedLocked() bool

	// Now reads the clocks by which Samples are timed.
	Now() clock.Instant
	// Wake makes each node ask Tracker.WantsReading.
	Wake()
	// OurClockWasWrong must put Config.Clock forward by missed, which is 0 unless it stood still.
	OurClockWasWrong(missed time.Duration, how error)
	// NodeExcluded reports how node i's clock has jumped. blamed is false if the other nodes could not tell whose clock is wrong.
	NodeExcluded(i int, how error, blamed bool)
}

// Node is what an Arbiter has to know of a node.
type Node struct {
	Run    protocol.Run
	Unseen bool // it was never connected
	Away   bool // it does not answer
}

// Arbiter decides whose clock is wrong, in one inquiry at a time. Any goroutine may use it.
type Arbiter struct {
	cfg  Config // set by NewArbiter, then read-only, like host
	host Host

	// Written under the host's mutex.
	current atomic.Pointer[inquiry] // nil while no clock is in doubt
	closed  atomic.Uint64           // how many inquiries are over
	barred  clock.AtomicMono        // until then no new locks, because our own clock was wrong

	// Guarded by the host's mutex.
	nodes    []exclusion
	ownFault *ownFault // the last one; nil if our clock was never wrong
}

// exclusion is what is held against one node's clock.
type exclusion struct {
	until      clock.Mono // this pool does not count its vote before then, whatever its marker says
	fault      error      // why: a clockFault, or nil
	quietUntil clock.Mono // until then another jump is not reported
	settled    bool       // an inquiry has dealt with what its readings show: the next one is due at once, and begins a new series
}

// clockFault says why a node is excluded.
type clockFault struct {
	jump     jump
	reported outcome // the most certain one that the operator knows
}

func (f clockFault) Error() string {
	by := f.jump.least.Round(time.Millisecond).String()
	if f.jump.direction == ahead {
		return "its clock went ahead of ours by " + by
	}
	return "its clock fell behind ours by " + by
}

// NewArbiter returns an Arbiter that doubts no clock.
func NewArbiter(cfg Config, host Host) *Arbiter {
	return &Arbiter{cfg: cfg, host: host, nodes: make([]exclusion, cfg.Nodes)}
}

// IsInquiring returns whether a clock is in doubt.
func (a *Arbiter) IsInquiring() bool { return a.current.Load() != nil }

// ExclusionLocked returns until when node i's vote does not count, and why. That time may have passed, or be 0.
func (a *Arbiter) ExclusionLocked(i int) (until clock.Mono, why error) {
	return a.nodes[i].until, a.nodes[i].fault
}

// ExcludedUntil returns the time of ExclusionLocked.
func (a *Arbiter) ExcludedUntil(i int) clock.Mono {
	a.host.Lock()
	defer a.host.Unlock()
	return a.nodes[i].until
}

// NewRunLocked ends node i's exclusion, which was that of another run.
func (a *Arbiter) NewRunLocked(i int) { a.nodes[i].until, a.nodes[i].fault = 0, nil }

// wantsReading returns whether node i's clock must be read, for an inquiry or after one.
func (a *Arbiter) wantsReading(i int) bool {
	a.host.Lock()
	defer a.host.Unlock()
	q := a.current.Load()
	return a.nodes[i].settled || q != nil && !q.answers[i].final
}

// takeSettled returns, once, that an inquiry has settled what node i's clock showed.
func (a *Arbiter) takeSettled(i int) (settled bool) {
	a.host.Lock()
	defer a.host.Unlock()
	settled, a.nodes[i].settled = a.nodes[i].settled, false
	return settled
}

// isLastClosed returns whether q is over, and no inquiry has ended since.
func (a *Arbiter) isLastClosed(q *inquiry) bool { return q.number+1 == a.closed.Load() }

// exclude takes a node's vote away in this pool, unless an inquiry has settled the jump since it was read.
func (a *Arbiter) exclude(i int, j jump) {
	now := a.cfg.Clock.Mono()
	a.host.Lock()
	defer a.host.Unlock()
	if n := &a.nodes[i]; !n.settled {
		earlier, _ := n.fault.(clockFault)
		n.until, n.fault = now.Add(a.cfg.Wait), clockFault{j, earlier.reported}
	}
}

// open begins an inquiry into a jump of node i. It returns nil if the jump is settled or has to wait.
func (a *Arbiter) open(i int, j jump) *inquiry {
	now := a.cfg.Clock.Mono()
	a.host.Lock()
	n := &a.nodes[i]
	repeated := now < n.quietUntil && a.cfg.isSmall(j)
	// A wrong rate jumps again and again. Inquiries without a pause would delay the requests to all other nodes.
	lastClosed := n.quietUntil.Add(-a.cfg.Wait)
	if n.settled || a.current.Load() != nil || repeated && now.Sub(lastClosed) < 3*a.cfg.MaxAge {
		a.host.Unlock()
		return nil
	}
	q := &inquiry{number: a.closed.Load(), suspect: i, jump: j, repeated: repeated, deadline: now.Add(inquiryTimeouts * a.cfg.Timeout),
		answers: make([]answer, len(a.nodes))}
	q.answers[i] = answer{deviates, j, true}
	q.timer = time.AfterFunc(q.deadline.Sub(now), func() { a.expire(q) })
	a.current.Store(q)
	a.host.Unlock()
	a.host.Wake()
	return q
}

// expire ends an inquiry at its deadline by the pool's clock, which may lag behind a timer.
func (a *Arbiter) expire(q *inquiry) {
	left := q.deadline.Sub(a.host.Now().Mono)
	a.tryClose(q)
	if a.current.Load() == q {
		q.timer.Reset(left)
	}
}

// hear takes node i's answer. A final one yields only to proof.
func (a *Arbiter) hear(q *inquiry, i int, said answer) {
	a.host.Lock()
	if !q.answers[i].final || said.verdict == agrees || said.jump.proven() {
		q.answers[i] = said
	}
	a.host.Unlock()
	a.tryClose(q)
}

// tryClose ends an inquiry if its outcome is certain, or if no more answers will come in time.
func (a *Arbiter) tryClose(q *inquiry) {
	now := a.cfg.Clock.Mono()
	a.host.Lock()
	result := a.countAnswersLocked(q, now).outcome(len(a.nodes)/2+1, q.repeated)
	if result == pending || !a.current.CompareAndSwap(q, nil) {
		a.host.Unlock()
		return
	}
	q.timer.Stop()
	q.outcome = result
	a.closed.Add(1)
	if result == ours {
		by := q.ourError()
		how, missed := "stood still for", by
		if q.jump.direction == behind {
			how, missed = "went ahead by", 0
		}
		a.blameOurClockLocked(q, now, missed)
		a.host.Unlock()
		a.host.OurClockWasWrong(missed, reason.Format("our own clock %s %v, by most of the nodes' clocks", how, by.Round(time.Millisecond)))
	} else {
		fault, isNews := a.settleSuspectLocked(q, now)
		a.host.Unlock()
		if isNews {
			a.host.NodeExcluded(q.suspect, fault, result != undecided)
		}
	}
	a.host.Wake()
}

// countAnswersLocked counts the answers so far. The host must be locked.
func (a *Arbiter) countAnswersLocked(q *inquiry, now clock.Mono) tally {
	t := tally{complete: true}
	for i, said := range q.answers {
		n := a.host.NodeLocked(i)
		switch {
		case said.verdict == agrees:
			t.agree++
			t.sound++
		case said.verdict == deviates:
			t.deviate++
		case said.verdict == steady && now >= a.nodes[i].until, n.Unseen: // no lock rests on one that was never connected
			t.sound++
		}
		if !said.final && !n.Unseen && !n.Away && now < q.deadline {
			t.complete = false
		}
	}
	return t
}

// settleSuspectLocked excludes the suspect of an inquiry that has ended, and returns what to tell the operator. The host must be locked.
func (a *Arbiter) settleSuspectLocked(q *inquiry, now clock.Mono) (_ clockFault, isNews bool) {
	n := &a.nodes[q.suspect]
	if q.jump.acrossRuns { // another machine has another clock, which has expired no key
		n.until, n.fault, n.settled = 0, nil, true
		return clockFault{}, false
	}
	known := pending
	if earlier, ok := n.fault.(clockFault); ok && now < n.quietUntil {
		known = earlier.reported
	}
	fault := clockFault{q.jump, max(known, min(q.outcome, probablyTheirs))}
	n.until, n.quietUntil, n.fault = now.Add(a.cfg.Wait), now.Add(a.cfg.Wait), fault
	n.settled = true
	if q.outcome == theirs {
		a.host.RevokeLocked(q.suspect)
	}
	return fault, fault.reported > known
}
