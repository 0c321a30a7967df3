package redlocktest

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

// Fences are right if there is an order of all calls: each acquire and each release happens at some
// moment of its call, the lock has one owner at a time, and each owner has a higher fence than the
// one before.
//
// Porcupine can find such an order for any model, by trying. Its time doubles with each call that
// may have happened at the same moment. In virtual time, twenty waiting calls can get the lock at
// the same moment, so that would take too long.
//
// Here, no search is necessary. Fences rise, so only one order is possible: by fence. To find the
// moments, take the earliest possible one at each step. That fails only if a lock cannot have ended
// before another one with a higher fence began or ended. So two locks always show the violation.
//
// Porcupine still decides about small histories, and about the two locks of each violation. The
// tests compare both methods.

// Readers may overlap, and may have the same fence. Each of them must fit between the writers.

type mutexState struct {
	holder  int    // noHolder: no writer
	readers uint64 // a bit for each
	fence   uint64 // the highest
	wrote   uint64 // the highest of a writer
}

type mutexCall struct {
	hold    int
	release bool
	reads   bool
	fence   uint64
}

const noHolder = -1

var fencedMutex = porcupine.Model{
	Init: func() any { return mutexState{holder: noHolder} },
	Step: func(state, input, _ any) (bool, any) {
		s, call := state.(mutexState), input.(mutexCall)
		reader := uint64(1) << call.hold
		switch {
		case call.release && call.reads:
			ok := s.readers&reader != 0
			s.readers &^= reader
			return ok, s
		case call.release:
			ok := s.holder == call.hold
			s.holder = noHolder
			return ok, s
		case call.reads:
			ok := s.holder == noHolder && call.fence > s.wrote
			s.readers, s.fence = s.readers|reader, max(s.fence, call.fence)
			return ok, s
		}
		ok := s.holder == noHolder && s.readers == 0 && call.fence > s.fence
		return ok, mutexState{holder: call.hold, fence: call.fence, wrote: call.fence}
	},
}

// fences checks each resource alone. If there is an order for each resource, there is one for all
// together.
func (c *analysis) fences() *Violation {
	var first *Violation
	count := 0
	all, names := c.byResource()
	for _, name := range names {
		v, n := fencesOf(name, all[name])
		count += n
		if first == nil {
			first = v
		}
	}
	if first != nil {
		first.More = count - 1
	}
	return first
}

// fencesOf checks the locks of one resource, and counts the wrong ones.
func fencesOf(resource string, holds []*span) (*Violation, int) {
	var fenced, bare []*span
	for _, s := range holds {
		if s.acquired.Fence > 0 {
			fenced = append(fenced, s)
		} else {
			bare = append(bare, s)
		}
	}
	if len(fenced) == 0 {
		return nil, 0 // this lock has no fences
	}
	if len(bare) > 0 {
		return &Violation{Rule: ruleFences, Text: fmt.Sprintf("a lock of %s has no fence, but others have one: record all fences or none", lockName(resource)),
			Records: []Record{nearest(bare[0], fenced).acquired, bare[0].acquired}}, len(bare)
	}
	if len(fenced) <= smallHistory && hasOrder(fenced) {
		return nil, 0
	}
	wrong := findMisplaced(fenced)
	if len(wrong) == 0 {
		return nil, 0
	}
	first := slices.MinFunc(wrong, func(a, b *span) int { return cmp.Compare(a.acquired.At, b.acquired.At) })
	return orderViolation(resource, conflictOf(first, fenced)), len(wrong)
}

// nearest returns the span that was acquired closest to s in time.
func nearest(s *span, all []*span) *span {
	return slices.MinFunc(all, func(a, b *span) int {
		return cmp.Compare((a.acquired.At - s.acquired.At).Abs(), (b.acquired.At - s.acquired.At).Abs())
	})
}

// earliestRelease returns the earliest moment at which the lock can have been free again. Its
// client had it until the span's end, and did not have it before the call of the acquire.
func (s *span) earliestRelease() time.Duration { return max(s.end(), s.earliestAcquire()) }

func (s *span) earliestAcquire() time.Duration { return min(s.acquired.Began, s.acquired.At) }

// latestRelease returns the latest moment of the release. Without a confirmation, it may be any
// later time.
func (s *span) latestRelease() time.Duration {
	if s.released.Kind == "" || s.released.Text != "" {
		return never
	}
	return max(s.released.At, s.earliestRelease())
}

