package bench

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	hotWork   = 5 * time.Millisecond  // under the lock
	hotPause  = 20 * time.Millisecond // without it, redsync's last owner would win every time
	hotLeadIn = 3 * time.Second       // not measured: the pools join during its first half
	hotWindow = 12 * time.Second
)

// BenchmarkFleetHot measures pools that all want one resource on three servers, with one caller
// each. It fails if two of them hold the lock together.
func BenchmarkFleetHot(b *testing.B) {
	t := newTable("pools", "library", "locks/s", "vs redsync", "p99 wait", "vs redsync",
		"pools without a lock", "acquires/lock", "commands/lock",
		"servers' cores", "clients' cores")
	defer t.print()
	for _, pools := range []int{10, 200, 1000} {
		b.Run(fmt.Sprint("pools=", pools), func(b *testing.B) {
			results := forEachLibrary(b, func(b *testing.B, library string) hotResult {
				s := setUp{nodes: 3}.start(b)
				f := s.open(b, library, pools)
				f.connect(b, time.Second)
				return measureHot(b, s, f)
			})
			for _, library := range slices.Sorted(maps.Keys(results)) {
				r, peer := results[library], results[redsyncName]
				t.add(pools, library, r.perSec, versus(r.perSec, peer.perSec),
					r.p99, versus(r.p99, peer.p99), r.starved, decimal(r.acquires), r.commands,
					decimal(r.serverCores), decimal(r.clientCores))
			}
		})
	}
}

type hotResult struct {
	perSec                   float64
	p99                      time.Duration
	starved                  int     // pools that got no lock
	acquires, commands       float64 // for each lock and server
	serverCores, clientCores float64 // of all servers, and of this process
}

func measureHot(b *testing.B, s site, f fleet) (r hotResult) {
	// 1. The callers keep the time themselves: a saturated process may not run us for a minute.
	hot := hotResource{from: time.Now().Add(hotLeadIn)}
	ctx, cancel := context.WithDeadline(b.Context(), hot.from.Add(hotWindow))
	defer cancel()
	locks, waits := make([]int, len(f)), make([][]time.Duration, len(f))
	var callers sync.WaitGroup // ends with ctx
	for i, m := range f {
		callers.Go(func() {
			time.Sleep(f.share(i, hotLeadIn/2))
			locks[i], waits[i] = hot.contend(ctx, m.wait)
		})
	}

	// 2. Read the counters after all callers have joined the queue, and before they leave it.
	time.Sleep(time.Until(hot.from))
	before := hot.read(b, s, f)
	time.Sleep(time.Until(hot.from.Add(hotWindow - time.Second)))
	after := hot.read(b, s, f)
	callers.Wait()
	require.Zero(b, hot.overlaps.Load(), "times that the lock had two owners")
	b.ReportMetric(float64(hot.failed.Load()), "failed_calls")

	// 3. Divide.
	r.perSec = float64(hot.locks.Load()) / hotWindow.Seconds()
	r.p99 = quantile(slices.Concat(waits...), 0.99)
	r.starved = len(slices.DeleteFunc(locks, func(n int) bool { return n > 0 }))
	between, seconds := float64(after.locks-before.locks), after.at.Sub(before.at).Seconds()
	r.acquires = (after.acquires - before.acquires) / between
	r.commands = after.server.each(before.server, between).commands
	r.serverCores = after.server.each(before.server, seconds).micros / 1e6 * float64(s.nodes)
	r.clientCores = (after.client - before.client).Seconds() / seconds
	return r
}

// hotResource is what the callers share.
type hotResource struct {
	from time.Time // when locks begin to count; read-only

	locks, owners, overlaps, failed atomic.Int64
}

// contend is one caller. Its waits include the one that ctx cuts short, or else a library would
// gain by starving callers. A failed call does not end a wait.
func (h *hotResource) contend(ctx context.Context, l locker) (locks int, waits []time.Duration) {
	for since := time.Now(); ; time.Sleep(hotPause) {
		unlock, err := l.lock(ctx, "hot")
		if ctx.Err() != nil {
			return locks, append(waits, time.Since(since))
		}
		if err != nil {
			h.failed.Add(1)
			continue
		}
		if time.Now().After(h.from) {
			h.locks.Add(1)
			locks, waits = locks+1, append(waits, time.Since(since))
		}
		if h.owners.Add(1) > 1 {
			h.overlaps.Add(1)
		}
		time.Sleep(hotWork)
		h.owners.Add(-1)
		err = unlock()
		if err != nil && ctx.Err() == nil {
			h.failed.Add(1)
		}
		since = time.Now().Add(hotPause)
	}
}

// hotReading is the counters at one moment.
type hotReading struct {
	at       time.Time
	client   time.Duration // processor time
	server   serverWork
	locks    int64
	acquires float64
}

func (h *hotResource) read(b testing.TB, s site, f fleet) hotReading {
	r := hotReading{time.Now(), cpu(), workOf(b, s.masters...), h.locks.Load(), f.acquires()}
	if f[0].pool == nil {
		r.acquires = r.server.sets
	}
	return r
}

// acquires returns how many rounds of acquires redlock's pools have ended. It asks all at once:
// in a saturated process, each call may have to wait for the scheduler.
func (f fleet) acquires() float64 {
	var n atomic.Uint64
	f.atOnce(func(_ int, m member) {
		if m.pool != nil {
			s := m.pool.Stats()
			n.Add(s.Acquired + s.Denied + s.NoQuorum)
		}
	})
	return float64(n.Load())
}
