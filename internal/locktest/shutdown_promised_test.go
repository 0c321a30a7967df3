package locktest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

// These tests are about the calls of promised work: a function under WithRunToCompletion.

// beginShutdown returns the result of a Shutdown that has begun.
func beginShutdown(ctx context.Context, t *testing.T, p *Pool) <-chan error {
	result := resultOf(t, func() error { return p.Shutdown(ctx) })
	synctest.Wait()
	return result
}

func promised(p *Pool, fn workFunc) error { return p.Do(bg, "job", fn, WithRunToCompletion()) }

func TestAJobMakesAllItsPaymentsDuringShutdown(t *testing.T) {
	onSlowPeers(t, 3, func(t *testing.T, ps Peers) {
		p, paid := testPool(t, ps), 0
		var shutdown <-chan error
		err := p.Do(bg, "billing", func(ctx context.Context) error {
			for ; paid < 40; paid++ {
				if paid == 10 {
					shutdown = beginShutdown(timeout(t, time.Minute), t, p)
				}
				err := p.Do(ctx, fmt.Sprint("account:", paid), lasts(time.Second),
					WithMaxWait(2*time.Second), WithRunToCompletion(), WithMaxHold(10*time.Second))
				if err != nil {
					return err
				}
			}
			return nil
		}, WithOnce(22*time.Hour), WithMaxHold(time.Hour), WithMaxWait(0), WithRunToCompletion())
		require.Equal(t, 40, paid, "the payments of the job")
		require.NoError(t, err)
		require.NoError(t, <-shutdown)
	})
}

func TestPromisedWorkMakesEveryKindOfCallDuringShutdown(t *testing.T) {
	with := func(opts ...LockOption) func(context.Context, *Pool) error {
		return func(ctx context.Context, p *Pool) error { return p.Do(ctx, "a", nothing, opts...) }
	}
	calls := maps.Clone(acquiring)
	delete(calls, "Lead")
	calls["a permit"], calls["a try for a permit"] = with(WithPermits(2)), with(WithPermits(2), WithMaxWait(0))
	calls["WithOnce"], calls["a long lease"] = with(WithOnce(time.Hour)), with(WithLease(time.Hour))
	calls["Ready"] = func(ctx context.Context, p *Pool) error { return p.Ready(ctx) }
	calls["Adopt"] = func(ctx context.Context, p *Pool) error {
		l, err := p.Lock(ctx, "a")
		if err != nil {
			return err
		}
		text, err := l.Handoff(ctx, time.Minute)
		return errors.Join(err, unlocked(p.Adopt(ctx, text)))
	}
	inBubbles(t, calls, func(t *testing.T, _ string, call func(context.Context, *Pool) error) {
		ps := NewPeers(t, 3)
		slowly(ps)
		p := testPool(t, ps)
		var shutdown <-chan error
		require.NoError(t, promised(p, func(ctx context.Context) error {
			shutdown = beginShutdown(t.Context(), t, p)
			require.ErrorIs(t, call(bg, p), ErrClosed, "a call from elsewhere")
			return call(ctx, p)
		}))
		require.NoError(t, <-shutdown)
	})
}

func TestEveryCtxOfPromisedWorkGoesOnDuringShutdown(t *testing.T) {
	type through = func(ctx context.Context, p *Pool, call workFunc) error
	inBubbles(t, map[string]through{
		"Outside": func(ctx context.Context, _ *Pool, call workFunc) error { return call(Outside(ctx)) },
		"WithoutCancel": func(ctx context.Context, _ *Pool, call workFunc) error {
			return call(Outside(context.WithoutCancel(ctx)))
		},
		"its lock's Context": func(ctx context.Context, _ *Pool, call workFunc) error { return FromContext(ctx).Do(call) },
		"a plain Do":         func(ctx context.Context, p *Pool, call workFunc) error { return p.Do(ctx, "b", call) },
		"a payment that has returned": func(ctx context.Context, p *Pool, call workFunc) error {
			keep := func(payment context.Context) error { ctx = payment; return nil }
			if err := p.Do(ctx, "b", keep, WithRunToCompletion()); err != nil {
				return err
			}
			return call(Outside(context.WithoutCancel(ctx)))
		},
	}, func(t *testing.T, _ string, derive through) {
		p := testPool(t, NewPeers(t, 3))
		require.NoError(t, promised(p, func(ctx context.Context) error {
			beginShutdown(t.Context(), t, p)
			return derive(ctx, p, func(ctx context.Context) error { return p.Do(ctx, "a", nothing) })
		}))
	})
}

