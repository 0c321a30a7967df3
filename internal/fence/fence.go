// Package fence counts fences: numbers that rise with every new owner of a resource, over all
// clients.
//
// Each node keeps counters. An acquire proposes a number, and every node answers the proposal or,
// if its counter has reached that, one more:
//
//	node          1     2     3     4     5
//	counter       7     7     7     9     7
//	proposed 8    8     8     8    10     8       K = 3 nodes answered 8: the fence is 8, in the one round trip
//	                                              nodes 1, 3 and 4 alone: the fence is 10, once 1 and 3 are raised to it
//
// A fence m is valid once K nodes carry it: the node's own grant answered at most m, our keys are
// all there, and all its counters for them are at least m. Any later owner needs K grants, and one
// of them comes from a node that carries m and answers more. Proposals are the nodes' own time, so
// they are nearly always above every counter, and all nodes give the same answer. A wrong proposal
// costs a second round trip and breaks nothing.
package fence

import (
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/redlock/redlock/internal/clock"
)

// Fences are microseconds since 1970, or a little more. Nodes keep them as decimals of a fixed
// width, so that they compare as text.
const (
	Stripes = 1024 // counters of a node; resources share them by hash
	// Max is the largest number that scripts count exactly, with room to spare.
	Max = uint64(9e15)
	// maxAhead is by how many milliseconds a counter may be ahead of the nodes' clocks.
	maxAhead = 10 * 365 * 86_400_000
	TextLen  = 16 // digits
)

// StripeNames are the counters' fields.
var StripeNames = func() (names [Stripes]string) {
	for i := range names {
		names[i] = strconv.Itoa(i)
	}
	return names
}()

// Text is f as the counters keep it.
func Text(f uint64) string {
	var b [TextLen]byte
	for i := range b {
		b[TextLen-1-i] = byte('0' + f%10)
		f /= 10
	}
	return string(b[:])
}

// TooFar says whether a fence is so far ahead of a clock that only a damaged counter, or a clock
// that was years ahead, can have given it.
func TooFar(f, micros uint64) bool { return f > Max || f > micros+maxAhead*1000 }

// StripesOf lists the counter of each resource. The list is read-only.
func StripesOf(resources []string) []string {
	if len(resources) == 1 {
		i := stripeOf(resources[0])
		return StripeNames[i : i+1 : i+1]
	}
	all := make([]string, len(resources))
	for i, r := range resources {
		all[i] = StripeNames[stripeOf(r)]
	}
	return all
}

// stripeOf returns the index of a resource's counter. All clients must agree on it: FNV-1a, 32
// bits, modulo Stripes.
func stripeOf(resource string) uint32 {
	h := uint32(2166136261)
	for i := range len(resource) {
		h = (h ^ uint32(resource[i])) * 16777619
	}
	return h % Stripes
}

// Clock is one node's clock.
type Clock interface {
	// Micros is its time at the pool's epoch, in microseconds since 1970; 0 while unknown.
	Micros() int64
}

// Proposer makes the fences that acquires propose: the nodes' time in microseconds, and above all
// that this pool has seen.
type Proposer struct {
	Clocks []Clock
	top    atomic.Uint64 // highest fence proposed or seen
}

// Next returns a new proposal at mono. It returns 0, which proposes nothing, while fewer than a
// majority of the clocks are known.
func (p *Proposer) Next(mono clock.Mono) uint64 {
	now := p.Micros(mono)
	if now == 0 {
		return 0
	}
	for {
		top := p.top.Load()
		f := max(now, top+1)
		if isFromTheFuture(top, now) {
			f = now
		}
		if f > Max {
			return 0
		}
		if p.top.CompareAndSwap(top, f) {
			return f
		}
	}
}

// IsFromTheFuture returns whether a fence is years ahead of the nodes' clocks, and of ours. It
// stems from a time in which theirs were wrong. To propose a higher one, or to renew with it, would
// damage each counter again that an operator has deleted.
func (p *Proposer) IsFromTheFuture(f uint64, mono clock.Mono) bool {
	now := p.Micros(mono)
	return now > 0 && isFromTheFuture(f, now)
}

// isFromTheFuture asks our own clock, too, because the nodes' may have fallen back by years
// instead. Tokens must not follow them.
func isFromTheFuture(f, nodes uint64) bool {
	return TooFar(f, nodes) && TooFar(f, uint64(max(0, time.Now().UnixMicro())))
}

// Micros returns the median of the nodes' known clocks in microseconds since 1970, or the earlier
// of two medians. It returns 0 while fewer than a majority of the clocks are known.
func (p *Proposer) Micros(mono clock.Mono) uint64 {
	earlier, _ := p.medians(mono)
	return uint64(earlier)
}

// medians returns the two middle ones of the known clocks, which are the same for an odd number.
func (p *Proposer) medians(mono clock.Mono) (earlier, later int64) {
	known := p.AppendKnown(make([]int64, 0, 16))
	if len(known) < len(p.Clocks)/2+1 {
		return 0, 0
	}
	at := func(i int) int64 { return max(1, known[i]+mono.SinceEpoch().Microseconds()) }
	return at((len(known) - 1) / 2), at(len(known) / 2)
}

// AppendKnown fills an empty slice with the Micros of the clocks that are known, in ascending
// order.
func (p *Proposer) AppendKnown(known []int64) []int64 {
	for _, n := range p.Clocks {
		if z := n.Micros(); z != 0 {
			known = append(known, z)
		}
	}
	slices.Sort(known)
	return known
}

// Time returns the nodes' time, or ours while too few of their clocks are known.
//
// Pools judge the age of each other's owner tokens by this time, so they have to agree on it. A new
// pool may know only two clocks of three, of which one may be wrong. Then our own clock decides
// between the two. A limit on fences has to use Micros instead, from which fences are made.
func (p *Proposer) Time(mono clock.Mono) time.Time {
	switch earlier, later := p.medians(mono); earlier {
	case 0:
		return time.Now()
	case later:
		return time.UnixMicro(earlier)
	default:
		return time.UnixMicro(min(max(earlier, time.Now().UnixMicro()), later))
	}
}

// Saw notes a fence that a node answered.
func (p *Proposer) Saw(f uint64) {
	for {
		top := p.top.Load()
		if f <= top || p.top.CompareAndSwap(top, f) {
			return
		}
	}
}

// TooFar returns whether an answer is so far ahead of the nodes' clocks that only a broken server
// can have given it: counted, it would use up the numbers for everybody.
func (p *Proposer) TooFar(f uint64, mono clock.Mono) bool {
	now := p.Micros(mono)
	return f > Max || now > 0 && TooFar(f, now)
}
