package locktest

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/redlock/redlock"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// takeAll returns all n permits of the semaphore "a", by their numbers. It asks for them at once.
func takeAll(t *testing.T, p *Pool, n int, opts ...LockOption) []*Lock {
	t.Helper()
	return takeAllWith(t, []*Pool{p}, n, opts...)
}

func takeAllWith(t *testing.T, pools []*Pool, n int, opts ...LockOption) []*Lock {
	t.Helper()
	got, opts := make(chan *Lock, n), append(opts, WithPermits(n))
	for i := range n {
		go func() {
			l, err := pools[i%len(pools)].TryLock(bg, "a", opts...)
			assert.NoError(t, err, "a permit is free")
			got <- l
		}()
	}
	all := make([]*Lock, n)
	for range n {
		if l := <-got; l != nil && assert.Less(t, l.Permit(), n) {
			all[l.Permit()] = l
		}
	}
	for i, l := range all {
		require.NotNil(t, l, "permit %d", i)
	}
	synctest.Wait()
	return all
}

// awaitPermit begins a call for "a", and lets a second go by. The channel gets its lock, or nil.
func awaitPermit(t *testing.T, p *Pool, n int, opts ...LockOption) <-chan *Lock {
	got, ctx := make(chan *Lock, 1), timeout(t, 5*time.Minute)
	go func() {
		l, _ := p.Lock(ctx, "a", append(opts, WithPermits(n))...)
		got <- l
	}()
	time.Sleep(time.Second)
	return got
}

func requireServed(t *testing.T, got <-chan *Lock, within time.Duration) (l *Lock) {
	t.Helper()
	select {
	case l = <-got:
	case <-time.After(within):
	}
	require.NotNil(t, l, "not served within %v", within)
	return l
}

func TestASemaphoreHasAsManyHoldersAsPermits(t *testing.T) {
	for _, n := range []int{1, 2, 7, 40} {
		runOnPeers(t, fmt.Sprint(n), 3, func(t *testing.T, ps Peers) {
			pools := []*Pool{warmPool(t, ps), warmPool(t, ps), warmPool(t, ps)}
			ps.stagger(time.Millisecond, time.Millisecond)
			all := takeAllWith(t, pools, n, WithLabel("export"))
			_, err := pools[0].TryLock(bg, "a", WithPermits(n))
			require.ErrorIs(t, err, ErrHeld)
			require.ErrorContains(t, err, `acquire "a": held by "export"`)
			require.NotContains(t, err.Error(), "permit:")

			for i, l := range all[:min(n, 7)] {
				require.NoError(t, l.Unlock(bg))
				next := mustTryLock(t, pools[1], "a", WithPermits(n))
				require.Equal(t, []any{i, n, []string{"a"}}, []any{next.Permit(), next.Permits(), next.Resources()})
				require.Greater(t, next.Fence(), l.Fence())
			}
		})
	}
}

func TestTheKeysOfPermitsKeepTheirNames(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		all := takeAll(t, warmPool(t, ps), 12)
		for i, key := range map[int]string{0: "lock:a", 1: "lock:redlock:permit:0001:a", 11: "lock:redlock:permit:0011:a"} {
			require.Equal(t, 3, owners(ps, key, all[i].Token()), key)
		}
	})
}

func TestClientsThatDisagreeGetTheLargerLimit(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p := warmPool(t, ps)
		plain := mustLock(t, p)
		require.Zero(t, plain.Permits())
		for n := 1; n <= 3; n++ {
			_, err := p.TryLock(bg, "a", WithPermits(n))
			require.ErrorIs(t, err, ErrHeld)
			require.Equal(t, n, mustTryLock(t, p, "a", WithPermits(n+1)).Permit())
		}
		got := awaitPermit(t, p, 4)
		require.NoError(t, plain.Unlock(bg))
		requireServed(t, got, time.Millisecond)
		requireHeld(t, p, "a")
	})
}

func TestPermitsAreRefusedWhereTheyDoNotFit(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p, two := warmPool(t, ps), WithPermits(2)
		held := mustLock(t, p, WithPermits(1024))
		_, byDefault := Open([]string{"127.0.0.1:1"}, two)
		for text, errs := range map[string][]error{
			"from 1 to 1024": {unlocked(p.Lock(bg, "a", WithPermits(0))), unlocked(p.TryLock(bg, "a", WithPermits(1025)))},
			"does not fit MultiLock": {unlocked(p.MultiLock(bg, []string{"b", "c"}, two)), unlocked(p.TryMultiLock(bg, []string{"b"}, two)),
				p.MultiDo(bg, []string{"b", "c"}, lasts(0), two)},
			"does not fit a read lock": {unlocked(p.RLock(bg, "b", two)), unlocked(p.TryRLock(bg, "b", WithPermits(1)))},
			"at most 256 bytes":        {unlocked(p.Lock(bg, strings.Repeat("x", 257), two))},
			"this library's own":       {unlocked(p.Lock(bg, "redlock:permit:0001:a"))},
			"default of the pool":      {byDefault},
		} {
			for _, err := range errs {
				assert.ErrorContains(t, err, text)
			}
		}
		require.NoError(t, held.Extend(bg))
	})
}

