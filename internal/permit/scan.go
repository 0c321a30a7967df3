package permit

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// view is what the nodes that have answered a scan say about the permits.
type view struct {
	free    []int // on a quorum
	unknown []int // neither free nor held: the other nodes decide
	// full says that enough nodes to refuse an acquire have seen all permits taken, each at one
	// instant.
	full    bool
	quorate bool          // a quorum has answered
	freeIn  time.Duration // until the first permit has expired on a quorum
	offers  int           // permits that the last node to answer has offered to waiters
}

// newView judges answers, which say for each permit how long its key lasts. An acquire needs k of n
// nodes.
func newView(answers [][]time.Duration, permits, k, n int) view {
	v := view{quorate: len(answers) >= k, freeIn: clock.Forever}
	left := make([]time.Duration, len(answers))
	for i := range permits {
		taken := 0
		for node, answer := range answers {
			if left[node] = answer[i]; answer[i] > 0 {
				taken++
			}
		}
		switch {
		case len(answers)-taken >= k:
			v.free = append(v.free, i)
		case taken <= n-k:
			v.unknown = append(v.unknown, i)
		}
		if v.quorate {
			slices.Sort(left)
			v.freeIn = min(v.freeIn, left[k-1])
		}
	}
	full := 0
	for _, answer := range answers {
		if !slices.Contains(answer, 0) {
			full++
		}
	}
	v.full = full > n-k
	return v
}

// isEnough returns whether a scan need not wait for slower nodes.
func (v *view) isEnough() bool { return v.quorate && (len(v.free) > 0 || len(v.unknown) == 0) }

// takeFree removes a free permit. It draws at random, so that processes seldom ask for the same
// one.
func (v *view) takeFree() (permit int, ok bool) {
	if len(v.free) == 0 {
		return 0, false
	}
	i, last := rand.N(len(v.free)), len(v.free)-1
	permit = v.free[i]
	v.free[i] = v.free[last]
	v.free = v.free[:last]
	return permit, true
}

// scan is one request to each node about all permits.
type scan struct {
	view
	done chan struct{} // closed when view is set
}

// wantScan returns a scan that has yet to begin. One goroutine runs them in turn, for as long as
// any is wanted. s.mu must be held.
func (s *Semaphore) wantScan() *scan {
	if s.nextScan == nil {
		s.nextScan = &scan{done: make(chan struct{})}
	}
	if !s.scanning {
		s.scanning = true
		s.pool.scanners.Go(s.runScans)
	}
	return s.nextScan
}

func (s *Semaphore) runScans() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.nextScan != nil {
		sc := s.nextScan
		s.nextScan = nil
		s.mu.Unlock()
		began := s.pool.lines.Clock.Mono()
		v := s.askNodes()
		now := s.pool.lines.Clock.Mono()
		s.mu.Lock()
		sc.view, s.freeAt = v, now.Add(v.freeIn)
		s.scanGap = min((now.Sub(began))*time.Duration(s.permits)/permitsPerGuess, scanEvery)
		s.spread = spreadAfter(now.Sub(began), v.offers)
		if s.line != nil { // calls that wait come before those that search
			s.line.scanned(&sc.view)
		}
		close(sc.done)
	}
	s.scanning = false
}

// askNodes waits for answers as long as a round does.
func (s *Semaphore) askNodes() view {
	ls := s.pool.lines
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel() // or scans would pile up for a slow node, ahead of its acquires
	arriving := make(chan protocol.Answer, ls.N)
	for node := range ls.N {
		s.pool.nodes.Peek(ctx, node, s.keys(), func(a protocol.Answer) { arriving <- a })
	}
	var answers [][]time.Duration
	v, late := newView(nil, s.permits, ls.K, ls.N), time.After(2*s.pool.nodes.ReplyTimeout())
	for pending := ls.N; pending > 0 && !v.isEnough(); pending-- {
		select {
		case a := <-arriving:
			if a.TTLs != nil {
				s.rejoinWherePassed(a)
				answers = append(answers, s.takenFor(a))
				v = newView(answers, s.permits, ls.K, ls.N)
				v.offers = len(a.Offers)
			}
		case <-late:
			return v
		case <-s.pool.stopping:
			return v
		}
	}
	return v
}

// rejoinWherePassed repeats the places that a node has lost: it offers those permits to later ones.
func (s *Semaphore) rejoinWherePassed(a protocol.Answer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l := s.line; l != nil && len(a.Offers) > 0 {
		isPassed := func(q *queue) bool { return q.isAwaited() && q.place < a.Offers[q.permit] }
		l.joinAs(l.calls[0], l.where(isPassed))
	}
}

// takenFor returns how long each permit is taken on a node. One that is offered to a waiter of this
// process which has left counts as free: the node has missed the leaving, and an acquire removes
// that offer. So does one whose offers may be split, as the acquire of the earliest waiter takes
// them all. Any other offer will be taken, and is no reason to scan again soon.
func (s *Semaphore) takenFor(a protocol.Answer) []time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	for permit, place := range a.Offers {
		switch l := s.line; {
		case s.pool.lines.HasLeft(place, s.keys()[permit]), l != nil && l.queues[permit].mayBeSplit():
			a.TTLs[permit] = 0
		case l == nil || place.Waiter() != l.name:
			a.TTLs[permit] = scanEvery
		}
	}
	return a.TTLs
}
