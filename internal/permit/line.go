package permit

import (
	"maps"
	"math/rand/v2"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/waiting"
)

const (
	// scanEvery is the time between scans, which find what no offer announces: expired keys, and
	// offers that another process has left unused.
	scanEvery   = time.Second
	scanUnheard = 100 * time.Millisecond // the same while too few nodes can send us offers
	scanSoonest = 25 * time.Millisecond  // after the last scan, however soon a key expires
	joinAgain   = time.Minute            // nodes may forget their queues
)

// line is the calls of a process that wait for any permit of a semaphore. It has one name, under
// which it stands in the queues of all permits.
//
// Nobody starves: a place in a queue has the arrival time of a call, plus at most widestSpread, and
// is good for one lock. So only calls that came before that time, or the places that these have
// left behind, can pass a call that is not late (waiting.Rank). Nobody waits for what is free: an
// offer for which no call is left is passed on at once.
//
// The semaphore's mu guards it, and must be held for its unexported methods.
type line struct {
	sem     *Semaphore
	ls      *waiting.Lines
	name    protocol.Waiter
	calls   []*Call // by rank
	queues  []queue // by permit
	ramp    ramp
	last    any  // see Call.Last
	failed  bool // see Call.FollowsFailure
	settled bool // see Call.IsSettled

	restUntil clock.Mono // no round begins before
	scanAt    clock.Mono // when to scan next
	scanAfter clock.Mono // but not before
	joinAt    clock.Mono // the first scan with a quorum after this time repeats all places
	timer     *time.Timer
}

func newLine(s *Semaphore) *line {
	l := &line{sem: s, ls: s.pool.lines, queues: make([]queue, s.permits)}
	for i := range l.queues {
		l.queues[i] = queue{permit: i, due: clock.Never}
	}
	l.name, l.joinAt, l.scanAt = l.ls.Listen(l), l.ls.Clock.Mono().Add(joinAgain), clock.Never
	l.planScan()
	l.ramp.step(false)
	l.timer = time.AfterFunc(clock.Forever, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		l.advance()
	})
	return l
}

// Offered implements waiting.Listener.
func (l *line) Offered(node int, m protocol.WakeUp) {
	l.sem.mu.Lock()
	defer l.sem.mu.Unlock()
	_, i := Parse(strings.TrimPrefix(m.Key, string(l.ls.Keyspace)))
	if len(l.calls) == 0 || i >= len(l.queues) || l.sem.keys()[i] != m.Key {
		return
	}
	switch q, now := &l.queues[i], l.ls.Clock.Mono(); {
	case q.place == protocol.NoPlace: // it has crossed the request with which we left
	case m.Probe:
		l.join(node, []*queue{q})
	default:
		q.offered(node, m.From == m.To, l.ls.K, now)
		if q.mayBeSplit() {
			l.scanAt = min(l.scanAt, now.Add(scanSoonest))
		} else if q.due == clock.Never { // after a split vote, the rivals' offers may lapse as well
			l.scanAt = min(l.scanAt, now.Add(protocol.OfferLasts+scanSoonest))
		}
		l.advance()
	}
}

// Subscribed implements waiting.Listener.
func (l *line) Subscribed(node int) {
	l.sem.mu.Lock()
	defer l.sem.mu.Unlock()
	if len(l.calls) > 0 {
		l.join(node, l.where((*queue).isAwaited))
	}
}

// add returns false if too many calls wait.
func (l *line) add(c *Call) bool {
	if l.ls.MaxWaiters > 0 && len(l.calls) >= l.ls.MaxWaiters {
		return false
	}
	c.line, c.turns = l, make(chan Turn, 1)
	l.insert(c)
	l.advance()
	return true
}

func (l *line) insert(c *Call) {
	l.calls = slices.Insert(l.calls, sort.Search(len(l.calls), func(i int) bool { return c.GoesBefore(&l.calls[i].Rank) }), c)
}

// remove ends the line with its last call.
func (l *line) remove(c *Call) {
	if l.calls = slices.DeleteFunc(l.calls, func(other *Call) bool { return other == c }); len(l.calls) > 0 {
		return
	}
	l.sem.line = nil
	l.timer.Stop()
	l.ls.Unlisten(l.name)
	l.leave(l.where(func(q *queue) bool { return q.used }))
}

// retry has the line ask for a permit again after a pause.
func (l *line) retry(q *queue, pause time.Duration) {
	q.due, l.restUntil, l.failed = 0, l.ls.Clock.Mono().Add(pause), true
}

// scanned takes as many free permits out of a view as calls wait.
func (l *line) scanned(v *view) {
	now := l.ls.Clock.Mono()
	l.planScan()
	l.ramp.step(len(v.free) == 0)
	l.failed = !v.quorate || l.failed && len(v.free) > 0
	l.settled = l.settled || v.quorate && len(v.free) == 0
	switch {
	case !v.quorate:
		l.joinAt = now // requests may have been lost
	case now >= l.joinAt:
		l.joinAt = now.Add(joinAgain)
		l.joinAs(l.calls[0], l.where((*queue).isAwaited))
	}
	if v.quorate && l.restUntil > now.Add(scanEvery) {
		l.restUntil = now.Add(scanEvery)
	}
	for c := l.firstIdle(); c != nil && now >= l.restUntil; c = l.firstIdle() {
		permit, ok := v.takeFree()
		if !ok {
			break
		}
		if q := &l.queues[permit]; !q.asked {
			l.giveTurn(c, q)
		}
	}
	l.advance()
}

