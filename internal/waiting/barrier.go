package waiting

import (
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// A call for many keys may never find them all free at once. Places in all queues do not help, for a newcomer takes a free key without a look
// at its queue. But every client respects an offer. So a call that starves raises a barrier: it asks as a fair call does, and keeps each of
// its keys offered to itself once that is free. Earlier waiters may take these offers, so barriers cannot deadlock. They expire if it crashes.
//
// A holder may stay for an hour, or wait for a key behind the barrier. So a barrier falls after a while, and the call has to starve anew for the
// next. All processes keep one timetable, by the nodes' clocks, or else several calls could block such a holder in turns:
//
//	seconds        0       2       4       6       8
//	first length   ##      ##      ##      ##      ##
//	doubled        ####            ####            ####
//
// The length doubles if a holder is slow while the barrier is down. To double after each failure would stall a holder that only waits for
// the barrier for longer and longer.

const (
	starvesAfter = time.Second // A call starves if it has been denied for so long,
	starvesMoves = 3           // and the key in its way has changed so often.

	firstBarrier  = 500 * time.Millisecond
	barrierPeriod = 4                // in lengths of the barrier
	futileRest    = 30 * time.Second // see restart
	keepEvery     = protocol.OfferLasts / 2
)

// starvation decides from the denials of a call for several keys when it needs a barrier, and for how long.
type starvation struct {
	earliest clock.Mono // for a barrier
	inTheWay blocker
	since    clock.Mono // when that began, or the last barrier fell
	stayed   *blocker   // in the way when the last barrier fell; nil before the first
	moves    int        // since then
	slow     bool       // a holder has taken most of a barrier's length
	length   time.Duration
}

// blocker is a key and its holder, as in a Refusal.
type blocker struct {
	key   int
	since time.Time
}

// starves notes a refusal, and returns whether the line needs a barrier. ls.mu must be held.
func (l *line) starves(r Refusal, now clock.Mono) bool {
	if len(l.keys) == 1 || !r.Held {
		return false
	}
	met := blocker{r.Key, r.HeldSince}
	if l.starvation == nil {
		l.starvation = &starvation{earliest: now.Add(starvesAfter), inTheWay: met, since: now, length: firstBarrier}
	}
	s := l.starvation
	moved := met.key != s.inTheWay.key
	if s.inTheWay = met; !moved || l.barrier.isUp() {
		return false
	}
	s.slow = s.slow || s.stayed != nil && now.Sub(s.since) > s.length*3/4
	s.since = now
	s.moves++
	return s.moves >= starvesMoves && now >= s.earliest
}

// nextLength returns how long the next barrier lasts.
func (s *starvation) nextLength() time.Duration {
	if s.slow {
		s.slow, s.length = false, 2*s.length
	}
	return s.length
}

// restart notes that a barrier has fallen. The same holder can outlast two if a node lacks its key, and so names others. Barriers are futile
// until it has gone.
func (s *starvation) restart(now clock.Mono) {
	stays := s.inTheWay
	if s.stayed != nil && *s.stayed == stays && !stays.since.IsZero() {
		s.slow, s.length, s.earliest = false, firstBarrier, now.Add(futileRest)
	}
	s.stayed, s.since, s.moves = &stays, now, 0
}

// barrier is one that is planned, or up.
type barrier struct {
	from, until clock.Mono
	up          bool
	timer       *time.Timer // calls tendBarrier
}

func (b *barrier) isUp() bool { return b != nil && b.up }

// adjustBarrier plans, raises or lowers the barrier after a round has failed. ls.mu must be held.
func (l *line) adjustBarrier(ls *Lines, r Refusal, now clock.Mono) {
	switch starves, b := l.starves(r, now), l.barrier; {
	case b == nil && starves:
		l.planBarrier(ls, now)
	case b == nil:
	case !r.Held || now >= b.until:
		l.lowerBarrier(ls, now)
	case !b.up && now >= b.from:
		l.tendBarrier(ls, now)
	}
}

// planBarrier takes the next time of the timetable. ls.mu must be held.
func (l *line) planBarrier(ls *Lines, now clock.Mono) {
	micros, _ := ls.Nodes.Micros(now)
	length := l.starvation.nextLength()
	period := barrierPeriod * length
	from := now.Add(period - time.Duration(micros%period.Microseconds())*time.Microsecond)
	b := &barrier{from: from, until: from.Add(length)}
	l.barrier, b.timer = b, time.AfterFunc(from.Sub(now), func() {
		ls.mu.Lock()
		defer ls.mu.Unlock()
		if len(l.calls) > 0 && l.barrier == b {
			l.tendBarrier(ls, ls.Clock.Mono())
			l.next(ls)
		}
	})
}

// tendBarrier raises the barrier, renews its offers or lowers it. During a round, which may take longer than an offer lasts, it only renews
// them: the round changes the queues, so the rest is left to adjustBarrier. ls.mu must be held.
func (l *line) tendBarrier(ls *Lines, now clock.Mono) {
	b, asking := l.barrier, l.calls[0].asking
	switch {
	case asking:
	case now >= b.until:
		l.lowerBarrier(ls, now)
	case !b.up:
		b.up, l.due = true, 0 // a round puts it into all queues
	default: // a key that has expired, or that another library has released, wakes nobody
		ls.tellAll(l.obstacle(), protocol.Join(l.known))
	}
	if b.up && now < b.until {
		ls.tellAll(l.keys, protocol.Keep(l.known))
		b.timer.Reset(min(keepEvery, b.until.Sub(now)))
	}
}

// lowerBarrier ends the barrier, and passes its offers on. ls.mu must be held.
func (l *line) lowerBarrier(ls *Lines, now clock.Mono) {
	b := l.barrier
	b.timer.Stop()
	if l.barrier = nil; !b.up {
		return
	}
	l.starvation.restart(now)
	l.leaveOtherQueues(ls)
	if now >= l.rest { // the key in the way may have been kept without a wake-up
		ls.tellAll(l.obstacle(), protocol.Join(l.known))
	}
}
