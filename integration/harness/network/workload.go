//go:build linux

package network

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/harness"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	callEvery  = time.Second // in each running pool
	holders    = 2           // the first running pools also hold a lock from start to end
	rivalEvery = 2 * time.Second
)

// crowd is how many pools each library has. An address has room for 256.
type crowd struct {
	running      int
	newPoolEvery time.Duration
}

// Cases share the machine, and their TLS handshakes can saturate it. So only random loss, whose
// comparison needs a large sample, gets many pools.
var (
	few  = crowd{running: 6, newPoolEvery: 1700 * time.Millisecond}
	many = crowd{running: 16, newPoolEvery: 600 * time.Millisecond}
)

// workload is the pools of one library. Its calls follow a timetable, and do not wait for earlier
// ones: otherwise the library that fails faster would make, and fail, more calls.
type workload struct {
	t       testing.TB // this group is set by connect, then read-only
	site    *site
	crowd   crowd
	lib     int
	history *redlocktest.History
	running []*pool
	held    context.Context // its end lets the holders unlock
	unlock  context.CancelFunc

	calling sync.WaitGroup // ends with the timetable
	holding sync.WaitGroup // ends with held

	mu   sync.Mutex // guards the field below
	cost Cost
}

// connect returns once each running pool has had a lock, and the holders have theirs.
func connect(t testing.TB, s *site, c crowd, lib int) *workload {
	w := &workload{t: t, site: s, crowd: c, lib: lib, history: redlocktest.NewHistory()}
	w.held, w.unlock = context.WithCancel(t.Context())
	for i := range c.running {
		p, err := w.open(i)
		require.NoError(t, err)
		require.Empty(t, p.lockFree(time.Now()).Example, "before the event")
		w.running = append(w.running, p)
	}
	for i := range holders {
		require.Empty(t, w.hold(w.running[i], i).Example, "before the event")
	}
	return w
}

// start plans the calls of an event, and returns at once.
func (w *workload) start(lasts time.Duration) {
	every := func(pause time.Duration, call func(n int)) {
		for n := range int(lasts / pause) {
			w.calling.Go(func() {
				at := time.Duration(n+1) * pause
				if harness.Sleep(w.t.Context(), time.Until(w.site.began.Add(at))) {
					w.site.noteDelay(at)
					call(n)
				}
			})
		}
	}
	pools := len(w.running)
	w.cost.Running, w.cost.New = make([]Calls, pools), make([]Calls, lasts/w.crowd.newPoolEvery)
	every(callEvery/time.Duration(pools), func(n int) {
		w.count(&w.cost.Running[n%pools], w.running[n%pools].lockFree(time.Now()))
	})
	every(w.crowd.newPoolEvery, func(n int) {
		// Opening is part of the call, because go-redis looks a name up as it makes a client.
		opening := time.Now()
		if p, err := w.open(pools + n); assert.NoError(w.t, err) {
			w.count(&w.cost.New[n], p.lockFree(opening))
			_ = p.close() // keys that it cannot release expire
		}
	})
	// Rivals give the check for two owners something to find, and their calls are not counted. Of a
	// holder and its rival, one has an odd number, so a split separates them.
	every(rivalEvery/holders, func(n int) { w.hold(w.running[holders+1+n%holders], n%holders) })
}

// stop closes the pools, and returns the cost without the dials. The calls must have ended.
func (w *workload) stop() Cost {
	w.unlock()
	w.holding.Wait()
	for _, p := range w.running {
		w.holding.Go(func() { _ = p.close() })
	}
	w.holding.Wait()
	for _, rec := range w.history.Records() {
		if rec.Kind == redlocktest.Lost {
			w.cost.Lost++
		}
	}
	return w.cost
}

func (w *workload) open(pool int) (*pool, error) {
	return open(libraries[w.lib], w.site.urls(w.lib, pool), w.history.Client(fmt.Sprint("pool-", pool)))
}

// hold tries for the resource of a holder, and returns with TryLock. A lock is kept until stop.
func (w *workload) hold(p *pool, holder int) Calls {
	result := make(chan Calls, 2)
	w.holding.Go(func() {
		result <- p.lock(time.Now(), fmt.Sprint("held-", holder), func() {
			result <- Calls{Made: 1}
			<-w.held.Done()
		})
	})
	return <-result
}

func (w *workload) count(sum *Calls, c Calls) {
	w.mu.Lock()
	defer w.mu.Unlock()
	*sum = Sum(*sum, c)
}
