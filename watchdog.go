package redlock

import (
	"container/heap"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/node"
)

const (
	longestTick = time.Second // how late a suspended machine notices that its locks are gone, at most
	maxSlack    = 20 * time.Millisecond
)

// watchdog keeps all held locks of a pool, with one goroutine and one heap. A held lock costs an entry, not a goroutine.
//
// A lock is lost in two ways:
//
//   - Its deadline passes, because too few nodes have confirmed it in time, or because its lease or WithMaxHold is over. checkDeadline finds
//     that. The watchdog calls it at the deadline, and the lock's methods call it.
//
//   - So many nodes say that they no longer hold it that no majority is left. finishRenewal finds that, or Unlock.
//
//     add --> heap --> attend: deadline passed? renewal due? --> round --> renewalDone --> heap
type watchdog struct {
	q     *quorum     // set by newWatchdog, then read-only
	timer *time.Timer // wakes run; set under mu
	stop  chan struct{}

	dropped atomic.Bool // a handle was lost: from now on locks remember the line that took them

	mu     sync.Mutex     // guards the fields below, and the watch of every acquisition
	list   []*acquisition // all that is held or draining, also while run attends to it
	lost   int            // how many of them are draining
	heap   watchHeap      // by when to attend to it
	tick   time.Duration  // a tenth of the smallest TTL held
	sleeps clock.Mono     // until when run sleeps
	due    []*acquisition // of run alone: what takeDue returned last
	skew   time.Duration  // boot less monotonic time when all locks were last checked
	tuned  clock.Mono     // when tick was last computed
}

// watch is the watchdog's part of an acquisition.
type watch struct {
	on        bool       // the lock is in the list
	lost      bool       // it is draining
	onlyTopUp bool       // the first due is for a top-up alone
	pos       int32      // in the list
	index     int32      // in the heap; -1 while it is not there
	next      clock.Mono // when to attend to it
	renewAt   clock.Mono // when its renewal is due
	round     *round     // the renewal under way
}

func newWatchdog(q *quorum) *watchdog {
	return &watchdog{q: q, timer: time.NewTimer(clock.Forever), stop: make(chan struct{}), tick: longestTick}
}

// add begins to watch a lock that was just acquired. One node timeout later, when every node had time to answer, nodes that do not hold it
// get it.
func (w *watchdog) add(a *acquisition) {
	w.mu.Lock()
	if len(w.list) == 0 {
		w.tick = longestTick
	}
	w.tick = tickFor(w.tick, a.ttl)
	a.watch = watch{on: true, pos: int32(len(w.list)), index: -1, renewAt: a.began.Mono.Add(a.nodeTimeout), onlyTopUp: true}
	w.list = append(w.list, a)
	w.mu.Unlock()
	w.schedule(a)
}

func tickFor(tick, ttl time.Duration) time.Duration {
	return max(time.Millisecond, min(tick, ttl/10))
}

// markLost takes a lock that begins to drain out of count. a.mu must be held.
func (w *watchdog) markLost(a *acquisition) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if a.watch.on {
		a.watch.lost = true
		w.lost++
	}
}

// remove ends the watch. A renewal that was not sent yet is dropped.
func (w *watchdog) remove(a *acquisition) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !a.watch.on {
		return
	}
	a.watch.on = false
	if a.watch.lost {
		w.lost--
	}
	last := len(w.list) - 1
	w.list[a.watch.pos] = w.list[last]
	w.list[a.watch.pos].watch.pos = a.watch.pos
	w.list[last] = nil
	w.list = w.list[:last]
	if a.watch.index >= 0 {
		heap.Remove(&w.heap, int(a.watch.index))
	}
}

