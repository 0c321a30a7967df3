package waiting

import (
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// A call for many busy keys may never find them all free at once: whenever its blocking key, the
// one that was in its way, is released, another one is taken. Places in all queues do not help,
// because a newcomer takes a free key without a look at its queue. But every client respects an
// offer, a free key that a node keeps for one waiter.
//
// So a call that starves raises a barrier. It asks as a fair call does, and keeps each of its keys
// offered to itself once that is free, until it has them all. Earlier waiters may take these
// offers, so two barriers cannot deadlock. Offers expire, so the barrier of a crashed process falls
// by itself.
//
// A holder may stay for an hour, or wait for a key behind the barrier. So a barrier also falls
// after a while, and the call has to starve anew for the next. All processes keep one timetable, by
// the nodes' clocks, or else several calls could block such a holder in turns:
//
//	seconds        0       2       4       6       8
//	first length   ##      ##      ##      ##      ##
//	doubled        ####            ####            ####
//
// A barrier has to outlast the holders that it waits for, so its length doubles if a holder is slow
// while the barrier is down. To double after each failure would be wrong: a holder that only waits
// for the barrier would be stalled for longer and longer.

const (
	// A call starves if it has been denied for so long, and its blocking key has changed so often.
	starvesAfter   = time.Second
	starvesChanges = 3

	firstBarrier  = 500 * time.Millisecond  // the length of a barrier, until it is doubled
	barrierPeriod = 4                       // of the timetable, in lengths of the barrier
	futilePause   = 30 * time.Second        // without barriers, see starvation.barrierFell
	keepEvery     = protocol.OfferLasts / 2 // how often a barrier renews its offers
)

// starvation decides from the denials of a call for several keys when it needs a barrier, and for
// how long.
type starvation struct {
	notBefore clock.Mono    // for the next barrier
	length    time.Duration // of the last barrier, or else of the first

	blocker     blocker    // in the way of the last round
	since       clock.Mono // when its key became the blocking one, or the last barrier fell
	lastBlocker *blocker   // in the way when the last barrier fell; nil before the first
	changes     int        // of the blocking key since then
	slowHolder  bool       // since then, a key has blocked the call for most of a barrier
}

// blocker is a blocking key and its holder, as in a Refusal.
type blocker struct {
	key       int
	heldSince time.Time // zero: the holder is unknown
}

// starves notes a refusal, and returns whether the line needs a barrier. Only a change of the
// blocking key counts: a call that one key blocks all the time just waits for its holder. Nor do
// changes count while a barrier is up, as it collects the keys one by one.
func (l *line) starves(r Refusal, now clock.Mono) bool {
	if len(l.keys) == 1 || !r.Held {
		return false
	}
	met := blocker{r.Key, r.HeldSince}
	if l.starvation == nil {
		l.starvation = &starvation{notBefore: now.Add(starvesAfter), blocker: met, since: now, length: firstBarrier}
	}
	s := l.starvation
	keyChanged := met.key != s.blocker.key
	if s.blocker = met; !keyChanged || l.barrier.isUp() {
		return false
	}
	// The first barrier is always short.
	if s.lastBlocker != nil && now.Sub(s.since) > s.length*3/4 {
		s.slowHolder = true
	}
	s.since = now
	s.changes++
	return s.changes >= starvesChanges && now >= s.notBefore
}

// nextLength returns how long the next barrier lasts: twice as long as the last one if a holder has
// been too slow for that.
func (s *starvation) nextLength() time.Duration {
	if s.slowHolder {
		s.slowHolder, s.length = false, 2*s.length
	}
	return s.length
}

// barrierFell notes that a barrier has ended without a lock, so that the call has to starve anew.
//
// Usually the call now waits for the holder that has outlasted the barrier, and sees no change of
// key until that one has gone. But a node that lacks the holder's key names other keys, which looks
// like starvation. So if the same holder has outlasted two barriers, they are futile: the call
// raises none for a while, and then begins with a short one.
func (s *starvation) barrierFell(now clock.Mono) {
	stays := s.blocker
	if s.lastBlocker != nil && *s.lastBlocker == stays && !stays.heldSince.IsZero() {
		s.slowHolder, s.length, s.notBefore = false, firstBarrier, now.Add(futilePause)
	}
	s.lastBlocker, s.since, s.changes = &stays, now, 0
}

// barrier is one that is planned, or up.
type barrier struct {
	from, until clock.Mono // its time in the timetable
	up          bool
	timer       *time.Timer // calls tendBarrier
}

// isUp returns whether a line's barrier, which may be nil, keeps its keys now.
func (b *barrier) isUp() bool { return b != nil && b.up }

// adjustBarrier plans, raises or lowers the barrier after a round has failed. That includes what
// tendBarrier had to leave undone during the round. A call that gets too few answers cannot use the
// keys, so it gives up its barrier.
func (l *line) adjustBarrier(r Refusal, now clock.Mono) {
	switch starves, b := l.starves(r, now), l.barrier; {
	case b == nil && starves:
		l.planBarrier(now)
	case b == nil:
	case !r.Held || now >= b.until:
		l.lowerBarrier(now)
	case !b.up && now >= b.from:
		l.tendBarrier(now)
	}
}

// planBarrier plans a barrier for the next time of the timetable: when the nodes' time is a
// multiple of its period.
func (l *line) planBarrier(now clock.Mono) {
	ls := l.lines
	micros, _ := ls.Nodes.Micros(now)
	length := l.starvation.nextLength()
	period := barrierPeriod * length
	from := now.Add(period - time.Duration(micros%period.Microseconds())*time.Microsecond)
	b := &barrier{from: from, until: from.Add(length)}
	l.barrier, b.timer = b, time.AfterFunc(from.Sub(now), func() {
		ls.mu.Lock()
		defer ls.mu.Unlock()
		// The call may have left, or the barrier may have fallen, since the timer fired.
		if len(l.calls) > 0 && l.barrier == b {
			l.tendBarrier(ls.Clock.Mono())
			l.advance()
		}
	})
}

// tendBarrier raises a barrier whose time has come, renews its offers, or lowers it at its end.
// During a round it only renews the offers, which may not last as long as the round. The round
// itself changes the queues, so the rest is left to adjustBarrier.
func (l *line) tendBarrier(now clock.Mono) {
	b := l.barrier
	switch {
	case l.calls[0].asking:
	case now >= b.until:
		l.lowerBarrier(now)
	case !b.up:
		b.up, l.timing.due = true, 0 // a round puts the call into all queues
	default: // a key that has expired, or that another library has released, wakes nobody
		l.rejoin()
	}
	if b.up && now < b.until {
		l.lines.tellAll(l.keys, protocol.Keep(l.place))
		b.timer.Reset(min(keepEvery, b.until.Sub(now)))
	}
}

// lowerBarrier ends or cancels the barrier. The keys that it has kept go to their next waiters.
func (l *line) lowerBarrier(now clock.Mono) {
	b := l.barrier
	b.timer.Stop()
	if l.barrier = nil; !b.up {
		return
	}
	l.starvation.barrierFell(now)
	l.leaveOtherQueues()
	if !l.timing.isBackingOff(now) {
		// The barrier may have kept the blocking key too, which sends no wake-up.
		l.rejoin()
	}
}
