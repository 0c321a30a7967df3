package locktest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/scenario"
	"github.com/stretchr/testify/require"
)

var (
	errDriver  = errors.New("bad connection")
	errNoFunds = errors.New("no funds")
	errHungUp  = errors.New("the client has hung up")
)

// cancelledAfter returns a ctx without a deadline that is cancelled after d.
func cancelledAfter(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithCancelCause(t.Context())
	time.AfterFunc(d, func() { cancel(errHungUp) })
	return ctx
}

// failsAtItsEnd is work that returns err once its ctx has ended.
func failsAtItsEnd(err error) workFunc {
	return func(ctx context.Context) error { <-ctx.Done(); return err }
}

func fails(err error) workFunc { return func(context.Context) error { return err } }

func failsAfter(d time.Duration, err error) workFunc {
	return func(context.Context) error { time.Sleep(d); return err }
}

var hangs = lasts(time.Hour)

func TestTheCallersEndReachesTheWorkAGraceLater(t *testing.T) {
	type row struct {
		opt   LockOption
		grace time.Duration
	}
	inBubbles(t, map[string]row{
		"default":     {nil, defaultGrace},
		"a short TTL": {WithTTL(6 * time.Second), 2 * time.Second},
		"WithMaxHold": {WithMaxHold(7 * time.Second), defaultGrace},
		"WithGrace":   {WithGrace(8 * time.Second), 8 * time.Second},
		"no grace":    {WithGrace(0), 0},
	}, func(t *testing.T, _ string, c row) {
		p := warmPool(t, NewPeers(t, 3))
		for _, hasDeadline := range []bool{false, true} {
			began, caller := time.Now(), cancelledAfter(t, time.Second)
			if hasDeadline {
				var stop context.CancelFunc
				caller, stop = context.WithTimeoutCause(bg, time.Second, errHungUp)
				defer stop()
			}
			err := p.Do(caller, fmt.Sprint(hasDeadline), func(ctx context.Context) error {
				query, stop := context.WithTimeout(ctx, time.Hour)
				defer stop()
				if deadline, _ := query.Deadline(); hasDeadline {
					require.Equal(t, time.Second+c.grace, deadline.Sub(began))
				}
				<-query.Done()
				require.Equal(t, errHungUp, context.Cause(query))
				return query.Err()
			}, c.opt)
			require.Equal(t, caller.Err(), err)
			require.Equal(t, time.Second+c.grace, time.Since(began), "the time to finish")
		}
	})
}

func TestTheLossOfAnEnclosingLockGivesNoGrace(t *testing.T) {
	inBubbles(t, map[string]func(*testing.T, context.Context) context.Context{
		"its ctx": func(_ *testing.T, ctx context.Context) context.Context { return ctx },
		"Outside": func(_ *testing.T, ctx context.Context) context.Context { return Outside(ctx) },
		"during the grace": func(t *testing.T, ctx context.Context) context.Context {
			ctx, stop := context.WithTimeout(ctx, time.Second)
			t.Cleanup(stop)
			return ctx
		},
	}, func(t *testing.T, _ string, derive func(*testing.T, context.Context) context.Context) {
		p := warmPool(t, NewPeers(t, 3), WithLogger(nil))
		outer, began := mustLock(t, p, WithMaxHold(2*time.Second)), time.Now()
		err := p.Do(derive(t, outer.Context()), "b", hangs)
		require.Equal(t, 2*time.Second, time.Since(began), "work under a lost lock")
		scenario.RequireLost(t, err, LossMaxHold)
	})
}