// schedule puts a lock into the heap by what comes first: its next renewal, the end of the round under way, its grace, its deadline, or the
// end of its minimum hold if nobody uses it.
func (w *watchdog) schedule(a *acquisition) {
	a.mu.Lock()
	defer a.mu.Unlock() // not sooner, or an outdated end could replace that of a later call
	now := w.q.clock.Now()
	end := now.Mono.Add(min(a.keptFor(now), a.graceIn(now)))
	if a.users == nil {
		end = min(end, now.Mono.Add(a.keep().left(now)))
	}
	renews := a.phase == held
	if renews && a.isJudging() { // Unlock schedules it again
		end = clock.Never
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	t := &a.watch
	if !t.on {
		return
	}
	if a.resized() != nil { // it was planned under other terms
		w.tick = tickFor(w.tick, a.ttl)
		if !a.fixed {
			t.renewAt = min(t.renewAt, now.Mono.Add(a.ttl/3))
		}
	}
	t.next = t.renewAt
	if t.round != nil {
		t.next = t.round.answersDue
	}
	if !renews || end < t.next {
		t.next = end
	}
	if t.index >= 0 {
		heap.Fix(&w.heap, int(t.index))
	} else {
		heap.Push(&w.heap, a)
	}
	if t.next < w.sleeps {
		w.sleepUntil(t.next)
	}
}

// sleepUntil has run wake up at a monotonic time, or after a tick. It does not wake run now: most locks are gone before they are due. w.mu
// must be held.
func (w *watchdog) sleepUntil(at clock.Mono) {
	now := w.q.clock.Mono()
	wait := min(w.tick, max(0, at.Sub(now)))
	w.sleeps = now.Add(wait)
	w.timer.Reset(wait)
}

// all returns the locks that are held or draining.
func (w *watchdog) all() []*acquisition {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.list)
}

// count returns how many locks are held.
func (w *watchdog) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.list) - w.lost
}

// run is the watchdog's goroutine. It ends when stop is closed.
func (w *watchdog) run() {
	defer w.timer.Stop()
	for {
		w.attendDue()
		w.mu.Lock()
		if len(w.heap) > 0 {
			w.sleepUntil(w.heap[0].watch.next)
		} else {
			w.sleeps = w.q.clock.Mono().Add(clock.Forever)
		}
		w.mu.Unlock()
		select {
		case <-w.stop:
			return
		case <-w.timer.C:
		}
	}
}

// attendDue attends to every lock that is due. Timers stand still while the machine is suspended, and so does the heap's order. So if the
// clock that runs on has jumped, every lock is checked.
func (w *watchdog) attendDue() {
	if w.clockJumped() {
		w.recheck()
	}
	due := w.takeDue()
	for i, a := range due {
		w.attend(a)
		if i%node.MaxBatch == node.MaxBatch-1 {
			w.q.wakeNodes()
		}
	}
	if len(due) > 0 {
		w.q.wakeNodes()
	}
	clear(due)
}

// clockJumped returns whether the clock that runs on during a suspend has jumped ahead since the last call. Once a second it also finds the
// smallest TTL of all held locks.
func (w *watchdog) clockJumped() bool {
	now := w.q.clock.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	if now.Mono.Sub(w.tuned) >= longestTick {
		w.tuned, w.tick = now.Mono, longestTick
		for _, a := range w.list {
			w.tick = tickFor(w.tick, a.ttl)
		}
	}
	ahead := now.Boot - now.Mono.SinceEpoch() - w.skew
	if ahead > time.Millisecond || ahead < -time.Millisecond {
		w.skew += ahead
	}
	return ahead > time.Millisecond
}

// recheck checks every held lock after our clock was corrected. Some have ended, others must be renewed at once.
func (w *watchdog) recheck() {
	for _, a := range w.all() {
		if w.q.checkDeadline(a) {
			w.renewSoon(a)
		} else {
			w.schedule(a)
		}
	}
}

// takeDue takes out of the heap what is due, and what will be due within the slack. So renewals leave together.
func (w *watchdog) takeDue() []*acquisition {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.due = w.due[:0]
	until := w.q.clock.Mono().Add(w.slack())
	for len(w.heap) > 0 && w.heap[0].watch.next <= until {
		w.due = append(w.due, heap.Pop(&w.heap).(*acquisition))
	}
	return w.due
}

// slack returns how much too early a renewal may be sent: a hundredth of the smallest TTL. w.mu must be held.
func (w *watchdog) slack() time.Duration { return min(maxSlack, w.tick/10) }

// renewSoon renews a lock at once if a jump of the clock has left it less time than planned.
func (w *watchdog) renewSoon(a *acquisition) {
	a.mu.Lock()
	now := w.q.clock.Now()
	left := a.remaining(now)
	a.mu.Unlock()
	w.mu.Lock()
	if !a.fixed && left < a.validity/2 {
		a.watch.renewAt = min(a.watch.renewAt, now.Mono)
	}
	w.mu.Unlock()
	w.schedule(a)
}