func (l *line) planScan() {
	pause := scanEvery
	if !l.ls.HearsOffers() {
		pause = scanUnheard
	}
	now := l.ls.Clock.Mono()
	l.scanAfter = now.Add(l.sem.scanGap)
	l.scanAt = min(l.scanAt, now.Add(pause-rand.N(pause/5)), max(l.sem.freeAt, now.Add(scanSoonest), l.restUntil))
}

// advance does what is due, and sets the timer. It is called after every change.
func (l *line) advance() {
	if len(l.calls) == 0 {
		return
	}
	now, next := l.ls.Clock.Mono(), l.restUntil
	if now >= l.restUntil {
		next = l.serve(now)
		l.joinMissing(now)
	}
	if now >= max(l.scanAt, l.scanAfter) {
		l.scanAt, l.scanAfter = clock.Never, now.Add(scanEvery) // scanned sets both
		l.sem.wantScan()
	}
	l.timer.Reset(min(next, max(l.scanAt, l.scanAfter)).Sub(now))
}

// serve gives the permits that are due to the earliest calls, and passes the rest on. It returns
// when the next one is due.
func (l *line) serve(now clock.Mono) (next clock.Mono) {
	next = clock.Never
	var spare []*queue
	for i := range l.queues {
		switch q := &l.queues[i]; {
		case q.asked:
		case q.due > now:
			next = min(next, q.due)
		case l.firstIdle() != nil:
			l.giveTurn(l.firstIdle(), q)
		default:
			q.reset()
			spare = append(spare, q)
		}
	}
	if len(spare) > 0 {
		l.leave(spare)
		l.ramp = ramp{}
	}
	return next
}

// giveTurn has a call ask for a permit. The line's place may be that of an earlier call, which has
// got another permit. A fair call asks with its own, and the nodes then offer the permit to whoever
// came between. That saves moving the line in all queues after each lock.
func (l *line) giveTurn(c *Call, q *queue) {
	place := l.placeOf(c)
	if !c.Fair && q.place != protocol.NoPlace {
		place = min(place, q.place)
	}
	q.begin(place)
	c.asks = q
	c.turns <- Turn{q.permit, place.As(protocol.Queued)}
}

// firstIdle returns the call that gets the next turn; nil if all have one. That is the earliest
// call that is not late, if there is any.
func (l *line) firstIdle() *Call {
	for now := l.ls.Clock.Mono(); ; {
		i := slices.IndexFunc(l.calls, func(c *Call) bool { return c.asks == nil })
		if i < 0 {
			return nil
		}
		c := l.calls[i]
		if !c.TurnsLate(now) {
			return c
		}
		l.calls = slices.Delete(l.calls, i, i+1)
		l.insert(c)
	}
}

func (l *line) placeOf(c *Call) protocol.Place {
	micros, _ := l.ls.Nodes.Micros(c.Since)
	if micros == 0 {
		micros = max(0, l.ls.Clock.Wall().UnixMicro()) // a guess, until the nodes' time is known
	}
	return protocol.NewPlace(uint64(micros), l.name)
}

// joinMissing puts the line into the queues that lack it, if a call is left to take an offer.
func (l *line) joinMissing(now clock.Mono) {
	c := l.firstIdle()
	if c == nil {
		return
	}
	missing := l.where(func(q *queue) bool { return q.place == protocol.NoPlace })
	if n := l.ramp.take(len(missing)); n < len(missing) {
		first := rand.N(len(missing) - n + 1)
		missing, l.scanAt = missing[first:first+n], min(l.scanAt, now.Add(scanSoonest))
	}
	l.joinAs(c, missing)
}

// joinAs gives the line the place of a call in some queues.
func (l *line) joinAs(c *Call, queues []*queue) {
	if len(queues) == 0 {
		return
	}
	spread := l.sem.spread
	if c.Fair {
		spread = 0
	}
	places := placesInLanes(l.placeOf(c), spread)
	for _, q := range queues {
		q.place, q.used = places[q.permit%lanes], true
	}
	for node := range l.ls.N {
		if l.ls.Subscribed(node) { // another would drop us with its first offer
			l.join(node, queues)
		}
	}
}

func (l *line) where(is func(*queue) bool) (all []*queue) {
	for i := range l.queues {
		if q := &l.queues[i]; is(q) {
			all = append(all, q)
		}
	}
	return all
}

// join tells a node the line's places. The node offers those of the permits that are free.
func (l *line) join(node int, queues []*queue) {
	keys := map[protocol.Place][]string{}
	for _, q := range queues {
		keys[q.place] = append(keys[q.place], l.sem.keys()[q.permit])
	}
	for _, place := range slices.Sorted(maps.Keys(keys)) {
		l.ls.Nodes.PassOn(node, keys[place], protocol.Join(place))
	}
}

func (l *line) leave(queues []*queue) {
	if len(queues) == 0 {
		return
	}
	keys := make([]string, len(queues))
	for i, q := range queues {
		keys[i] = l.sem.keys()[q.permit]
	}
	for node := range l.ls.N {
		l.ls.Nodes.PassOn(node, keys, protocol.Leave(protocol.NewPlace(0, l.name)))
	}
}
