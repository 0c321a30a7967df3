package redlocktest

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	clocks "github.com/redlock/redlock/internal/clock"
	"github.com/stretchr/testify/require"
)

// openPool makes a pool, and closes it when the test ends.
func openPool(t testing.TB, nodes *Nodes) *redlock.Pool {
	t.Helper()
	pool, err := redlock.New(nodes.Clients(), roomy)
	require.NoError(t, err)
	t.Cleanup(func() { _ = pool.Close() })
	return pool
}

// recording is a history, its client "a", and three nodes in virtual time.
type recording struct {
	*History
	t       *testing.T
	a       *Recorder
	nodes   []*Node
	clients []*redis.Client
}

func record(t *testing.T, test func(t *testing.T, h *recording)) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		h := &recording{t: t, History: NewHistory(WithClock(func() time.Duration { return time.Since(start) }))}
		h.a = h.Client("a")
		nodes := Start(t, 3)
		h.nodes, h.clients = nodes.All(), nodes.Clients()
		time.Sleep(time.Second)
		test(t, h)
	})
}

func (h *recording) open(opts ...redlock.Option) *redlock.Pool {
	pool, err := redlock.New(h.clients, opts...)
	require.NoError(h.t, err)
	h.t.Cleanup(func() { _ = h.a.Close(pool) })
	return pool
}

// after lets time pass, and returns all records of these kinds.
func (h *recording) after(d time.Duration, kinds ...Kind) []Record {
	time.Sleep(d)
	synctest.Wait()
	return only(h.Records(), kinds...)
}

// only returns the records of these kinds.
func only(records []Record, kinds ...Kind) []Record {
	return slices.DeleteFunc(slices.Clone(records), func(r Record) bool { return !slices.Contains(kinds, r.Kind) })
}

func kindsOf(records []Record) []Kind {
	var kinds []Kind
	for _, r := range records {
		kinds = append(kinds, r.Kind)
	}
	return kinds
}

func TestALockIsRecordedFromAcquireToRelease(t *testing.T) { record(t, testWholeLock) }

func testWholeLock(t *testing.T, h *recording) {
	for _, n := range h.nodes {
		n.Delay(time.Millisecond)
	}
	ctx, pool, store, before := t.Context(), h.open(), NewStore(), h.Now()
	l, err := h.a.Lock(ctx, pool, "r")
	require.NoError(t, err)
	require.True(t, l.Check())
	require.NoError(t, l.Write(ctx, store))
	require.NoError(t, l.Unlock(ctx))
	require.False(t, l.Check(), "and not recorded")
	_, err = store.Increment(ctx, "r", l.Fence()+1)
	require.NoError(t, err)
	require.ErrorIs(t, l.Write(ctx, store), ErrStale)

	all := h.Records()
	require.Equal(t, []Kind{Acquired, Checked, Wrote, Releasing, Released, WriteRefused}, kindsOf(all))
	for _, rec := range all {
		require.Equal(t, "a", rec.Client)
		require.Equal(t, l.Token(), rec.Hold)
		require.Equal(t, []string{"r"}, rec.Resources)
		require.Equal(t, l.Fence(), rec.Fence)
	}
	require.GreaterOrEqual(t, all[0].Began, before)
	require.Greater(t, all[0].At, all[0].Began)
	validity := 30*time.Second - 302*time.Millisecond - clocks.New().Tick()
	require.Greater(t, all[0].Deadline, all[0].Began+validity-time.Millisecond)
	require.LessOrEqual(t, all[0].Deadline, all[0].At+validity)
	require.InDelta(t, all[0].Deadline, all[1].Deadline, float64(time.Millisecond), "valid until then, it said")
	require.EqualValues(t, 1, all[2].Value)
	require.Equal(t, all[3].At, all[4].Began)
	require.InDelta(t, all[0].Deadline, all[3].Deadline, float64(time.Millisecond), "still valid when Unlock was called")
}