// attend does what is due for a lock that was taken out of the heap.
func (w *watchdog) attend(a *acquisition) {
	// 1. The deadline ends it, whether or not any node answers. So does its minimum hold if nobody uses it.
	isHeld := w.q.checkDeadline(a)
	if w.q.releaseUnkept(a) {
		return
	}
	if !isHeld {
		w.schedule(a)
		return
	}
	a.mu.Lock()
	a.dropBid()
	a.mu.Unlock()

	// 2. Nodes that have not answered a renewal in time are counted as silent.
	now := w.q.clock.Now()
	w.mu.Lock()
	r, due, first, fixed := a.watch.round, a.watch.renewAt, a.watch.onlyTopUp, a.fixed
	soon := now.Mono.Add(w.slack())
	w.mu.Unlock()
	switch {
	case r != nil:
		wait := r.expireAnswers()
		w.mu.Lock()
		r.answersDue = now.Mono.Add(wait)
		w.mu.Unlock()

	// 3. A renewal is due.
	case due <= soon && first && w.isOnAllNodes(a, now):
	case due <= soon && fixed:
		w.q.topUp(a)
		w.plan(a, clock.Never)
	case due <= soon:
		w.renew(a, max(0, now.Mono.Sub(due)))
	}
	w.schedule(a)
}

// isOnAllNodes returns whether all nodes hold a new lock. If so, it plans the first renewal.
func (w *watchdog) isOnAllNodes(a *acquisition, now clock.Instant) bool {
	a.mu.Lock()
	full := a.holding(now, w.q.voters.Votes) == len(a.grants)
	began := a.began.Mono
	a.mu.Unlock()
	if full {
		w.plan(a, w.nextRenewal(a, began))
	}
	return full
}

// nextRenewal returns when to renew a lock that was confirmed at the given time: a third of the TTL later, less a random part, so that
// locks taken together spread out.
func (w *watchdog) nextRenewal(a *acquisition, confirmed clock.Mono) clock.Mono {
	t := a.currentTerms()
	if t.fixed {
		return clock.Never
	}
	third := t.ttl / 3
	return confirmed.Add(third - rand.N(third/8+1))
}

// nextTry returns when to repeat a renewal that has just failed.
func (w *watchdog) nextTry(a *acquisition) clock.Mono {
	soon := min(time.Second, a.currentTerms().ttl/10)
	return w.q.clock.Mono().Add(soon/2 + rand.N(soon/2+1))
}

// retry takes over a renewal that has failed in the caller's goroutine.
func (w *watchdog) retry(a *acquisition) {
	w.plan(a, w.nextTry(a))
	w.schedule(a)
}

func (w *watchdog) plan(a *acquisition, at clock.Mono) {
	w.mu.Lock()
	a.watch.renewAt, a.watch.onlyTopUp = at, false
	w.mu.Unlock()
}

// renew starts a renewal. renewalDone ends it, in the goroutine that brings the deciding answer.
func (w *watchdog) renew(a *acquisition, late time.Duration) {
	w.q.warnIfDropped(a)
	r := w.q.newRenewal(a, a.currentTerms().ttl)
	r.watchdog, r.lateness = w, late
	for {
		seen := w.q.counters.maxLateness.Load()
		if int64(late) <= seen || w.q.counters.maxLateness.CompareAndSwap(seen, int64(late)) {
			break
		}
	}
	w.mu.Lock()
	a.watch.round, a.watch.onlyTopUp, r.answersDue = r, false, w.q.clock.Mono().Add(r.Timeout)
	a.watch.renewAt = clock.Never // until renewalDone, or renewBy
	w.mu.Unlock()
	r.enqueue(nil)
}

// renewalDone plans the next renewal: a third of the TTL after the start of one that succeeded, soon after one that failed.
func (w *watchdog) renewalDone(r *round) {
	alive, err := w.q.finishRenewal(r)
	var next clock.Mono
	if err == nil {
		next = w.nextRenewal(r.acq, r.start.Mono)
	} else {
		next = w.nextTry(r.acq)
	}
	w.mu.Lock()
	r.acq.watch.round, r.acq.watch.renewAt = nil, min(r.acq.watch.renewAt, next)
	w.mu.Unlock()
	if alive {
		w.schedule(r.acq)
	}
}

type watchHeap []*acquisition

func (h watchHeap) Len() int           { return len(h) }
func (h watchHeap) Less(i, j int) bool { return h[i].watch.next < h[j].watch.next }
func (h watchHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].watch.index, h[j].watch.index = int32(i), int32(j)
}
func (h *watchHeap) Push(x any) {
	x.(*acquisition).watch.index = int32(len(*h))
	*h = append(*h, x.(*acquisition))
}
func (h *watchHeap) Pop() any {
	old := *h
	x := old[len(old)-1]
	old[len(old)-1] = nil
	*h = old[:len(old)-1]
	x.watch.index = -1
	return x
}