// canPrecede returns whether s, with the lower fence, can have ended before other was acquired and
// released. Two readers need no order.
func (s *span) canPrecede(other *span) bool {
	return s.acquired.Reads && other.acquired.Reads || s.acquired.Fence < other.acquired.Fence && s.earliestRelease() <= min(other.acquired.At, other.latestRelease())
}

// findMisplaced returns the locks that cannot have come before all locks with a higher fence. If
// several have the same fence, it returns all but the first. If it returns none, there is an order:
// by fence, each lock as early as possible. A reader is compared with writers only.
func findMisplaced(holds []*span) []*span {
	byFence := slices.Clone(holds) // in the order of their acquisition
	slices.SortStableFunc(byFence, func(a, b *span) int { return cmp.Compare(a.acquired.Fence, b.acquired.Fence) })
	var wrong []*span
	// These are the latest moments at which all with a higher fence can still follow.
	latest, latestWriter := never, never
	for i := len(byFence) - 1; i >= 0; i-- {
		s := byFence[i]
		limit := latest
		if s.acquired.Reads {
			limit = latestWriter
		}
		same := i > 0 && byFence[i-1].acquired.Fence == s.acquired.Fence && !(s.acquired.Reads && byFence[i-1].acquired.Reads)
		if s.earliestRelease() > limit || same {
			wrong = append(wrong, s)
		}
		latest = min(latest, s.acquired.At, s.latestRelease())
		if !s.acquired.Reads {
			latestWriter = min(latestWriter, s.acquired.At, s.latestRelease())
		}
	}
	return wrong
}

// conflictOf returns a misplaced lock and one that it conflicts with, in the order of their
// acquisition: the last one before it, or else the first one after it. It drops the end of a span
// if the conflict shows without it.
func conflictOf(wrong *span, holds []*span) []*span {
	at := slices.Index(holds, wrong)
	other := -1
	for i, s := range holds {
		if i == at || s.acquired.Fence < wrong.acquired.Fence || wrong.canPrecede(s) {
			continue
		}
		if i < at || other < 0 {
			other = i
		}
	}
	piece := []*span{holds[min(at, other)], holds[max(at, other)]}
	for i, s := range piece {
		piece[i] = &span{}
		piece[i].begin(s.acquired)
		if hasOrder(piece) {
			piece[i] = s
		}
	}
	return piece
}

// smallHistory is the number of locks up to which porcupine decides. In the worst case, if all have
// the same times, that takes some milliseconds.
const smallHistory = 8

// hasOrder asks porcupine whether there is an order. If that takes more than a second,
// findMisplaced decides.
func hasOrder(holds []*span) bool {
	switch porcupine.CheckOperationsTimeout(fencedMutex, operations(holds), time.Second) {
	case porcupine.Ok:
		return true
	case porcupine.Illegal:
		return false
	default:
		return len(findMisplaced(holds)) == 0
	}
}

// operations returns the acquires and releases, each with the time in which it must have happened.
func operations(holds []*span) []porcupine.Operation {
	ops := make([]porcupine.Operation, 0, 2*len(holds))
	for i, s := range holds {
		ops = append(ops,
			porcupine.Operation{ClientId: i, Input: mutexCall{hold: i, reads: s.acquired.Reads, fence: s.acquired.Fence},
				Call: int64(s.earliestAcquire()), Return: int64(s.acquired.At)},
			porcupine.Operation{ClientId: i, Input: mutexCall{hold: i, reads: s.acquired.Reads, release: true},
				Call: int64(s.earliestRelease()), Return: int64(s.latestRelease())})
	}
	return ops
}

func orderViolation(resource string, holds []*span) *Violation {
	v := &Violation{Rule: ruleFences, Text: fmt.Sprintf("the fences of %s do not rise from owner to owner: there is no possible order of these calls", lockName(resource))}
	if holds[0].acquired.Fence >= holds[1].acquired.Fence {
		v.Text = fmt.Sprintf("the fences of %s do not rise: %d, then %d", lockName(resource), holds[0].acquired.Fence, holds[1].acquired.Fence)
	}
	for _, s := range holds {
		v.Records = append(v.Records, s.records()...)
	}
	return v
}
