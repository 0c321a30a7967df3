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

// What makes a round due when no wake-up comes: subscriptions break, messages get lost, holders die, and nodes forget their queues.

const (
	pollEvery  = time.Second // less a random part, so that processes do not poll at the same time
	pollJitter = pollEvery / 5
	pollKeys   = 256       // limits the keys in one request,
	pollBytes  = 256 << 10 // and roughly their bytes

	// askAgain is how long a call may wait without a round. Then it asks in any case, as nodes may have forgotten their queues.
	askAgain = time.Minute
	// readAgain is the same for calls that read. They may wait for a process that has died while it waited to write. Those that
	// know that they are behind a waiter ask at each poll.
	readAgain = 5 * time.Second
	// askMost limits how many calls do that after one poll.
	askMost = 100
	// keepOpen is how many polls the subscriptions outlive the last waiting call.
	keepOpen = 5
	// endJitter keeps processes that wait for the same dead holder from asking at the same moment.
	endJitter = 5 * time.Millisecond
	// reconnect is the longest pause before a broken subscription is made again.
	reconnect = 100 * time.Millisecond
	// refusal is how long we do not rely on a node that refused queues or messages.
	refusal = 30 * time.Second
)

// listen starts the poll and the subscriptions, unless they run. They end some seconds after the last call. ls.mu must be held.
func (ls *Lines) listen() {
	if !ls.listening && ls.ctx.Err() == nil {
		ls.listening, ls.listenedAt = true, ls.Clock.Mono()
		ls.ended.Go(ls.poll)
	}
}

// isSubscribed says whether the messages of at least K nodes reach us. ls.mu must be held.
func (ls *Lines) isSubscribed() bool {
	return slices.Sorted(slices.Values(ls.subscribed))[ls.K-1] <= ls.Clock.Mono()
}

// isSubscribing says whether the subscriptions are yet to be made, and not overdue. ls.mu must be held.
func (ls *Lines) isSubscribing() bool {
	return !ls.listening || ls.Clock.Mono() < ls.listenedAt.Add(protocol.SubscribeFactor*ls.patience) && !ls.isSubscribed()
}

// Subscribed says whether a node's messages reach us.
func (ls *Lines) Subscribed(node int) bool {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	return ls.subscribed[node] <= ls.Clock.Mono()
}

// Refuses notes that a node refused queues or messages. Then it sends us no offers, even if we could subscribe. It may just be out of
// memory.
func (ls *Lines) Refuses(node int) { ls.setSubscribed(node, ls.Clock.Mono().Add(refusal)) }

// queueAgain puts us back into the queues of a node that may have taken us for dead while its subscription was broken. If too few nodes were
// left, all calls ask again anyway.
func (ls *Lines) queueAgain(node int) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for _, l := range ls.lines {
		if ls.isSubscribed() && l.known != protocol.NoPlace && !l.busy && !l.calls[0].asking {
			ls.Nodes.PassOn(node, l.obstacle(), protocol.Join(l.known))
		}
	}
}

// setSubscribed notes from when on a node's messages reach us. When K nodes' do again, every line asks once: offers may have been lost
// meanwhile. When they no longer do, calls have to ask after pauses. But a subscription that was cut is mostly back before that, and
// thousands of calls would ask twice.
func (ls *Lines) setSubscribed(node int, from clock.Mono) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	before := ls.isSubscribed()
	if from > 0 {
		from = max(from, ls.subscribed[node]) // a refusal does not make it subscribed
	}
	ls.subscribed[node] = from
	if now := ls.isSubscribed(); now != before && ls.ctx.Err() == nil {
		for _, l := range ls.lines {
			at := clock.Mono(0)
			if !now {
				at = ls.Clock.Mono().Add(reconnect + rand.N(pollEvery))
			}
			l.due = min(l.due, at)
			l.next(ls)
		}
	}
}