func TestAFailedCallIsRecorded(t *testing.T) {
	ctx := testContext(t)
	pool := openPool(t, Start(t, 3))
	h := NewHistory()
	l, err := h.Client("a").MultiLock(ctx, pool, []string{"s", "r"})
	require.NoError(t, err)
	_, err = h.Client("b").TryLock(ctx, pool, "r")
	require.ErrorIs(t, err, redlock.ErrHeld)
	_, err = h.Client("b").TryMultiLock(ctx, pool, []string{"s"})
	require.ErrorIs(t, err, redlock.ErrHeld)
	require.NoError(t, l.Unlock(ctx))
	all := h.Records()
	require.Equal(t, []Kind{Acquired, Failed, Failed, Releasing, Released}, kindsOf(all))
	require.Equal(t, []string{"r", "s"}, all[0].Resources)
	require.Contains(t, all[1].Text, "held by ")
	require.Positive(t, all[1].Began)
}

func TestALossIsRecordedWithItsCauseAndDeadline(t *testing.T) {
	for name, c := range map[string]struct {
		opt    redlock.LockOption
		freeze int
		text   string
	}{
		"lease":    {redlock.WithLease(time.Second), 0, LeaseEnded},
		"max hold": {redlock.WithMaxHold(time.Second), 0, MaxHoldReached},
		"no node":  {redlock.WithTTL(time.Second), 2, "lost: "},
	} {
		t.Run(name, func(t *testing.T) {
			record(t, func(t *testing.T, h *recording) {
				hd, err := h.a.Lock(t.Context(), h.open(redlock.WithTTL(4*time.Second)), name, c.opt)
				require.NoError(t, err)
				for _, n := range h.nodes[:c.freeze] {
					n.Freeze()
					defer n.Thaw()
				}
				lost := h.after(2*time.Second, Lost)
				require.Len(t, lost, 1)
				require.Contains(t, lost[0].Text, c.text)
				require.Equal(t, hd.Token(), lost[0].Hold)
				require.Equal(t, lost[0].Deadline, lost[0].At)
			})
		})
	}
}

func TestALossThatOnlyOneSignalReportsIsLate(t *testing.T) {
	for name, missing := range map[string]string{"lost": "Context did not end", "context": "Lost was not closed"} {
		t.Run(name, func(t *testing.T) {
			record(t, func(t *testing.T, h *recording) {
				lock, err := h.open().Lock(t.Context(), "r", redlock.WithLease(5*time.Second))
				require.NoError(t, err)
				l := h.a.addLock(lock, time.Second)
				l.mu.Lock()
				l.ended = true // its own goroutine sees both signals; this test does not check it
				l.mu.Unlock()
				one := &RecordedLock{Lock: lock, recorder: h.a, resources: l.resources, deadline: l.deadline, unlocked: make(chan struct{})}
				lost, dead := l.Lost(), l.Context().Done()
				if name == "lost" {
					dead = make(chan struct{})
				} else {
					lost = make(chan struct{})
				}
				go one.watch(lost, dead)
				// If a goroutine were left, the bubble would not end.
				told := h.after(10*time.Second, Lost)
				require.Len(t, told, 1)
				require.Equal(t, l.deadline+time.Second, told[0].At)
				require.Contains(t, told[0].Text, missing)
				require.Error(t, h.CheckHonest(500*time.Millisecond))
			})
		})
	}
}

func TestAnUnknownLossReasonIsRecordedAsItIs(t *testing.T) {
	require.Equal(t, LeaseEnded, lossText(&redlock.LostError{Reason: redlock.LossLease}))
	require.Equal(t, MaxHoldReached, lossText(&redlock.LostError{Reason: redlock.LossMaxHold}))
	require.Contains(t, lossText(&redlock.LostError{Reason: "another"}), "another")
	require.Equal(t, "redlock: lock lost", lossText(redlock.ErrLost))
}

