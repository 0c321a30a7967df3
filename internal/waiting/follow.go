package waiting

import (
	"slices"
	"sort"
	"time"

	"github.com/redlock/redlock/internal/clock"
)

// When a call wins, the earliest call of this process that waits for one of its keys asks at once,
// as its follower (internal/lease/follow.go). When the follower wins, it gets a follower in turn.
//
// Such a run keeps the key from the nodes' queues, and so from other processes. Therefore it has
// only calls that waited when it began, and ends after so many locks, or so long after the first.
const (
	runLocks = 32
	runTime  = 100 * time.Millisecond
)

// chooseFollower begins the round of a follower for the lock on keys that was just won, and that is
// the next of a run. ls.mu must be held.
func (ls *Lines) chooseFollower(run streak, keys []string, lock any) {
	now := ls.Clock.Mono()
	if run.locks++; run.locks == 1 {
		run.since = now
	}
	if run.locks >= runLocks || now >= run.since.Add(runTime) {
		return
	}
	var next *Call
	for _, key := range keys {
		for _, c := range [...]*Call{ls.firstInLine(key, now), ls.blocked.first(key, now)} {
			if c != nil && (next == nil || c.rank.Since < next.rank.Since) {
				next = c
			}
		}
	}
	if next != nil && next.rank.Since <= run.since && next.caller.Follow(lock, next.line.place) {
		next.asking, next.unreported, next.run = true, true, run
		next.wakeUp()
	}
}

// firstInLine returns the next call for one key alone, unless it is late or cannot ask now. ls.mu
// must be held.
func (ls *Lines) firstInLine(key string, now clock.Mono) *Call {
	l := ls.lines[lineID{ls.name, key}]
	if l == nil {
		return nil
	}
	if l.passLateCalls(now) {
		l.advance()
	}
	if c := l.calls[0]; c.awaitsTurn && !c.asking && !c.rank.isLate(now) {
		return c
	}
	return nil
}

// Unfollow notes that a follower has not got its lock. The call goes on waiting, and asks as soon
// as it may, because the holder's release may have left that to it.
func (c *Call) Unfollow() {
	c.lines.mu.Lock()
	defer c.lines.mu.Unlock()
	c.asking, c.run, c.line.timing.due = false, streak{}, 0
}

// blockedCalls has the calls for several keys that are not late, by their blocking key, and then by
// arrival. Lines.mu guards it.
type blockedCalls map[string][]*Call

// add lists a call that is not listed, unless it is late.
func (b blockedCalls) add(c *Call, now clock.Mono) {
	if key := c.line.blockingKey()[0]; !c.rank.isLate(now) {
		calls := b[key]
		b[key] = slices.Insert(calls, sort.Search(len(calls), func(i int) bool { return calls[i].rank.Since > c.rank.Since }), c)
	}
}

// remove must be called before a call leaves, or its blocking key changes.
func (b blockedCalls) remove(c *Call) {
	key := c.line.blockingKey()[0]
	calls := b[key]
	from := sort.Search(len(calls), func(i int) bool { return calls[i].rank.Since >= c.rank.Since })
	for i := from; i < len(calls) && calls[i].rank.Since == c.rank.Since; i++ {
		if calls[i] != c {
			continue
		}
		if b[key] = slices.Delete(calls, i, i+1); len(calls) == 1 {
			delete(b, key)
		}
		return
	}
}

// first returns the earliest call that a key blocks, and that can ask now. It removes the late ones
// that it meets, so that none is looked at twice.
func (b blockedCalls) first(key string, now clock.Mono) *Call {
	for i := 0; i < len(b[key]); {
		switch c := b[key][i]; {
		case c.rank.isLate(now):
			b.remove(c)
		case c.asking:
			i++
		default:
			return c
		}
	}
	return nil
}