func TestACallForAPermitIsReportedOnceUnderItsName(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		all := takeAll(t, warmPool(t, ps), 8)
		var events []string
		note := func(kind string) func(Event) {
			return func(e Event) { events = append(events, fmt.Sprint(kind, e.Resources)) }
		}
		p := testPool(t, ps, WithObserver(Observer{Acquired: note("acquired"), Denied: note("denied"), Released: note("released")}))
		got := awaitPermit(t, p, 8)
		require.EqualValues(t, 1, p.Stats().Waiting)
		require.NoError(t, all[5].Unlock(bg))
		require.NoError(t, requireServed(t, got, time.Millisecond).Unlock(bg))
		synctest.Wait()
		require.Equal(t, []string{"denied[a]", "acquired[a]", "released[a]"}, events)
		require.Zero(t, places(ps))
	})
}

func TestOnlyThePermitThatIsKeptGetsALongKey(t *testing.T) {
	long := map[string]LockOption{"hold": WithMinHold(time.Hour), "once": WithOnce(time.Hour), "lease": WithLease(time.Hour)}
	inBubbles(t, long, func(t *testing.T, name string, option LockOption) {
		ps := NewPeers(t, 3)
		holder, p := warmPool(t, ps), warmPool(t, ps)
		all := takeAll(t, holder, 4)
		got := awaitPermit(t, p, 4, option)
		unlockTogether(t, all)
		if l := requireServed(t, got, time.Millisecond); name != "lease" {
			require.NoError(t, l.Unlock(bg))
		}
		synctest.Wait()
		for range 3 {
			mustTryLock(t, p, "a", WithPermits(4))
		}
		time.Sleep(2 * defaultTTL)
		require.ErrorIs(t, unlocked(p.TryLock(bg, "a", WithPermits(4))), ErrHeld)
	})
}

func TestAPermitNestsOnlyAsAPermit(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p := warmPool(t, ps)
		outer := takeAll(t, p, 3)[2]
		for _, opts := range [][]LockOption{{WithPermits(3)}, {WithNested()}, {WithNested(), WithPermits(2)}} {
			require.ErrorIs(t, unlocked(p.Lock(outer.Context(), "a", opts...)), ErrWithin)
		}
		require.NoError(t, p.Do(outer.Context(), "a", func(ctx context.Context) error {
			require.Equal(t, 2, FromContext(ctx).Permit())
			return nil
		}, WithPermits(3), WithNested()))
		require.True(t, outer.Valid())
	})
}

func TestAnAdoptedPermitStaysThatPermit(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p, other := warmPool(t, ps), warmPool(t, ps)
		for i, l := range takeAll(t, p, 2) {
			text, err := l.Handoff(bg, time.Minute)
			require.NoError(t, err)
			require.ErrorIs(t, unlocked(p.TryLock(bg, "a", WithPermits(2))), ErrHeld)
			adopted, err := other.Adopt(bg, text)
			require.NoError(t, err)
			require.Equal(t, []any{i, 2, []string{"a"}}, []any{adopted.Permit(), adopted.Permits(), adopted.Resources()})
			require.Greater(t, adopted.Fence(), l.Fence())
		}
	})
}

func TestASemaphoreHasSeveralLeaders(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		terms := make(chan int, 3)
		var pools []*Pool
		var calls sync.WaitGroup
		t.Cleanup(calls.Wait)
		for range 3 {
			p := testPool(t, ps)
			pools = append(pools, p)
			calls.Go(func() {
				_ = p.Lead(t.Context(), "a", func(ctx context.Context) error {
					terms <- FromContext(ctx).Permit()
					<-ctx.Done()
					return nil
				}, WithPermits(2))
			})
			time.Sleep(time.Second)
		}
		require.Len(t, terms, 2)
		first := <-terms
		require.Equal(t, 1-first, <-terms)
		require.NoError(t, pools[0].Shutdown(bg))
		synctest.Wait()
		require.Len(t, terms, 1)
		require.Equal(t, first, <-terms)
	})
}

func TestInspectShowsTheHoldersOfASemaphoreUnderItsName(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p := warmPool(t, ps)
		takeAll(t, p, 3)
		awaitPermit(t, testPool(t, ps, WithLabel("next")), 3)
		h, err := p.Inspect(bg, "a")
		require.NoError(t, err)
		require.Len(t, h.Holders, 3)
		for i, who := range h.Holders {
			require.Equal(t, []any{"a", i, 3}, []any{who.Resource, who.Permit, who.Nodes})
		}
		require.Len(t, h.Waiting, 1)
		require.Equal(t, "next", h.Waiting[0].Label)
	})
}

func TestASemaphoreWorksOnACluster(t *testing.T) {
	withEachVotes(t, func(t *testing.T, c shards) {
		all := takeAll(t, c.pool(), 3)
		p := c.pool()
		got := awaitPermit(t, p, 3)
		require.NoError(t, all[2].Unlock(bg))
		require.Equal(t, 2, requireServed(t, got, time.Millisecond).Permit())
		h, err := p.Inspect(bg, "a")
		require.NoError(t, err)
		require.Len(t, h.Holders, 3)
	})
}
