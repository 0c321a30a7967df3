package node

import (
	"math"
	"time"

	"github.com/redlock/redlock/internal/clock"
)

// pacer is the batching and congestion control of one connection. It decides when a pipeline may
// leave, and how much work may be in flight. It does no I/O and reads no clock, and goes by
// round-trip times alone:
//
//	|<------------- a pipeline's round trip ------------->|
//	|------ the network's ------|-- the server's, ours ---|
//
// While the wait is the network's, requests leave at once. While it is a processor's, they gather:
// one system call and one call of the script for many of them leave that processor more time.
//
// Work is counted in keys. A pacer belongs to one goroutine.
type pacer struct {
	timeout time.Duration
	nodes   int // of the pool

	// When.
	shortest recentMin     // round trip: the network's part
	queueing time.Duration // what even the faster ones of the last round trips took beyond that
	nextAt   clock.Mono    // before then no pipeline joins others in flight

	// A slow server has lately timed out, or taken so long that a pipeline behind another one
	// could. A fast round trip or a new connection does not disprove that: only writes may be slow.
	slow   bool
	slowAt clock.Mono // when it was last seen

	// How much.
	inFlight  int
	pipelines int // that have this work
	limit     int // of inFlight
	// unloaded is the last round trip with next to nothing in flight, or a shorter one since.
	unloaded time.Duration
}

const (
	// minGap is the least time between pipelines in flight, on average. On a shorter round trip,
	// requests gather.
	minGap = 250 * time.Microsecond

	slowLasts = 10 * time.Second

	minLimit = 16
	maxLimit = 8 * MaxBatch
	// workShare gives the part of what the network leaves of the node timeout, for which a server
	// may be behind.
	workShare = 4

	// MaxBatch is the most requests in one pipeline.
	MaxBatch = 1024
	// maxBurst is how many pipelines may leave without a gap, after a pause.
	maxBurst = 8
	// firstLimit is how much work may be in flight before anything was measured.
	firstLimit = 128
	// atOnce is a time that has always passed.
	atOnce = -clock.Never
)

// newPacer returns a pacer for one of so many nodes, with the given node timeout.
func newPacer(timeout time.Duration, nodes int) pacer {
	return pacer{timeout: timeout, nodes: nodes, limit: firstLimit}
}

// Connected begins anew on a connection whose handshake took so long. The limit stays: the last one
// may have timed out.
func (p *pacer) Connected(now clock.Mono, took time.Duration) {
	p.shortest, p.queueing, p.nextAt = recentMin{began: now, current: took, last: took}, 0, 0
}

// Due returns when a pipeline of so many requests may leave; clock.Never if it has to wait for
// those in flight.
func (p *pacer) Due(ready int) clock.Mono {
	switch {
	case p.inFlight == 0, !p.slow && p.overlaps(ready):
		return atOnce
	case p.Gathers():
		return clock.Never
	}
	return p.nextAt
}

// overlaps returns whether a pipeline gains more by leaving at once than by growing. Callers that
// wait for one pipeline move in step, so the client and the server work in turns. That wastes most
// if the pipelines are small, or if the client has no other server's answers to attend to
// meanwhile.
func (p *pacer) overlaps(ready int) bool {
	return p.inFlight <= min(ready, minLimit) || p.nodes == 1 && p.pipelines == 1
}

// Gathers returns whether the wait is a processor's rather than the network's.
func (p *pacer) Gathers() bool { return p.shortest.value() < max(minGap, p.queueing) }

// Room returns how much more work may leave. Renewals have as much again to themselves.
func (p *pacer) Room() int { return p.limit - p.inFlight }

// Limit returns how much work may be in flight.
func (p *pacer) Limit() int { return p.limit }

// Shortest returns the shortest recent round trip.
func (p *pacer) Shortest() time.Duration { return p.shortest.value() }

// Unloaded returns the round trip of a pipeline with next to nothing before it.
func (p *pacer) Unloaded() time.Duration { return p.unloaded }

// FullBatch returns the work of a full pipeline: what the server does in its share of the node
// timeout. The rest of the limit is on the wire.
func (p *pacer) FullBatch() int {
	return min(max(minLimit, scale(p.limit, p.share(), p.unloaded+p.share())), MaxBatch)
}

func (p *pacer) share() time.Duration { return max(1, (p.timeout-p.unloaded)/workShare) }

// Sent notes a pipeline, and returns the work in flight with it.
func (p *pacer) Sent(now clock.Mono, work int) (load int) {
	if work > 0 {
		gap := max(minGap, p.queueing)
		p.nextAt = min(max(p.nextAt, now.Add(-maxBurst*gap)), now).Add(gap)
		p.pipelines++
	}
	p.inFlight += work
	return p.inFlight
}

// Done notes that a pipeline is no longer in flight.
func (p *pacer) Done(work int) {
	if work > 0 {
		p.pipelines--
	}
	p.inFlight -= work
}

// Measure takes the round trip of a pipeline that left with the given load.
func (p *pacer) Measure(now clock.Mono, load int, took time.Duration) {
	// A clock that steps back would leave a limit of 0, and no load to raise it by.
	took = max(0, took)
	p.shortest.add(now, took)
	beyond := took - p.shortest.value()
	if beyond > p.timeout/workShare {
		p.slow, p.slowAt = true, now
	} else if now.Sub(p.slowAt) >= slowLasts {
		p.slow = false
	}
	if load <= minLimit && !p.slow {
		// So little load cannot have caused a delay: that was a stall, and to hold requests back
		// would add to it.
		beyond = min(beyond, p.queueing)
	}
	p.queueing = min(beyond, p.queueing+(beyond-p.queueing)/8)

	if load <= minLimit || took < p.unloaded || p.unloaded == 0 {
		p.unloaded = took
	} else if p.limit == minLimit { // it may be the route that has become longer
		p.unloaded = max(p.unloaded, p.shortest.value())
	}
	p.adjust(load, took)
}

// TimedOut takes a pipeline that left with the given load, and got no answer. A load within the
// least limit is not the cause.
func (p *pacer) TimedOut(now clock.Mono, load int, waited time.Duration) {
	p.slow, p.slowAt = true, now
	if load > minLimit {
		p.adjust(load, waited)
	}
}

// adjust sets the limit by a pipeline that took so long, or has timed out. A server that is given
// too much would look silent.
func (p *pacer) adjust(load int, took time.Duration) {
	if behind := took - p.unloaded; behind > p.share() {
		p.limit = max(minLimit, scale(load, p.share(), behind))
	} else {
		p.limit = max(p.limit, scale(load, p.share(), max(behind, p.share()/2, 1)))
	}
	// What is not on the wire may all wait in a server that has become slower since.
	p.limit = min(p.limit, scale(2*MaxBatch, p.unloaded+p.share(), p.share()), maxLimit)
}

// scale returns n * a / b, rounded.
func scale(n int, a, b time.Duration) int {
	return int(min(float64(n)*float64(a)/float64(b)+0.5, math.MaxInt32))
}

// recentMin is the least value of the last one or two periods, so that it follows a route that gets
// longer.
type recentMin struct {
	began         clock.Mono // the current period
	current, last time.Duration
}

const minPeriod = time.Second

func (m *recentMin) add(now clock.Mono, v time.Duration) {
	if now.Sub(m.began) >= minPeriod {
		m.began, m.last, m.current = now, m.current, v
	}
	m.current = min(m.current, v)
}

func (m *recentMin) value() time.Duration { return min(m.current, m.last) }