// Each row works on "a", and returns when its work has. "busy" is held by somebody else.
func TestInterruptedWorkKeepsItsLockForAGrace(t *testing.T) {
	type row struct {
		work  func(*testing.T, *Pool) error
		stays time.Duration
	}
	do := func(fn workFunc, opts ...LockOption) func(*testing.T, *Pool) error {
		return func(t *testing.T, p *Pool) error { return p.Do(cancelledAfter(t, time.Second), "a", fn, opts...) }
	}
	lead := func(fn workFunc, opts ...LockOption) func(*testing.T, *Pool) error {
		return func(t *testing.T, p *Pool) error { return p.Lead(cancelledAfter(t, time.Second), "a", fn, opts...) }
	}
	under := func(take string, fn workFunc) func(*testing.T, *Pool) error {
		return func(t *testing.T, p *Pool) error {
			l, err := takers[take](p)
			require.NoError(t, err)
			return errors.Join(l.Do(fn), l.Unlock(bg))
		}
	}
	within := func(inner func(context.Context, *Pool) error) func(*testing.T, *Pool) error {
		return func(t *testing.T, p *Pool) error {
			return do(func(ctx context.Context) error { return inner(ctx, p) })(t, p)
		}
	}
	closing := func(fn workFunc) func(*testing.T, *Pool) error {
		return func(t *testing.T, p *Pool) error {
			time.AfterFunc(time.Second, func() { _ = p.Shutdown(timeout(t, time.Second)) })
			return p.Do(bg, "a", fn)
		}
	}
	timesOut := func(err error) workFunc { return failsAfter(500*time.Millisecond, err) }
	settled, limit := NoPendingWrite(context.Canceled), WithMaxHold(2*time.Second)
	rows := map[string]row{
		"a hang-up":                   {do(hangs), defaultGrace},
		"an unwrapped error":          {do(failsAtItsEnd(errDriver)), defaultGrace},
		"a timeout of its own":        {do(timesOut(fmt.Errorf("commit: %w", context.DeadlineExceeded))), defaultGrace},
		"a timeout as text":           {do(timesOut(fmt.Errorf("commit: %v", context.DeadlineExceeded))), defaultGrace},
		"a cancellation as text":      {do(timesOut(errors.New("rpc error: code = Canceled desc = context canceled"))), defaultGrace},
		"a timeout of gRPC":           {do(timesOut(errors.New("rpc error: code = DeadlineExceeded desc = stream terminated"))), defaultGrace},
		"a socket's timeout as text":  {do(timesOut(fmt.Errorf("commit: %v", os.ErrDeadlineExceeded))), defaultGrace},
		"a socket's timeout":          {do(timesOut(os.ErrDeadlineExceeded)), defaultGrace},
		"the cause of a hang-up":      {do(func(context.Context) error { time.Sleep(2 * time.Second); return errHungUp }), defaultGrace},
		"WithRunToCompletion":         {do(timesOut(context.Canceled), WithRunToCompletion()), defaultGrace},
		"WithGrace":                   {do(hangs, WithGrace(8*time.Second)), 8 * time.Second},
		"WithMaxHold":                 {do(hangs, limit), defaultGrace},
		"a shorter minimum hold":      {do(hangs, WithMinHold(7*time.Second)), defaultGrace},
		"a longer minimum hold":       {do(hangs, WithMinHold(time.Minute)), time.Minute - time.Second - defaultGrace},
		"a long lease":                {do(hangs, WithLease(time.Hour)), defaultGrace},
		"a leader":                    {lead(hangs), defaultGrace},
		"Lock.Do":                     {under("two keys", timesOut(context.Canceled)), defaultGrace},
		"a Shutdown out of time":      {closing(hangs), defaultGrace},
		"a transaction, and more":     {do(failsAtItsEnd(errors.Join(settled, errDriver))), defaultGrace},
		"a further lock's work":       {within(func(ctx context.Context, p *Pool) error { return p.Do(ctx, "b", hangs, limit) }), defaultGrace},
		"a reentrant handle's work":   {within(func(ctx context.Context, p *Pool) error { _ = p.Do(ctx, "a", hangs, WithNested()); return nil }), defaultGrace},
		"work that finishes":          {do(lasts(2 * time.Second)), 0},
		"work that refuses":           {do(func(context.Context) error { time.Sleep(2 * time.Second); return errNoFunds }), 0},
		"work that stops in order":    {do(stopsAfter(0)), 0},
		"in order, at WithMaxHold":    {do(stopsAfter(time.Second), limit), 0},
		"in order, at Shutdown":       {closing(stopsAfter(0)), 0},
		"a leader that returns nil":   {lead(stopsAfter(time.Second)), 0},
		"no grace":                    {do(hangs, WithGrace(0)), 0},
		"no grace, at WithMaxHold":    {do(failsAtItsEnd(errDriver), WithGrace(0), WithMaxHold(time.Second/2)), 0},
		"the end of a lease":          {do(hangs, WithLease(3*time.Second), WithRunToCompletion()), 0},
		"a read lock":                 {under("reader", timesOut(context.Canceled)), 0},
		"a transaction":               {do(failsAtItsEnd(fmt.Errorf("pay: %w", settled))), 0},
		"a transaction, at its limit": {do(failsAtItsEnd(settled), limit), 0},
		"a wait for a further lock":   {within(func(ctx context.Context, p *Pool) error { return p.Do(ctx, "busy", nil) }), 0},
		"a wait two calls down": {within(func(ctx context.Context, p *Pool) error {
			return p.Do(ctx, "b", func(ctx context.Context) error { return p.Do(ctx, "busy", nil) })
		}), 0},
		"a panic after its end": {func(t *testing.T, p *Pool) error {
			require.Panics(t, func() { _ = do(func(ctx context.Context) error { <-ctx.Done(); panic(ctx.Err()) })(t, p) })
			return nil
		}, defaultGrace},
	}
	for _, guarded := range []bool{true, false} {
		for _, exits := range []bool{false, true} {
			t.Run(fmt.Sprint("guarded=", guarded, "/exits=", exits), func(t *testing.T) {
				if guarded && !exits {
					skipIfShort(t)
				}
				inBubbles(t, rows, func(t *testing.T, _ string, r row) {
					ps, newPool := threeOrBestEffort(t, guarded)
					p, rival := newPool(), newPool()
					mustAcquire(t, rival, "busy")
					_ = r.work(t, p)
					returned := time.Now()
					if synctest.Wait(); exits {
						crashPool(ps, p)
					}
					waited := (<-acquiredAt(t, rival, "a")).Sub(returned)
					require.GreaterOrEqual(t, waited, r.stays, "released under a write")
					require.Less(t, waited, r.stays+200*time.Millisecond, "blocked for too long")
					synctest.Wait() // for the rival's Unlock
				})
			})
		}
	}
}

