package waiting

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// Wake-ups are not enough. A holder that dies releases nothing, and its keys expire without a
// message. Messages get lost, and nodes that restart forget their queues. So about once a second
// the poll asks all nodes how long the keys will last that our lines wait for, and makes a round
// due for the time at which a key is free on K of them (line.go).
//
// It only reads, and one request covers many keys. If each line tried to acquire instead, 10 000 of
// them would take a fifth of a core.

const (
	// pollEvery is the time between polls, less a random part of up to pollJitter, so that
	// processes do not poll at the same time.
	pollEvery  = protocol.PollEvery
	pollJitter = pollEvery / 5
	pollKeys   = 256       // the most keys in one request
	pollBytes  = 256 << 10 // and roughly the most bytes of them

	// idlePolls is for how many polls the subscriptions outlive the last waiting call, so that a
	// busy lock does not keep reconnecting them.
	idlePolls = 5
	// expiryJitter keeps processes that wait for the same dead holder from asking at the same
	// moment, which would split the vote.
	expiryJitter = 5 * time.Millisecond

	// askAgain is how long a line may wait without a round. Then it asks in any case, as the nodes
	// may have forgotten their queues.
	askAgain = time.Minute
	// readAgain is the same for readers. They may be behind a process that has died while it waited
	// to write, which only a round finds out.
	readAgain = 5 * time.Second
	// maxRefreshes limits how many lines ask for these two reasons after one poll.
	maxRefreshes = 100
)

// listen is the goroutine that runs the subscriptions and the poll. It ends when the pool closes,
// or no call has waited for idlePolls.
func (ls *Lines) listen() {
	ctx, cancel := context.WithCancel(ls.ctx)
	var subscriptions sync.WaitGroup
	for i := range ls.N {
		subscriptions.Go(func() { ls.subscribe(ctx, i) })
	}
	for idle := 0; idle < idlePolls && ctx.Err() == nil; {
		select {
		case <-time.After(pollEvery - rand.N(pollJitter)):
		case <-ctx.Done():
		}
		lines, keys, anyWaits := ls.preparePoll()
		if idle++; anyWaits {
			idle = 0
		}
		ls.pollAll(lines, keys)
	}
	cancel()
	subscriptions.Wait()

	ls.mu.Lock()
	defer ls.mu.Unlock()
	ls.subscriptions.running = false
	if len(ls.lines)+len(ls.listeners) > 0 {
		// A call has come just now, and has found this goroutine still running.
		ls.startListening()
	}
}

// preparePoll returns the lines that wait for another process, and the key that each waits for. On
// the way it refreshes the places of those that have not asked for long. anyWaits says whether the
// subscriptions are still needed. They are for a call that waits for a lock of this process, too,
// but not for one that is alone in its first round.
func (ls *Lines) preparePoll() (lines []*line, keys []string, anyWaits bool) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	refreshes, now := 0, ls.Clock.Mono()
	for _, l := range ls.lines {
		anyWaits = anyWaits || l.heldHere || l.queued || len(l.calls) > 1 || !l.calls[0].asking
		if !l.waitsForOthers() {
			continue
		}
		lines, keys = append(lines, l), append(keys, l.keys[l.last.key])
		if l.needsRefresh(now) && refreshes < maxRefreshes {
			refreshes++
			l.refresh(now)
		}
		l.advance() // that also corrects its place if the nodes' clocks have moved
	}
	return lines, keys, anyWaits || len(ls.listeners) > 0
}

// waitsForOthers returns whether the line is between two rounds, and the lock is not with one of
// its own calls.
func (l *line) waitsForOthers() bool { return !l.heldHere && !l.calls[0].asking }

// needsRefresh returns whether the line has relied on its place for long enough, see askAgain and
// readAgain. Readers that know that they are behind a waiter ask at each poll.
func (l *line) needsRefresh(now clock.Mono) bool {
	waited := now.Sub(l.timing.askedAt)
	return waited > askAgain || l.reads && (l.last.behindWaiter || waited > readAgain)
}

