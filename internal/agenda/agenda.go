// Package agenda wakes one goroutine when any of many held locks is due. A lock costs it an entry
// in a heap, not a timer: timers stand still while the machine is suspended, and the agenda notices
// that.
package agenda

import (
	"container/heap"
	"slices"
	"sync"
	"time"

	"github.com/redlock/redlock/internal/clock"
)

const (
	longestTick = time.Second // how late a machine that resumes notices its suspension, at most
	maxSlack    = 20 * time.Millisecond
)

// Item is something that has room for its entry.
type Item interface{ Entry() *Entry }

// Entry is the agenda's state of one item.
type Entry struct {
	at     clock.Mono
	serial uint32 // of the Due that has set it
	tick   int32  // in nanoseconds, see Agenda.tick
	inList int32  // 1 + its index; 0: it is not there
	inHeap int32  // likewise
}

// Due says when an item needs attention.
type Due struct {
	At  clock.Mono
	TTL time.Duration // sets how exact the agenda has to be
	// Serial rises with each Due of an item, so that an outdated one cannot replace a later one.
	Serial uint32
}

// Agenda is a set of items, ordered by when they are due. One goroutine calls Wait, HasJumped and
// TakeDue; any may call the rest.
type Agenda[T Item] struct {
	clock clock.Clock // set by New, then read-only
	timer *time.Timer // ends Wait; set under mu

	mu      sync.Mutex // guards the fields below, and all entries. No other mutex is taken under it
	list    []T        // all items, also those that TakeDue has returned
	heap    byTime[T]
	tick    time.Duration // the longest sleep: a tenth of the smallest TTL
	tuned   clock.Mono    // when tick was last computed from all items
	wakesAt clock.Mono    // when the timer fires
	skew    time.Duration // for how long the machine was suspended, as HasJumped last saw it
}

// New returns an empty agenda.
func New[T Item](c clock.Clock) *Agenda[T] {
	return &Agenda[T]{clock: c, timer: time.NewTimer(clock.Forever), tick: longestTick}
}

// Add adds an item. It is not due before Set says so.
func (a *Agenda[T]) Add(item T) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.list) == 0 {
		a.tick = longestTick
	}
	a.list = append(a.list, item)
	*item.Entry() = Entry{inList: int32(len(a.list)), tick: int32(longestTick)}
}

// Set says when an item is due. It ignores an item that is not in the agenda.
func (a *Agenda[T]) Set(item T, due Due) {
	a.mu.Lock()
	defer a.mu.Unlock()
	e := item.Entry()
	if isOutdated := int32(due.Serial-e.serial) < 0; e.inList == 0 || isOutdated {
		return
	}
	tick := max(time.Millisecond, min(longestTick, due.TTL/10))
	e.at, e.serial, e.tick, a.tick = due.At, due.Serial, int32(tick), min(a.tick, tick)
	if e.inHeap > 0 {
		heap.Fix(&a.heap, int(e.inHeap-1))
	} else {
		heap.Push(&a.heap, item)
	}
	if e.at < a.wakesAt {
		a.wakeByLocked(e.at)
	}
}

// Remove takes an item out, if it is there.
func (a *Agenda[T]) Remove(item T) {
	a.mu.Lock()
	defer a.mu.Unlock()
	e, last := item.Entry(), len(a.list)-1
	if e.inList == 0 {
		return
	}
	moved := a.list[last]
	a.list[e.inList-1], moved.Entry().inList = moved, e.inList
	a.list, e.inList = slices.Delete(a.list, last, last+1), 0
	if e.inHeap > 0 {
		heap.Remove(&a.heap, int(e.inHeap-1))
	}
}

// All returns the items, in no order.
func (a *Agenda[T]) All() []T {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.list)
}

// Wait returns when an item may be due, and after a tick at the latest while there is one. It
// returns false once stop is closed.
func (a *Agenda[T]) Wait(stop <-chan struct{}) bool {
	a.mu.Lock()
	if len(a.heap) > 0 {
		a.wakeByLocked(a.heap[0].Entry().at)
	} else {
		a.wakesAt = a.clock.Mono().Add(clock.Forever)
	}
	a.mu.Unlock()
	select {
	case <-stop:
		a.timer.Stop()
		return false
	case <-a.timer.C:
		return true
	}
}

// wakeByLocked sets the timer. It does not end Wait now: most locks are gone before they are due.
// a.mu must be held.
func (a *Agenda[T]) wakeByLocked(at clock.Mono) {
	now := a.clock.Mono()
	wait := min(a.tick, max(0, at.Sub(now)))
	a.wakesAt = now.Add(wait)
	a.timer.Reset(wait)
}

// HasJumped returns whether the machine was suspended between the last call and now. Then any item
// may be due, whatever its time says.
func (a *Agenda[T]) HasJumped(now clock.Instant) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	ahead := now.Boot - now.Mono.SinceEpoch() - a.skew
	if ahead.Abs() > time.Millisecond {
		a.skew += ahead
	}
	return ahead > time.Millisecond
}

// TakeDue appends the items that are due, or will be within the slack, so that their renewals leave
// together. The slack is a hundredth of the smallest TTL. These items are not due again before Set
// says so.
func (a *Agenda[T]) TakeDue(due []T) (_ []T, slack time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := a.clock.Mono()
	if now.Sub(a.tuned) >= longestTick {
		a.tuned, a.tick = now, longestTick
		for _, item := range a.list {
			a.tick = min(a.tick, time.Duration(item.Entry().tick))
		}
	}
	slack = min(maxSlack, a.tick/10)
	for len(a.heap) > 0 && a.heap[0].Entry().at <= now.Add(slack) {
		due = append(due, heap.Pop(&a.heap).(T))
	}
	return due, slack
}

// byTime implements heap.Interface.
type byTime[T Item] []T

func (h byTime[T]) Len() int           { return len(h) }
func (h byTime[T]) Less(i, j int) bool { return h[i].Entry().at < h[j].Entry().at }

func (h byTime[T]) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].Entry().inHeap, h[j].Entry().inHeap = int32(i+1), int32(j+1)
}

func (h *byTime[T]) Push(item any) {
	*h = append(*h, item.(T))
	item.(T).Entry().inHeap = int32(len(*h))
}

func (h *byTime[T]) Pop() any {
	last := len(*h) - 1
	item := (*h)[last]
	*h, item.Entry().inHeap = slices.Delete(*h, last, last+1), 0
	return item
}
