package node

import (
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// A request without an answer may be applied later: its bytes wait in the socket buffer of a frozen
// server, even after the connection was closed. So each acquire and renewal carries a latest
// second, one to two seconds past its timeout, after which the script refuses it. Until then, a
// release that the server confirms may have run too early:
//
//	the server's clock ----------------------------------------- latest second ------------------>
//	    acquire times out:   released, and put     the acquire        |        released again:
//	    token in doubt       on the undo list      is applied         |        gone for certain
//
// A token leaves the undo list once a release has run after that second, or when its keys have
// expired one TTL later. Releases that fail or are refused go on the list, too.
//
// A token on the list is nobody's, but its keys refuse acquires as those of a holder do. So a
// release that the server has missed is due as soon as it answers again, ahead of new requests. If
// an acquire meets such a token all the same, see sender.askAgain.

const (
	// maxUndoList bounds the undo list of a node: some 20 MB with names of usual length, after
	// minutes of failed rounds.
	maxUndoList = 65536
	// undoBatch is how many releases of the undo list go into one pipeline, so that they never hold
	// up votes for long.
	undoBatch = 64
	// undoRetry is the pause before a release that a server refused, or did not answer, is tried
	// again.
	undoRetry = 200 * time.Millisecond
	// undoRepeat is the longest pause between the releases of a token in doubt. A clock reading
	// over a slow link puts its latest second far ahead.
	undoRepeat = time.Second
	// maxLateness is how long after its timeout a request's latest second ends at most.
	maxLateness = 3 * time.Second
)

// undoer decides which releases are repeated, and when. It does no I/O and reads no clock; its
// mailbox guards it.
type undoer struct {
	list        undoList
	server      clockReading // the newest
	pausedUntil clock.Mono   // the server refused a release of the last try; 0 if it did not
	writesUntil clock.Mono   // see abandon

	done, dropped uint64 // entries that were settled, and that did not fit
}

// request returns the entry's release. It counts as resent, so that it has a script call of its
// own.
func (u *undo) request() *Request {
	return &Request{Question: &protocol.Question{Op: protocol.Release, Keys: u.keys, Token: u.token, Next: u.next}, Handler: unawaited{}, resends: 1}
}

// unawaited is the Handler of a request for which no caller waits.
type unawaited struct{}

func (unawaited) Sending(clock.Instant) bool { return true }
func (unawaited) Answered(protocol.Answer)   {}

// undoTry is what became of one release of the undo list.
type undoTry struct {
	*undo
	released, refused bool // neither, if there was no answer
}

// noteClock takes a reading of the server's clock, which ends the doubt about earlier seconds.
func (u *undoer) noteClock(r clockReading) {
	u.server = r
	u.list.settle(r.second())
}

// isFinal returns whether the server has run a release, and no request can store its token
// afterwards.
func (u *undoer) isFinal(token string, answer protocol.Kind) bool {
	latest, inDoubt := u.list.inDoubt[token]
	return answer == protocol.Granted && (!inDoubt || u.server.second() > latest) && !u.list.heirs[token]
}

// doubt takes a request that may still be applied. Its release may be on the list already.
func (u *undoer) doubt(r *Request) {
	u.list.doubt(r.Token, r.latest)
	if entry := u.list.tokens[r.Token]; entry != nil {
		entry.latest = max(entry.latest, r.latest)
	}
}

// abandon takes a request that has failed, but is still in flight. No entry may expire before the
// keys that it can create: the connection may yet end, and put its token in doubt.
func (u *undoer) abandon(r *Request, now clock.Mono) {
	u.writesUntil = max(u.writesUntil, now.Add(r.Timeout+maxLateness))
	if entry := u.list.tokens[r.Token]; entry != nil {
		entry.expiry = max(entry.expiry, r.keysEnd(u.writesUntil))
	}
}

// add puts a release on the list. It is tried within retryIn, even if its token is still in doubt:
// that most often frees the keys for good.
func (u *undoer) add(r *Request, now clock.Mono, retryIn time.Duration) {
	latest, lastWrite := u.list.inDoubt[r.Token], now
	if latest > 0 {
		lastWrite = now.Add(min(u.server.untilPast(latest, now), clock.Forever))
	}
	u.dropped += uint64(u.list.add(&undo{
		keys: r.Keys, token: r.Token, next: r.Next.Deferred(), latest: latest,
		due:    min(lastWrite, now.Add(retryIn)),
		expiry: r.keysEnd(max(lastWrite, u.writesUntil)),
	}))
}

// extend keeps a forward jump of our clock from expiring entries, even those that are yet to be
// added.
func (u *undoer) extend(jump time.Duration) {
	u.list.extend(jump)
	u.server.asked, u.writesUntil = u.server.asked.Add(jump), u.writesUntil.Add(jump)
}

// adopt empties another list into this one. Its entries are due now.
func (u *undoer) adopt(from *undoList, now clock.Mono) {
	u.list.addDoubts(from)
	for _, entry := range from.entries {
		entry.due = now
		u.dropped += uint64(u.list.add(entry))
	}
	*from = undoList{}
}

// due returns when the next release is to be sent.
func (u *undoer) due() clock.Mono {
	if due, ok := u.list.next(); ok {
		return max(due, u.pausedUntil)
	}
	return clock.Never
}

// take returns the entries to release now. Each must be passed to settle.
func (u *undoer) take(now clock.Mono, closing bool) []*undo {
	limit := undoBatch
	switch {
	case now < u.pausedUntil:
		limit = 0
	case u.pausedUntil > 0:
		limit = 1 // enough to find out whether the server still refuses them
	case closing:
		limit = MaxBatch
	}
	return u.list.take(now, limit)
}

// settle removes the entries whose release ran after their latest second, and plans the next try
// for the others. second is the server's time before those releases; 0 if unknown.
func (u *undoer) settle(tries []undoTry, second int64, asked clock.Mono) {
	u.pausedUntil = 0
	for _, try := range tries {
		if try.refused {
			u.pausedUntil = asked.Add(undoRetry)
		}
		switch {
		case u.list.heirs[try.token]:
			u.list.retry(try.undo, asked.Add(undoRetry))
		case try.released && second > try.latest:
			u.list.remove(try.undo)
			u.done++
		case try.released && second > 0:
			u.list.retry(try.undo, asked.Add(min(max(u.server.untilPast(try.latest, asked), time.Millisecond), undoRepeat)))
		default: // never at once, or a server that fails on it would be asked without end
			u.list.retry(try.undo, asked.Add(undoRetry))
		}
	}
}
