package waiting

import "github.com/redlock/redlock/internal/protocol"

// When a lock of this process ends and the next call of its line waits for the same key, no wake-up
// is needed. That call's acquire follows the release on each node's connection, so the lock changes
// hands in one round trip. The release carries the line's place, and the node leaves the key to
// that acquire unless another process has an earlier place.
//
// A busy process must not keep the key for ever in this way. So its place lasts only for a streak
// of some locks, and it then gets a new one at the back of the queues (place.go).

// LockEnded must be called when a lock of this process ends. It calls release once, with the action
// on the queues that the lock's releases have to carry. That is leave if no other call waits for
// the key.
func (ls *Lines) LockEnded(keys []string, reads bool, leave protocol.Action, release func(protocol.Action)) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if reads {
		// Our other readers do not wait for this lock, but for a process that writes. They have the
		// same name, which has to stay queued.
		if ls.lines[lineID{ls.name.Reading(), keys[0]}] != nil {
			leave = protocol.Action{}
		}
		release(leave)
		return
	}
	l := ls.lines[lineID{ls.name, keys[0]}]
	// A lock on several keys had a name of its own, so our other calls get offers as strangers do.
	if l == nil || len(keys) > 1 {
		release(leave)
		return
	}
	l.passToNextCall(release)
}

// LockMayExpire must be called when a write lock of this process turns out to end by the expiry of
// its keys, although its call had no Want.Expires.
func (ls *Lines) LockMayExpire(keys []string) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if l := ls.lines[lineID{ls.name, keys[0]}]; l != nil && l.heldHere && !l.queued && l.calls[0].fair {
		l.queueNextCall()
	}
}

// queueNextCall tells the nodes the place of the fair call that waits for a lock of this process.
// Usually the release does that. But if the keys expire first, the nodes would serve a later call
// of another process.
func (l *line) queueNextCall() {
	l.givePlace(l.calls[0], l.lines.Clock.Mono())
	l.place, l.queued = l.calls[0].place, true
	l.lines.tellAll(l.keys, protocol.Join(l.place))
}

// passToNextCall releases a lock of this process for whose key the line waits.
func (l *line) passToNextCall(release func(protocol.Action)) {
	l.heldHere = false
	now := l.lines.Clock.Mono()
	l.passLateCalls(now)
	c := l.calls[0]
	if c.asking { // its own round, or its leaving, takes care of the place
		release(protocol.Action{})
		return
	}
	l.givePlace(c, now)
	hearsOffers := l.lines.hearsOffers()
	if !l.letsOthersGoFirst(c, hearsOffers) && !l.timing.isBackingOff(now) {
		release(protocol.Retake(c.place))
		l.start(now)
		return
	}

	// The release queues the call, which then waits for offers. It asks after a while in any case:
	// the releases may be lost, and its place with them. Without wake-ups, that is as soon as
	// another process has had its chance.
	l.place, l.queued = c.place, true
	l.offers.from, l.offers.areNews = l.offers.from[:0], true
	l.timing.due = now.Add(pollEvery)
	if !hearsOffers {
		l.timing.due = now.Add(streakTime)
	}
	release(protocol.Join(c.place))
	l.advance()
}

// letsOthersGoFirst returns whether the next call should only join the queues, and not ask. That
// takes a new place, and a reason to think that others are ahead of it:
//
//   - Our last offer has followed the release of another process, which is likely to wait again. An
//     acquire would only be denied.
//   - We get no wake-ups. Then other processes probably get none either, and ask after pauses. They
//     find the key only if it stays free for a moment.
//
// A fair call whose subscriptions are still being made has to ask. Only an acquire tells the nodes
// to keep its place until then.
func (l *line) letsOthersGoFirst(c *Call, hearsOffers bool) bool {
	return (l.offers.followRival || !hearsOffers) && c.place != l.place && l.standing(c) != protocol.FairSubscribing
}
