package integration_test

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/timing"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestAHolderFrozenPastItsTTLKnowsAtTheFirstCall(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		const ttl = time.Second
		h := r.holder(r.URLs(), ttl)
		got := h.ask("try")
		require.True(t, got.Held, got.Err)
		eventually(t, patience, "it is renewed", func() error {
			got = h.ask("report")
			return is(got.Calls > 500)
		})
		require.True(t, got.Valid)
		require.Zero(t, got.Wrong)

		// The holder is frozen and its keys expire. Another client acquires and releases the lock.
		h.freeze()
		rival := r.pool(redlock.WithTTL(ttl))
		frozen := time.Now()
		l, err := rival.Lock(bg, "a")
		require.NoError(t, err)
		require.NoError(t, l.Unlock(bg))
		eventually(t, ttl, "the keys of both its locks have run out", func() error { return none(r.keys()) })
		throughout(t, time.Until(frozen.Add(ttl+ttl/2)), func() error { return none(r.keys()) })
		h.thaw()

		throughout(t, 2*ttl, func() error {
			if n := r.owners("lock:a", got.Token); n > 0 {
				return fmt.Errorf("taken again on %d nodes", n)
			}
			return nil
		})
		eventually(t, slack, "the loss is told", func() error {
			got = h.ask("report")
			require.False(t, got.Valid, "valid after a rival has had the lock")
			require.False(t, got.Revived, "Valid was true at the first call after the freeze, or later")
			require.Zero(t, got.Wrong)
			return is(got.Told)
		})
		require.Greater(t, got.Frozen, ttl, "else the test shows nothing")
		require.Contains(t, got.Err, "lost")
	})
}

func TestGrantedAndFrozenPastTheTTLIsNoLock(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		const ttl = 2 * time.Second
		proxies, urls := r.behindProxies()
		h := r.holder(urls, ttl)

		// 1. All nodes grant the lock, and the holder is frozen before it gets their answers.
		proxies.delay(time.Minute)
		h.tell("try")
		eventually(t, nodeTimeout, "granted by all", func() error {
			for i := range r.Len() {
				if r.Server(i).Client().Exists(bg, "lock:a").Val() == 0 {
					return errNotYet
				}
			}
			return nil
		})
		h.freeze()
		proxies.delay(0) // the grants now wait in its sockets

		// 2. The grants expire before the holder continues.
		eventually(t, ttl+slack, "the keys have run out", func() error { return none(r.keys()) })
		h.thaw()
		got := h.hear()
		require.False(t, got.Held)
		require.Contains(t, got.Err, "no quorum")
	})
}

func TestALossIsToldInTimeByABusyProcess(t *testing.T) { // GOMAXPROCS=1, forced GC
	onEvery(t, func(t *testing.T, r *rig) {
		const ttl = time.Second
		p := r.pool(redlock.WithTTL(ttl))
		l := mustLock(t, p)
		asked := mustAcquire(t, p, "asked")

		ctx, stop := context.WithCancel(bg)
		var busy sync.WaitGroup
		defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
		defer busy.Wait()
		defer stop()
		work := func(f func()) {
			busy.Go(func() {
				for ctx.Err() == nil {
					f()
				}
			})
		}
		work(runtime.GC)
		work(func() {
			n := 0
			for range 10_000_000 {
				n++
			}
			runtime.KeepAlive(n)
		})

		busy.Go(func() { tillLost(t, asked) }) // the whole time, beside the watchdog's own report
		renewals(t, p, 6)
		r.freeze(majority...)
		late := awaitLoss(t, l)
		t.Log("the loss was told after the deadline by", late)
		assert.Less(timing.Sensitive(t), late, 5*slack, "a scheduler's delay, not a renewal's")
		require.ErrorIs(t, l.Err(), redlock.ErrLost)
		require.False(t, l.Valid())
	})
}

func TestALossIsToldInTimeUnderACPUQuota(t *testing.T) { // 10 % of a CPU
	onEvery(t, func(t *testing.T, r *rig) {
		const ttl = 2 * time.Second
		h := r.holder(r.URLs(), ttl)
		got := h.ask("try")
		require.True(t, got.Held, got.Err)

		// A quota lets a process that uses it up run for 10 ms of every 100.
		stop := make(chan struct{})
		var quota sync.WaitGroup
		defer quota.Wait()
		defer close(stop)
		quota.Go(func() {
			for {
				h.stop()
				select {
				case <-stop:
					h.thaw()
					return
				case <-time.After(90 * time.Millisecond):
				}
				h.thaw()
				<-time.After(10 * time.Millisecond)
			}
		})
		eventually(t, 2*ttl, "it outlives its TTL by renewals", func() error { return is(h.ask("report").Calls > 150) })
		r.freeze(majority...)
		frozen := time.Now()
		eventually(t, 2*ttl, "both locks are lost", func() error {
			expired := time.Since(frozen) > ttl
			got = h.ask("report")
			require.False(t, got.Valid && expired, "valid for more than a TTL without a majority")
			return is(got.Told && !got.Valid)
		})
		t.Logf("the loss was told after the deadline by %v; Valid was called %d times, with a pause of up to %v", got.Late, got.Calls, got.Frozen)
		assert.Less(timing.Sensitive(t), got.Late, 3*slack, "one pause of the quota, and the machine's own")
		require.Zero(t, got.Wrong)
		require.False(t, got.Revived)
	})
}