// refresh puts a line back into queues that may have lost it. A round does that. But the round of a
// fair call for several keys that has yielded could begin a longer reservation (reserve.go), so
// that one only joins the queue of its blocking key.
func (l *line) refresh(now clock.Mono) {
	if !l.reservation.yielded || l.timing.isBackingOff(now) {
		l.timing.due = 0
		return
	}
	l.timing.askedAt = now
	l.rejoin()
}

// poll is one request to each node about the blocking keys of some lines.
type poll struct {
	ls         *Lines // read-only, like the others of this group
	lines      []*line
	began      clock.Mono
	enoughVote bool // K nodes had their vote then

	// answers has, for each node that has answered, how long the key of each line lasts. It is
	// guarded by ls.mu.
	answers [][]time.Duration
}

// pollAll asks the nodes about the key of each line. It cuts the list into requests that are too
// small to keep a server busy.
func (ls *Lines) pollAll(lines []*line, keys []string) {
	for len(lines) > 0 {
		n := 0
		for size := 0; n < min(len(keys), pollKeys) && size < pollBytes; n++ {
			size += len(keys[n])
		}
		p := &poll{ls: ls, lines: lines[:n], began: ls.Clock.Mono(), enoughVote: ls.Nodes.EnoughVote()}
		// To ask only K nodes would not do: a minority may keep a released key until it expires.
		for node := range ls.N {
			ls.Nodes.Poll(node, keys[:n], func(a protocol.Answer) { p.answered(node, a) })
		}
		lines, keys = lines[n:], keys[n:]
	}
}

// answered takes one node's answer. From the Kth on, we know by when each key will be free on K
// nodes. A further answer can only make that earlier.
func (p *poll) answered(node int, a protocol.Answer) {
	ls := p.ls
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for i, offer := range a.Offers {
		a.TTLs[i] = pollEvery // it will be taken, or else the next poll finds the key free
		if l := p.lines[i]; l.timing.askedAt < p.began && l.isPassedBy(offer) {
			ls.Nodes.PassOn(node, l.blockingKey(), protocol.Join(l.place))
		}
	}
	p.answers = append(p.answers, a.TTLs)
	if len(p.answers) < ls.K {
		return
	}
	now, byNode := ls.Clock.Mono(), make([]time.Duration, len(p.answers))
	for i, l := range p.lines {
		if l.timing.askedAt >= p.began { // a line that has asked since knows more
			continue
		}
		if p.enoughVote {
			l.endLongBackOff(now)
		}
		for node, answer := range p.answers {
			byNode[node] = answer[i]
		}
		slices.Sort(byNode)
		l.keyIsFreeIn(byNode[ls.K-1], now)
	}
}

// isPassedBy returns whether an offer shows that its node has lost the line's place, as in a flush
// or an eviction. A busy key is never free, so nothing else would show that before askAgain.
func (l *line) isPassedBy(offer protocol.Place) bool {
	waits := len(l.calls) > 0 && l.queued && l.waitsForOthers()
	return waits && l.place < offer && !l.timing.isBackingOff(l.lines.Clock.Mono())
}

// keyIsFreeIn takes the result of a poll, and plans a round if the blocking key is free, or will be
// before the next poll.
func (l *line) keyIsFreeIn(left time.Duration, now clock.Mono) {
	if l.last.keyExpires = now.Add(left); left >= pollEvery {
		return
	}
	if at := l.last.keyExpires.Add(rand.N(expiryJitter)); left > 0 {
		l.expectExpiry(at)
	} else {
		l.timing.askBy(at)
	}
	l.advance()
}

// endLongBackOff has a line ask that backs off for lack of a quorum, now that K nodes have answered
// a poll. Otherwise it could sleep on for long after an outage is over. It asks even if the key is
// held, because it has left the queues.
//
// Nodes may answer polls and still refuse acquires, as they do when they are out of memory. So the
// time after which a poll may do this again doubles, until a round gets a quorum of answers.
func (l *line) endLongBackOff(now clock.Mono) {
	t := &l.timing
	if t.notBefore > now.Add(pollEvery) && now.Sub(t.askedAt) >= t.recallAfter {
		t.notBefore, t.due, t.recallAfter = 0, now.Add(rand.N(expiryJitter)), min(max(pollEvery, 2*t.recallAfter), askAgain)
		l.advance()
	}
}
