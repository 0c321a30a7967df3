package locking

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/redlock/redlock"
	. "github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestAHolderFrozenPastItsTTLKnowsAtTheFirstCall(t *testing.T) {
	r := NewRig(t)
	const ttl = 2 * time.Second
	h := startHolder(t, r, r.URLs(), ttl)
	got := h.ask("get")
	require.True(t, got.Held, got.Err)
	Eventually(t, "it is renewed", func() error {
		got = h.ask("report")
		return Is(got.Calls > 1000)
	})
	require.True(t, got.Valid)
	require.Zero(t, got.Wrong)

	// The holder is frozen and its keys expire. Another client acquires and releases the lock.
	h.freeze()
	rival := r.Pool(redlock.WithTTL(ttl))
	frozen := time.Now()
	require.NoError(t, MustLock(t, rival).Unlock(bg))
	Soon(t, ttl, "the keys of both its locks have run out", r.NoKeys)
	Throughout(t, time.Until(frozen.Add(ttl+ttl/2)), r.NoKeys)
	h.thaw()

	Throughout(t, ttl, func() error {
		if n := r.Owners("lock:a", got.Token); n > 0 {
			return fmt.Errorf("taken again on %d nodes", n)
		}
		return nil
	})
	Soon(t, Slack, "the loss is told", func() error {
		got = h.ask("report")
		require.False(t, got.Valid, "valid after a rival has had the lock")
		require.False(t, got.Revived, "Valid was true at the first call after the freeze, or later")
		require.Zero(t, got.Wrong)
		return Is(got.Told)
	})
	require.Greater(t, got.Frozen, ttl, "else the test shows nothing")
	require.Contains(t, got.Err, "lost")
}

func TestGrantedAndFrozenPastTheTTLIsNoLock(t *testing.T) {
	r := NewRig(t)
	const ttl = 2 * time.Second
	proxies, urls := r.BehindProxies()
	h := startHolder(t, r, urls, ttl)

	// 1. All nodes grant the lock, and the holder is frozen before it gets their answers.
	proxies.Delay(time.Minute)
	h.tell("try")
	for _, c := range r.Clients() {
		Until(t, "granted by all", func() bool { return c.Exists(bg, "lock:a").Val() == 1 })
	}
	h.freeze()
	proxies.Delay(0) // the grants now wait in its sockets

	// 2. The grants expire before the holder continues.
	Soon(t, ttl+Slack, "the keys have run out", r.NoKeys)
	h.thaw()
	got := h.hear()
	require.False(t, got.Held)
	require.Contains(t, got.Err, "no quorum")
}

func TestALossIsToldInTimeByABusyProcess(t *testing.T) { // GOMAXPROCS=1, forced GC
	r := NewRig(t, Timed)
	const ttl = time.Second
	p := r.Pool(redlock.WithTTL(ttl))
	l := MustLock(t, p)
	asked := MustAcquire(t, p, "asked")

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
	AwaitRenewals(t, p, 6)
	r.Freeze(Majority...)
	late := AwaitLoss(t, l)
	t.Log("the loss was told after the deadline by", late)
	OnTime(t, late, 5*Slack, "a scheduler's delay, not a renewal's")
	require.ErrorIs(t, l.Err(), redlock.ErrLost)
	require.False(t, l.Valid())
}

func TestALossIsToldInTimeUnderACPUQuota(t *testing.T) { // 10 % of a CPU
	r := NewRig(t, Timed)
	const ttl = 2 * time.Second
	h := startHolder(t, r, r.URLs(), ttl)
	got := h.ask("get")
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
	Soon(t, 2*ttl, "it outlives its TTL by renewals", func() error { return Is(h.ask("report").Calls > 150) })
	r.Freeze(Majority...)
	frozen := time.Now()
	Soon(t, 2*ttl, "both locks are lost", func() error {
		expired := time.Since(frozen) > ttl
		got = h.ask("report")
		require.False(t, got.Valid && expired, "valid for more than a TTL without a majority")
		return Is(got.Told && !got.Valid)
	})
	t.Logf("the loss was told after the deadline by %v; Valid was called %d times, with a pause of up to %v", got.Late, got.Calls, got.Frozen)
	OnTime(t, got.Late, 3*Slack, "one pause of the quota, and the machine's own")
	require.Zero(t, got.Wrong)
	require.False(t, got.Revived)
}

// tillLost calls Valid until it returns false. It fails the test if Valid returns true after the
// deadline.
func tillLost(t *testing.T, l *redlock.Lock) {
	for until, asked := Deadline(l, time.Time{}), time.Now(); l.Valid(); asked = time.Now() {
		until = Deadline(l, until)
		if !assert.LessOrEqual(t, asked.Sub(until), accuracy, "Valid after the deadline") {
			return
		}
		time.Sleep(time.Millisecond)
	}
}

// A planned failover pauses writes. New connections answer meanwhile, and are of no use.
func TestAPauseOfWritesFailsNoCall(t *testing.T) {
	r := NewRig(t, Timed)
	p := r.WarmPool()
	l := MustLock(t, p)
	r.AwaitOwners(l, 5)
	if r.Server(0).Client().Do(bg, "client", "pause", 0, "write").Err() != nil {
		t.Skip("CLIENT PAUSE WRITE needs Redis 6.2")
	}
	r.Do(All, "client", "pause", 2000, "write")
	require.NoError(timing.Sensitive(t), l.Unlock(bg))
	for _, n := range p.Stats().Nodes {
		require.LessOrEqual(t, n.Reconnects, uint64(1))
	}
}