func TestRenewalsAreRecorded(t *testing.T) {
	for name, observed := range map[string]bool{"as they happen": true, "without an observer": false} {
		t.Run(name, func(t *testing.T) {
			record(t, func(t *testing.T, h *recording) {
				opts := []redlock.Option{redlock.WithTTL(200 * time.Millisecond)}
				if observed {
					opts = append(opts, redlock.WithObserver(h.a.Observer()))
				}
				l, err := h.a.Lock(t.Context(), h.open(opts...), "r")
				require.NoError(t, err)
				require.GreaterOrEqual(t, len(h.after(time.Second, Extended)), 3)
				require.NoError(t, l.Extend(t.Context()))
				require.NoError(t, l.Unlock(t.Context()))
				deadline := only(h.Records(), Acquired)[0].Deadline
				for _, rec := range only(h.Records(), Extended) {
					require.Greater(t, rec.Deadline, deadline)
					require.Less(t, rec.At, deadline+time.Second)
					deadline = rec.Deadline
				}
			})
		})
	}
}

func TestEventsAboutNodesAreRecorded(t *testing.T) {
	record(t, func(t *testing.T, h *recording) {
		_, err := h.a.Lock(t.Context(), h.open(redlock.WithObserver(h.a.Observer())), "r")
		require.NoError(t, err)
		before := len(h.after(time.Second, NodeEvent))
		h.nodes[0].FlushAll()
		events := h.after(2*time.Minute, NodeEvent)[before:]
		require.Len(t, events, 2)
		for i, text := range []string{"vote lost", "vote back"} {
			require.Equal(t, Record{At: events[i].At, Kind: NodeEvent, Client: "a", Node: h.clients[0].Options().Addr, Text: text}, events[i])
		}
	})
}

func TestCloseRecordsTheReleaseOfAllLocks(t *testing.T) {
	ctx := testContext(t)
	h := NewHistory()
	r := h.Client("a")
	pool := openPool(t, Start(t, 3))
	for _, name := range []string{"r", "s"} {
		_, err := r.Lock(ctx, pool, name)
		require.NoError(t, err)
	}
	require.NoError(t, r.Close(pool))
	require.Equal(t, []Kind{Acquired, Acquired, Releasing, Releasing, ClientEnded}, kindsOf(h.Records()))
}

func TestAPoolThatIsClosedOtherwiseLeavesNoGoroutine(t *testing.T) {
	ctx := testContext(t)
	h := NewHistory()
	nodes, err := New(3)
	require.NoError(t, err)
	pool := openPool(t, nodes)
	_, err = h.Client("a").Lock(ctx, pool, "r")
	require.NoError(t, err)
	require.NoError(t, pool.Close())
	require.NoError(t, nodes.Close())
	requireNoGoroutines(t)
	require.Equal(t, []Kind{Acquired}, kindsOf(h.Records()), "nobody knows when it was given back")
}

func TestTheDelayOfTimersIsMeasured(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		var frozen atomic.Int64 // virtual time never lags, so the history's clock jumps instead
		h := NewHistory(WithClock(func() time.Duration { return time.Since(start) + time.Duration(frozen.Load()) }))
		ctx, cancel := context.WithCancel(t.Context())
		go h.Client("a").MeasureDelay(ctx)
		time.Sleep(1505 * time.Millisecond)
		synctest.Wait()
		frozen.Store(int64(3 * time.Second))
		time.Sleep(1600 * time.Millisecond)
		cancel()
		synctest.Wait()
		ms := time.Millisecond
		require.Equal(t, []Record{
			{At: 1000 * ms, Kind: Delayed, Client: "a"},
			{At: 4510 * ms, Kind: Frozen, Client: "a", Began: 1500 * ms},
			{At: 4510 * ms, Kind: Delayed, Client: "a", Began: 1000 * ms},
			{At: 5510 * ms, Kind: Delayed, Client: "a", Began: 4510 * ms},
			{At: 6105 * ms, Kind: Delayed, Client: "a", Began: 5510 * ms},
		}, h.Records())
	})
}

