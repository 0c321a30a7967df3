package roster

import (
	"cmp"
	"slices"
	"time"

	"github.com/redlock/redlock/internal/clock"
)

// Rule 6 (docs/safety.md): a server cannot tell that it has been replaced, so the evidence comes
// from witnesses: the other nodes, the other masters of its cluster, or its replicas. The rule is
// the same for all of them. A server counts for one term after enough witnesses have named it, and
// its successor's restart delay outlasts both that term and the locks that were granted in it.

// WitnessTerm is the evidence that one run of a server has not been replaced. The zero value is
// that of a server that was never named.
//
// The term begins when a witness was asked, not when its answer arrived: an answer may have been
// delayed for any time.
//
//	asked --- the witness names the server --- a replacement, at the earliest
//	  |<------------------- term ------------------->|  the server counts
type WitnessTerm struct {
	named bool          // enough witnesses have named the server at some time
	from  clock.Instant // when the present term began
}

// Renew begins a new term if at least need witnesses have named the server. asked says, in any
// order, when each of them was asked; it is not changed. The term begins at the need-th latest of
// these times, and never moves back. A need below 1 is taken as 1.
func (w *WitnessTerm) Renew(asked []clock.Instant, need int) {
	need = max(need, 1)
	if len(asked) < need {
		return
	}
	from := slices.SortedFunc(slices.Values(asked), compareInstants)[len(asked)-need]
	if !w.named || compareInstants(from, w.from) > 0 {
		w.named, w.from = true, from
	}
}

// Left returns for how long the server still counts, given the length of a term; 0 if that is over,
// or the server was never named.
func (w WitnessTerm) Left(term time.Duration, now clock.Instant) time.Duration {
	if !w.named {
		return 0
	}
	return max(0, term-clock.Elapsed(w.from, now))
}

// end returns when a term of this length is over; long ago if the server was never named.
func (w WitnessTerm) end(term time.Duration) clock.Instant {
	if !w.named {
		return clock.At(-clock.Forever)
	}
	return clock.Instant{Mono: w.from.Mono.Add(term), Boot: w.from.Boot + term}
}

// compareInstants orders instants. Only Boot tells apart two that a suspension of the machine
// separates.
func compareInstants(a, b clock.Instant) int {
	return cmp.Or(cmp.Compare(a.Mono, b.Mono), cmp.Compare(a.Boot, b.Boot))
}