// A waitKind is a way to wait for "a" while another pool has it.
type waitKind struct {
	pool Option
	call LockOption
	held int // how many locks the other pool needs
}

var waitKinds = map[string]waitKind{
	"in line":  {held: 1},
	"fair":     {call: WithFair(), held: 1},
	"polling":  {pool: polling, held: 1},
	"a permit": {call: WithPermits(2), held: 2},
}

// setUp returns the pool that has to wait, and a lock that is in its way.
func (k waitKind) setUp(t *testing.T) (*Pool, *Lock) {
	ps := NewPeers(t, 3)
	rival := testPool(t, ps, WithLogger(nil))
	held := mustLock(t, rival, k.call)
	for range k.held - 1 {
		mustLock(t, rival, k.call)
	}
	return testPool(t, ps, k.pool, WithLogger(nil)), held
}

func TestShutdownEndsOnlyTheWaitsOfOtherCalls(t *testing.T) {
	inBubbles(t, waitKinds, func(t *testing.T, _ string, k waitKind) {
		p, held := k.setUp(t)
		pay := func(ctx context.Context) error { return p.Do(ctx, "a", nothing, k.call) }
		ahead := resultOf(t, func() error { return pay(bg) })
		time.Sleep(time.Second)
		job := resultOf(t, func() error { return promised(p, pay) })
		time.Sleep(time.Second)
		shutdown := beginShutdown(t.Context(), t, p)
		require.ErrorIs(t, <-ahead, ErrClosed)

		time.Sleep(5 * time.Minute)
		require.Empty(t, job, "the job's call has ended")
		require.NoError(t, held.Unlock(bg))
		began := time.Now()
		require.NoError(t, <-job)
		require.LessOrEqual(t, time.Since(began), longestPoll)
		require.NoError(t, <-shutdown)
	})
}

func TestAWaitEndsWithItsPromisedWorkOnlyDuringShutdown(t *testing.T) {
	inBubbles(t, waitKinds, func(t *testing.T, _ string, k waitKind) {
		p, _ := k.setUp(t)
		var followUps []<-chan error
		startFollowUp := func(ctx context.Context) error {
			background := Outside(context.WithoutCancel(ctx))
			followUps = append(followUps, resultOf(t, func() error { return p.Do(background, "a", nothing, k.call) }))
			time.Sleep(time.Minute)
			return nil
		}
		require.NoError(t, promised(p, startFollowUp))
		var shutdown <-chan error
		require.NoError(t, promised(p, func(ctx context.Context) error {
			_ = startFollowUp(ctx)
			require.Empty(t, followUps[0], "the pool is open")
			shutdown = beginShutdown(timeout(t, time.Hour), t, p)
			require.Len(t, followUps[0], 1, "its function has returned")
			require.Empty(t, followUps[1], "its function is running")
			return nil
		}))
		require.NoError(t, <-shutdown)
		require.ErrorIs(t, <-followUps[0], ErrClosed)
		require.ErrorIs(t, <-followUps[1], ErrClosed)
	})
}

