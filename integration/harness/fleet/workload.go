package fleet

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"
)

// rivals is how many waiting pools share a resource.
const rivals = 4

// Mix says how many pools do what, after their first lock.
type Mix struct {
	Waiting int // take turns at a resource, in groups of four
	Locking int // take a free lock every 5 s
	Idle    int // make no call
}

// Pools returns the size of the fleet.
func (m Mix) Pools() int { return m.Waiting + m.Locking + m.Idle }

// workload is the running pools of a fleet.
type workload struct {
	members []*member
	waiting []*member // the first of them; neighbours are rivals
	cancel  context.CancelFunc
	working sync.WaitGroup // ends with cancel
}

// startWorkload gives each pool a goroutine. They begin one after the other, a gap apart.
func startWorkload(pools []pool, mix Mix, gap time.Duration) *workload {
	ctx, cancel := context.WithCancel(context.Background())
	w := &workload{cancel: cancel}
	id := rand.Uint64() // an earlier workload may have left keys
	for i, p := range pools {
		m := &member{pool: p}
		w.members = append(w.members, m)
		w.working.Go(func() {
			m.start(ctx)
			switch {
			case i < mix.Waiting:
				m.keepWaiting(ctx, fmt.Sprint("shared-", id, "-", i/rivals))
			case i < mix.Waiting+mix.Locking:
				m.keepLocking(ctx)
			}
		})
		time.Sleep(gap)
	}
	w.waiting = w.members[:mix.Waiting]
	return w
}

// stop closes all pools, and returns once their goroutines have ended.
func (w *workload) stop() {
	w.cancel()
	for _, m := range w.members {
		w.working.Go(func() { _ = m.pool.Close() }) // keys that it cannot release expire
	}
	w.working.Wait()
}

// takeCalls returns the counts of all pools, and resets them.
func (w *workload) takeCalls() (sum Calls) {
	for _, m := range w.members {
		c := m.takeCalls()
		sum.Made += c.Made
		sum.Failed += c.Failed
		sum.Example = cmp.Or(sum.Example, c.Example)
	}
	return sum
}