// poll runs the subscriptions. About once a second it asks the nodes how long the keys will last that calls wait for.
func (ls *Lines) poll() {
	ctx, cancel := context.WithCancel(ls.ctx)
	var subscriptions sync.WaitGroup
	for i := range ls.N {
		subscriptions.Go(func() { ls.subscribe(ctx, i) })
	}
	for idle := 0; idle < keepOpen && ctx.Err() == nil; {
		select {
		case <-time.After(pollEvery - rand.N(pollJitter)):
		case <-ctx.Done():
		}
		lines, keys, wanted := ls.toPoll()
		if idle++; wanted {
			idle = 0
		}
		for len(lines) > 0 {
			n := 0
			for size := 0; n < min(len(keys), pollKeys) && size < pollBytes; n++ {
				size += len(keys[n])
			}
			ls.inspect(lines[:n], keys[:n])
			lines, keys = lines[n:], keys[n:]
		}
	}
	cancel()
	subscriptions.Wait()
	ls.mu.Lock()
	defer ls.mu.Unlock()
	ls.listening = false
	if len(ls.lines)+len(ls.listeners) > 0 { // a call has come just now
		ls.listen()
	}
}

// toPoll returns the lines whose first call waits for another process, and the key that each waits for. Those that have not asked for a
// minute ask again, a limited number at a time. wanted says whether any call waits, even if only for a lock of this process.
func (ls *Lines) toPoll() (lines []*line, keys []string, wanted bool) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	again, now := 0, ls.Clock.Mono()
	for _, l := range ls.lines {
		wanted = wanted || l.busy || l.queued || len(l.calls) > 1 || !l.calls[0].asking
		if l.busy || l.calls[0].asking {
			continue
		}
		lines, keys = append(lines, l), append(keys, l.keys[l.denied])
		if (now.Sub(l.asked) > askAgain || l.reads && (l.behind || now.Sub(l.asked) > readAgain)) && again < askMost {
			again++
			l.refresh(ls, now)
		}
		l.next(ls) // also corrects its place
	}
	return lines, keys, wanted || len(ls.listeners) > 0
}

// refresh puts a line back into queues that may have lost it. ls.mu must be held.
func (l *line) refresh(ls *Lines, now clock.Mono) {
	if !l.yielded || now < l.rest {
		l.due = 0
		return
	}
	l.asked = now // without a round, which could begin a longer reservation
	ls.tellAll(l.obstacle(), protocol.Join(l.known))
}

// inspection is one poll of some keys.
type inspection struct {
	ls      *Lines
	lines   []*line
	begun   clock.Mono
	votes   bool              // K nodes had their vote then
	answers [][]time.Duration // how long each key lasts, for each node that has answered; guarded by ls.mu
}

func (ls *Lines) inspect(lines []*line, keys []string) {
	in := &inspection{ls: ls, lines: lines, begun: ls.Clock.Mono(), votes: ls.Nodes.EnoughVote()}
	for node := range ls.N { // K would not do: a minority may keep a released key for as long as its lease
		ls.Nodes.Poll(node, keys, in.answered)
	}
}

// answered takes one node's answer. From the Kth on, we know when the keys will be free on K nodes.
func (in *inspection) answered(left []time.Duration) {
	ls := in.ls
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if in.answers = append(in.answers, left); len(in.answers) < ls.K {
		return
	}
	now, byNode := ls.Clock.Mono(), make([]time.Duration, len(in.answers))
	for i, l := range in.lines {
		if l.asked >= in.begun { // a line that has asked since knows more
			continue
		}
		if in.votes {
			l.endLongPause(ls, now)
		}
		for node, answer := range in.answers {
			byNode[node] = answer[i]
		}
		slices.Sort(byNode)
		free := byNode[ls.K-1]
		if l.ends = now.Add(free); free >= pollEvery {
			continue
		}
		if at := l.ends.Add(rand.N(endJitter)); free > 0 {
			l.expectFree(at)
		} else {
			l.due = min(l.due, at)
		}
		l.next(ls)
	}
}

// endLongPause has a line ask that pauses for lack of a quorum, now that K nodes have answered a poll. It asks even if the key is held, for
// it has left the queues. Nodes may answer polls and still refuse acquires, as full ones do, so this backs off, too. ls.mu must be held.
func (l *line) endLongPause(ls *Lines, now clock.Mono) {
	if l.rest > now.Add(pollEvery) && now.Sub(l.asked) >= l.recall {
		l.rest, l.due, l.recall = 0, now.Add(rand.N(endJitter)), min(max(pollEvery, 2*l.recall), askAgain)
		l.next(ls)
	}
}