func TestCloseAndTheCtxOfShutdownEndPromisedCalls(t *testing.T) {
	for name, end := range map[string]func(*testing.T, *Pool){
		"Close": func(t *testing.T, p *Pool) {
			beginShutdown(t.Context(), t, p)
			require.NoError(t, p.Close())
		},
		"ctx": func(t *testing.T, p *Pool) {
			require.ErrorIs(t, p.Shutdown(timeout(t, time.Minute)), context.DeadlineExceeded)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubbles(t, waitKinds, func(t *testing.T, _ string, k waitKind) {
				p, _ := k.setUp(t)
				var waited, later error
				job := resultOf(t, func() error {
					return promised(p, func(ctx context.Context) error {
						waited = p.Do(context.WithoutCancel(ctx), "a", nothing, k.call)
						later = p.Do(context.WithoutCancel(ctx), "b", nothing)
						return nil
					})
				})
				time.Sleep(time.Second)
				end(t, p)
				require.NoError(t, <-job)
				require.ErrorIs(t, waited, ErrClosed)
				require.ErrorIs(t, later, ErrClosed)
			})
		})
	}
}

func TestShutdownWaitsForALockThatOutlivesItsPromisedWork(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p := testPool(t, ps)
		var shutdown <-chan error
		var l *Lock
		require.NoError(t, promised(p, func(ctx context.Context) (err error) {
			shutdown = beginShutdown(t.Context(), t, p)
			l, err = p.Lock(Outside(ctx), "a")
			return err
		}))
		time.Sleep(5 * time.Minute)
		require.Empty(t, shutdown)
		require.True(t, l.Valid())
		require.ErrorIs(t, p.Do(l.Context(), "b", nothing), ErrClosed, "the function has returned")
		require.NoError(t, l.Unlock(bg))
		require.NoError(t, <-shutdown)
		require.Zero(t, leftovers(ps))
	})
}

// A program may end an endless loop by ErrClosed.
func TestOtherWorkGetsNoLockDuringShutdown(t *testing.T) {
	inBubbles(t, map[string]func(p, other *Pool, fn workFunc) error{
		"a plain Do":           func(p, _ *Pool, fn workFunc) error { return p.Do(bg, "job", fn) },
		"Lead":                 func(p, _ *Pool, fn workFunc) error { return p.Lead(bg, "job", fn, WithRunToCompletion()) },
		"work of another pool": func(_, other *Pool, fn workFunc) error { return promised(other, fn) },
	}, func(t *testing.T, _ string, run func(p, other *Pool, fn workFunc) error) {
		ps := NewPeers(t, 3)
		p := testPool(t, ps)
		defer mustAcquire(t, p, "keeps the pool open").Unlock(bg)
		require.NoError(t, run(p, testPool(t, ps), func(ctx context.Context) error {
			beginShutdown(t.Context(), t, p)
			require.ErrorIs(t, p.Do(context.WithoutCancel(ctx), "a", nothing, WithRunToCompletion()), ErrClosed)
			return nil
		}))
	})
}

func TestShutdownEndsACampaignEvenInPromisedWork(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p, _ := waitKinds["in line"].setUp(t)
		job := resultOf(t, func() error {
			return promised(p, func(ctx context.Context) error { return p.Lead(ctx, "a", nothing) })
		})
		time.Sleep(time.Second)
		require.NoError(t, p.Shutdown(timeout(t, time.Minute)))
		require.ErrorContains(t, <-job, ErrClosed.Error())
	})
}

// Each reentrant call would otherwise renew the promise, and the loop would never get ErrClosed.
func TestAReentrantCallDuringShutdownIsPromisedNothing(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p := testPool(t, ps)
		require.NoError(t, p.Do(bg, "job", func(ctx context.Context) error {
			beginShutdown(t.Context(), t, p)
			return p.Do(ctx, "job", func(ctx context.Context) error {
				require.ErrorIs(t, p.Do(ctx, "a", nothing), ErrClosed)
				return nil
			}, WithNested(), WithRunToCompletion())
		}))
	})
}

func TestShutdownWaitsForPromisedWorkThatHasHandedItsLockOver(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p := testPool(t, ps)
		var shutdown <-chan error
		require.NoError(t, promised(p, func(ctx context.Context) error {
			shutdown = beginShutdown(t.Context(), t, p)
			mustHandOff(t, FromContext(ctx), time.Hour)
			time.Sleep(time.Minute)
			return p.Do(Outside(context.WithoutCancel(ctx)), "a", nothing)
		}))
		require.NoError(t, <-shutdown)
	})
}
