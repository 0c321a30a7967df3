package waiting

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// A node announces an offer, a released key that it keeps for us, on a pub/sub channel of our
// process. Each subscription takes a connection, so a pool has them only while calls wait, and for
// some seconds after that.
//
// Pub/sub does not store messages. What is published while a subscription is down is lost, and the
// node takes a waiter that does not listen for dead, and drops it from the queue. So this file
// tracks whether K nodes can reach us, which is enough for a round. While they cannot, lines ask
// again after pauses.

const (
	// resubscribeAfter is the longest pause before a broken subscription is made again.
	resubscribeAfter = 100 * time.Millisecond
	// refusalLasts is for how long we do not rely on a node that has refused queues or messages.
	refusalLasts = 30 * time.Second
)

// subscriptions is their state. Lines.mu guards it.
type subscriptions struct {
	running   bool         // the poll's goroutine runs, which keeps one open to each node
	startedAt clock.Mono   // when it was started
	worksFrom []clock.Mono // by node: from when on its wake-ups reach us; clock.Never: they do not
}

// startListening starts the poll and the subscriptions, unless they run or the pool is closed. They
// end by themselves, see Lines.listen. ls.mu must be held.
func (ls *Lines) startListening() {
	if s := &ls.subscriptions; !s.running && ls.ctx.Err() == nil {
		s.running, s.startedAt = true, ls.Clock.Mono()
		ls.goroutines.Go(ls.listen)
	}
}

// subscribe keeps a subscription to the wake-ups of one node until ctx ends. The pause after a
// break is random, so that the clients of a restarted node do not all connect at once.
func (ls *Lines) subscribe(ctx context.Context, node int) {
	for again := false; ctx.Err() == nil; again = true {
		_ = ls.Nodes.Subscribe(ctx, node, ls.Keyspace.Channel(ls.name), func() {
			ls.setWorksFrom(node, 0)
			ls.tellListeners(node)
			if again {
				ls.queueAgain(node)
			}
		}, func(text string) { ls.deliver(node, protocol.ParseWakeUp(text)) })
		ls.setWorksFrom(node, clock.Never)
		select {
		case <-time.After(resubscribeAfter/2 + rand.N(resubscribeAfter/2)):
		case <-ctx.Done():
		}
	}
}

// HearsOffers returns whether the wake-ups of at least K nodes reach us.
func (ls *Lines) HearsOffers() bool {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	return ls.hearsOffers()
}

// hearsOffers is HearsOffers. ls.mu must be held.
func (ls *Lines) hearsOffers() bool {
	return slices.Sorted(slices.Values(ls.subscriptions.worksFrom))[ls.K-1] <= ls.Clock.Mono()
}

// isSubscribing returns whether the subscriptions are yet to be made: they have not been started,
// or were so recently that the nodes still wait for them. A fair call then asks the nodes to keep
// its place although nobody listens. ls.mu must be held.
func (ls *Lines) isSubscribing() bool {
	s := &ls.subscriptions
	if !s.running {
		return true
	}
	overdueAt := s.startedAt.Add(protocol.SubscribeFactor * ls.patience)
	return ls.Clock.Mono() < overdueAt && !ls.hearsOffers()
}

// Subscribed returns whether one node's wake-ups reach us.
func (ls *Lines) Subscribed(node int) bool {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	return ls.subscriptions.worksFrom[node] <= ls.Clock.Mono()
}

// Refuses notes that a node has refused queues or messages. Then it sends us no wake-ups, even if
// we could subscribe. The cause may pass, as when it is out of memory, so we rely on it again after
// a while.
func (ls *Lines) Refuses(node int) { ls.setWorksFrom(node, ls.Clock.Mono().Add(refusalLasts)) }

// setWorksFrom notes from when on a node's wake-ups reach us; 0 is for a subscription that the node
// has just confirmed.
//
// If that changes whether K nodes reach us, all lines are affected. When they do again, each asks
// at once, because offers may have been lost meanwhile. When they no longer do, each has to ask
// without a wake-up. That round is put off by up to a second: a subscription that was cut is mostly
// back before then, and thousands of lines would otherwise ask twice.
func (ls *Lines) setWorksFrom(node int, from clock.Mono) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	heard, worksFrom := ls.hearsOffers(), ls.subscriptions.worksFrom
	if from > 0 {
		// The end of a refusal does not make up for a missing subscription.
		from = max(from, worksFrom[node])
	}
	worksFrom[node] = from
	hears := ls.hearsOffers()
	if hears == heard || ls.ctx.Err() != nil {
		return
	}
	for _, l := range ls.lines {
		at := clock.Mono(0)
		if !hears {
			at = ls.Clock.Mono().Add(resubscribeAfter + rand.N(pollEvery))
		}
		l.timing.askBy(at)
		l.advance()
	}
}

// queueAgain puts our lines back into the queues of a node that may have taken us for dead while
// its subscription was broken. It leaves out the lines that have no place there, and those whose
// round under way will renew it. While fewer than K nodes reach us it does nothing, for all lines
// ask again once enough do.
func (ls *Lines) queueAgain(node int) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for _, l := range ls.lines {
		if ls.hearsOffers() && l.place != protocol.NoPlace && l.waitsForOthers() {
			ls.Nodes.PassOn(node, l.blockingKey(), protocol.Join(l.place))
		}
	}
}