func TestTheLastPauseOfAProcessIsRecorded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		var frozen atomic.Int64
		h := NewHistory(WithClock(func() time.Duration { return time.Since(start) + time.Duration(frozen.Load()) }))
		ctx, cancel := context.WithCancel(t.Context())
		go h.Client("a").MeasureDelay(ctx)
		time.Sleep(505 * time.Millisecond)
		synctest.Wait()
		frozen.Store(int64(time.Second))
		cancel() // before the next timer
		synctest.Wait()
		ms := time.Millisecond
		require.Equal(t, []Record{{At: 1505 * ms, Kind: Frozen, Client: "a", Began: 500 * ms}, {At: 1505 * ms, Kind: Delayed, Client: "a"}}, h.Records())
	})
}

// An overloaded process often stalls just when the measurement has woken up, or while it writes a
// record.
func TestAPauseBetweenTwoTimersIsRecorded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ms = time.Millisecond
		start := time.Now()
		var frozen atomic.Int64
		h := NewHistory(WithClock(func() time.Duration {
			now := time.Since(start) + time.Duration(frozen.Load())
			if now == 100*ms {
				frozen.Store(int64(500 * ms)) // after this reading
			}
			return now
		}))
		ctx, cancel := context.WithCancel(t.Context())
		go h.Client("a").MeasureDelay(ctx)
		time.Sleep(205 * ms)
		cancel()
		synctest.Wait()
		require.Contains(t, h.Records(), Record{At: 610 * ms, Kind: Frozen, Client: "a", Began: 100 * ms})
	})
}

func TestRecordingWorksInVirtualTime(t *testing.T) {
	record(t, func(t *testing.T, h *recording) {
		pool := h.open(redlock.WithTTL(9*time.Second), redlock.WithObserver(h.a.Observer()))
		l, err := h.a.Lock(t.Context(), pool, "r", redlock.WithMaxHold(time.Minute))
		require.NoError(t, err)
		require.Greater(t, len(h.after(2*time.Minute, Extended)), 10)
		require.False(t, l.Check())
		require.NoError(t, h.a.Close(pool))
		lost := only(h.Records(), Lost)[0]
		require.InDelta(t, only(h.Records(), Acquired)[0].At+time.Minute, lost.At, float64(time.Second))
		require.Equal(t, lost.Deadline, lost.At)
	})
}

func TestTheStoreRefusesALowerFence(t *testing.T) {
	ctx := testContext(t)
	s := NewStore()
	for i, c := range []struct {
		resource string
		fence    uint64
		value    int64
	}{{"r", 5, 1}, {"r", 5, 2}, {"r", 4, 0}, {"s", 1, 1}, {"r", 7, 3}, {"r", 6, 0}} {
		value, err := s.Increment(ctx, c.resource, c.fence)
		require.Equal(t, c.value, value, i)
		require.Equal(t, c.value == 0, errors.Is(err, ErrStale), i)
	}
	require.EqualValues(t, 3, s.Value("r"))
}

// Each busy goroutine keeps the processor for 10 ms. One that a timer wakes goes ahead of them, but
// any other waits for them all.
func TestAWaitBehindBusyGoroutinesIsAPause(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	var busy sync.WaitGroup
	defer busy.Wait()
	h := NewHistory()
	busy.Go(func() { h.Client("a").MeasureDelay(ctx) })
	time.Sleep(time.Millisecond)
	for range 20 {
		busy.Go(func() {
			for ctx.Err() == nil {
				runtime.KeepAlive(h)
			}
		})
	}
	busy.Wait()
	require.True(t, slices.ContainsFunc(h.Records(), func(r Record) bool { return r.Kind == Frozen }), "no pause was recorded")
}