func TestInterruptedWorkKeepsNoPermitAndProlongsNoLease(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p := warmPool(t, ps)
		require.Error(t, p.Do(bg, "a", fails(context.Canceled), WithPermits(2)))
		synctest.Wait()
		require.Zero(t, leftovers(ps), "a permit is kept")

		require.Error(t, p.Do(bg, "a", func(context.Context) error { time.Sleep(8 * time.Second); return context.Canceled }, WithLease(9*time.Second)))
		time.Sleep(time.Second)
		require.Zero(t, leftovers(ps), "a lease is prolonged")
	})
}

func TestWorkThatIgnoresItsMaxHoldBlocksForOnlyAGraceMore(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p, began := warmPool(t, ps, WithLogger(nil)), time.Now()
		resultOf(t, func() error { return p.Do(bg, "a", stopsAfter(20*time.Second), WithMaxHold(time.Second)) })
		synctest.Wait()
		require.WithinDuration(t, began.Add(time.Second+defaultGrace), <-acquiredAt(t, p, "a"), 100*time.Millisecond)
	})
}

func TestAProcessThatWasFrozenPastItsMaxHoldKeepsNothing(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		c := &Clock{}
		err := newPoolAt(t, ps, c, WithLogger(nil)).Do(bg, "a", func(ctx context.Context) error {
			synctest.Wait()
			c.Jump(time.Minute)
			return hangs(ctx)
		}, WithMaxHold(time.Second))
		scenario.RequireLost(t, err, LossMaxHold)
		synctest.Wait()
		require.Zero(t, leftovers(ps), "blocked anew")
	})
}

func TestAHoldThatCannotBeStoredLeavesTheWorksErrorAndExpires(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p := warmPool(t, ps, WithLogger(nil))
		err := p.Do(bg, "a", func(context.Context) error { synctest.Wait(); ps.refuse(); return context.DeadlineExceeded })
		require.Equal(t, context.DeadlineExceeded, err)
		err = p.Close()
		require.ErrorIs(t, err, ErrNotReleased)
		require.NotContains(t, err.Error(), "minimum hold")
		time.Sleep(defaultTTL)
		require.Zero(t, leftovers(ps))
	})
}

func TestALossNeverLooksLikeAShutdown(t *testing.T) {
	limit := WithMaxHold(time.Second)
	inBubbles(t, map[string]func(p *Pool, lost *Lock) error{
		"Do":          func(p *Pool, _ *Lock) error { return p.Do(bg, "b", hangs, limit) },
		"its grace":   func(p *Pool, _ *Lock) error { return p.Do(bg, "b", hangs, limit, WithGrace(time.Second/2)) },
		"Lock.Do":     func(_ *Pool, l *Lock) error { return l.Do(hangs) },
		"an inner Do": func(p *Pool, l *Lock) error { return p.Do(l.Context(), "b", hangs) },
		"an inner Do that runs to completion": func(p *Pool, l *Lock) error {
			return p.Do(l.Context(), "b", hangs, WithRunToCompletion())
		},
		"work that uses the outer ctx": func(p *Pool, l *Lock) error {
			return p.Do(l.Context(), "b", func(context.Context) error { return hangs(l.Context()) })
		},
		"an inner Lead": func(p *Pool, l *Lock) error { return p.Lead(l.Context(), "b", hangs) },
		"an inner wait": func(p *Pool, l *Lock) error { return unlocked(p.Lock(l.Context(), "busy")) },
		"a later call":  func(p *Pool, l *Lock) error { <-l.Lost(); return p.Do(l.Context(), "b", nil) },
	}, func(t *testing.T, _ string, call func(*Pool, *Lock) error) {
		p := warmPool(t, NewPeers(t, 3), WithLogger(nil))
		mustAcquire(t, p, "busy")
		err := call(p, mustLock(t, p, limit))
		scenario.RequireLost(t, err, LossMaxHold)
		require.NotErrorIs(t, err, context.Canceled, "taken for a shutdown")
		require.NotErrorIs(t, err, ErrHeld)
	})
}

func TestALossKeepsTheOtherMatchesOfTheWorksError(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		own := &os.PathError{Op: "write", Path: "books", Err: context.Canceled}
		err := warmPool(t, ps, WithLogger(nil)).Do(bg, "a", failsAtItsEnd(own), WithMaxHold(time.Second))
		require.ErrorIs(t, err, own)
		require.ErrorAs(t, err, new(*os.PathError))
	})
}

func TestTheUnlockOfAFailedCallIsAnError(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p := warmPool(t, ps)
		mustLock(t, p)
		l, _ := p.TryLock(bg, "a")
		require.ErrorContains(t, l.Unlock(bg), "check the error")
	})
}
