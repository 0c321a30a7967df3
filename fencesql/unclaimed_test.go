package fencesql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"sync"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

const notClaimed = "was taken inside a Tx of fencesql and not claimed"

func idle(context.Context) error { return nil }

// inside is what the function of a Tx has at hand.
type inside struct {
	outer, ctx context.Context // what Tx got, and what it has passed on
	pool       *redlock.Pool
	claim      func(context.Context) error
}

// payerTx runs fn in a Tx under a lock on "payer", and checks that it is committed if and
// only if it returns nil.
func payerTx(t *testing.T, fn func(inside) error) error {
	f, s := newFake(t, Postgres)
	pool := newPool(t)
	err := pool.Do(t.Context(), "payer", func(outer context.Context) error {
		return s.Tx(outer, func(ctx context.Context, tx *sql.Tx) error {
			return fn(inside{outer, ctx, pool, func(ctx context.Context) error { return s.Claim(ctx, tx) }})
		})
	})
	require.Equal(t, err == nil, f.sent[len(f.sent)-1] == "COMMIT", "%v after %v", err, f.sent)
	return err
}

func elsewhere(fn func() error) error {
	result := make(chan error)
	go func() { result <- fn() }()
	return <-result
}

func TestTxRefusesAWriteLockThatItsFunctionHasNotClaimed(t *testing.T) {
	for name, fn := range map[string]func(inside) error{
		"Do": func(in inside) error {
			return in.pool.Do(in.ctx, "payee", idle)
		},
		"still held": func(in inside) error {
			_, err := in.pool.TryMultiLock(in.ctx, []string{"payee", "fees"})
			return err
		},
		"another pool": func(in inside) error {
			return newPool(t).Do(in.ctx, "payee", idle)
		},
		"another goroutine": func(in inside) error {
			return elsewhere(func() error { return in.pool.Do(in.ctx, "payee", idle) })
		},
		"the outer ctx": func(in inside) error {
			return in.pool.Do(in.outer, "payee", idle)
		},
		"a claim with the wrong ctx": func(in inside) error {
			return in.pool.Do(in.ctx, "payee", func(context.Context) error { return in.claim(in.ctx) })
		},
		"locked again after the claim": func(in inside) error {
			require.NoError(t, in.pool.Do(in.ctx, "payee", in.claim))
			return in.pool.Do(in.ctx, "payee", idle)
		},
		"adopted": func(in inside) error {
			l, err := in.pool.Lock(redlock.Outside(in.ctx), "payee")
			require.NoError(t, err)
			handoff, err := l.Handoff(in.ctx, 10*time.Second)
			require.NoError(t, err)
			_, err = in.pool.Adopt(in.ctx, handoff)
			return err
		},
	} {
		err := payerTx(t, fn)
		require.ErrorContains(t, err, notClaimed, name)
		require.ErrorContains(t, err, `"payee"`, name)
		require.ErrorContains(t, err, "unclaimed_test.go:", name)
	}
}

func TestTxAcceptsLocksThatNeedNoClaimOrHaveOne(t *testing.T) {
	for name, fn := range map[string]func(inside) error{
		"claimed": func(in inside) error {
			return in.pool.Do(in.ctx, "payee", in.claim)
		},
		"claimed with the outer ctx": func(in inside) error {
			return in.pool.Do(in.outer, "payee", in.claim)
		},
		"claimed under Outside": func(in inside) error {
			return in.pool.Do(redlock.Outside(in.ctx), "payee", in.claim)
		},
		"reentrant": func(in inside) error {
			return in.pool.Do(in.ctx, "payer", idle, redlock.WithNested())
		},
		"Outside": func(in inside) error {
			return in.pool.Do(redlock.Outside(in.ctx), "cache", func(ctx context.Context) error { return in.pool.Do(ctx, "index", idle) })
		},
		"a read lock under Outside": func(in inside) error {
			_, err := in.pool.RLock(redlock.Outside(in.ctx), "rates")
			return err
		},
		"a reentrant read lock": func(in inside) error {
			_, err := in.pool.RLock(in.ctx, "payer", redlock.WithNested())
			return err
		},
		"a permit": func(in inside) error {
			return in.pool.Do(in.ctx, "exports", idle, redlock.WithPermits(2))
		},
		"a refused lock": func(in inside) error {
			if _, err := in.pool.Lock(redlock.Outside(in.ctx), "payee"); err != nil {
				return err
			}
			_, refusal := in.pool.TryLock(in.ctx, "payee")
			require.ErrorIs(t, refusal, redlock.ErrHeld)
			return nil
		},
		"Outside of an unrelated ctx": func(in inside) error {
			return in.pool.Do(redlock.Outside(t.Context()), "cache", idle)
		},
		"Outside in another goroutine": func(in inside) error {
			return elsewhere(func() error { return in.pool.Do(redlock.Outside(in.ctx), "cache", idle) })
		},
		"a permit with an unrelated ctx": func(in inside) error {
			return in.pool.Do(t.Context(), "exports", idle, redlock.WithPermits(2))
		},
		"another goroutine with an unrelated ctx": func(in inside) error {
			return elsewhere(func() error { return in.pool.Do(t.Context(), "payee", idle) })
		},
		"a goroutine that shares the outer lock": func(in inside) error {
			return elsewhere(func() error { return in.pool.Do(in.outer, "payee", idle) })
		},
	} {
		require.NoError(t, payerTx(t, fn), name)
	}
}

func TestTxRefusesAReadLockThatItsFunctionTakes(t *testing.T) {
	for _, related := range []bool{true, false} {
		err := payerTx(t, func(in inside) error {
			if !related {
				in.ctx = t.Context()
			}
			if day, err := in.pool.RLock(in.ctx, "day"); err == nil {
				return day.Unlock(in.ctx)
			}
			return nil
		})
		require.ErrorContains(t, err, `the read lock on "day"`)
		require.ErrorContains(t, err, "unclaimed_test.go:")
	}
}

const unrelated = "inside a Tx of fencesql with an unrelated ctx"

func TestTxRefusesALockCallWithAnUnrelatedContext(t *testing.T) {
	pool, other := newPool(t), locked(t.Context(), t, "other")
	never := func(context.Context) error { return errors.New("the function has run") }
	l, err := pool.Lock(t.Context(), "handed over")
	require.NoError(t, err)
	handoff, err := l.Handoff(t.Context(), time.Minute)
	require.NoError(t, err)
	for name, call := range map[string]func() error{
		"the request's ctx":       func() error { return pool.Do(t.Context(), "payee", never) },
		"a ctx with another lock": func() error { return pool.MultiDo(other, []string{"payee", "fees"}, never) },
		"Lead":                    func() error { return pool.Lead(t.Context(), "payee", never) },
		"Adopt": func() error {
			_, err := pool.Adopt(t.Context(), handoff)
			return err
		},
	} {
		var refusal error
		err := payerTx(t, func(inside) error {
			refusal = call()
			return nil
		})
		require.ErrorContains(t, refusal, unrelated, name)
		require.ErrorContains(t, refusal, "unclaimed_test.go:", name)
		require.ErrorIs(t, err, refusal, "the refusal was ignored: %s", name)
	}
	_, err = pool.Adopt(t.Context(), handoff)
	require.NoError(t, err, "the refusal has spent the handoff")
}

func TestAnOutsideFromBeforeTheTxIsNoWayOutOfIt(t *testing.T) {
	_, s := newFake(t, Postgres)
	pool, worker := newPool(t), redlock.Outside(locked(t.Context(), t, "leader"))
	payer := locked(worker, t, "payer")
	lockWith := func(choose func(context.Context) context.Context) error {
		return s.Tx(payer, func(ctx context.Context, _ *sql.Tx) error { return pool.Do(choose(ctx), "payee", idle) })
	}
	require.ErrorContains(t, lockWith(func(context.Context) context.Context { return worker }), unrelated)
	require.ErrorContains(t, lockWith(func(ctx context.Context) context.Context { return ctx }), notClaimed)
	require.NoError(t, lockWith(redlock.Outside))
}

// All transactions are open at once, under one lock, as on different databases.
func TestAMistakeFailsOnlyItsOwnTx(t *testing.T) {
	const n = 21
	pool, leader := newPool(t), locked(t.Context(), t, "leader")
	var open, done sync.WaitGroup
	open.Add(n)
	errs := make([]error, n)
	for i := range n {
		_, s := newFake(t, Postgres)
		done.Go(func() {
			errs[i] = s.Tx(leader, func(context.Context, *sql.Tx) error {
				open.Done()
				open.Wait()
				_ = pool.Do([]context.Context{redlock.Outside(leader), leader, t.Context()}[i%3], fmt.Sprint("payee", i), idle)
				return nil
			})
		})
	}
	done.Wait()
	for i, err := range errs {
		if i%3 == 0 {
			require.NoError(t, err, "it has made no mistake")
		} else {
			require.ErrorContains(t, err, fmt.Sprintf(`"payee%d"`, i))
		}
	}
}

func TestALockFromInsideATxServesTheNextOne(t *testing.T) {
	_, s := newFake(t, Postgres)
	var inner context.Context
	require.NoError(t, s.Tx(locked(t.Context(), t, "payer"), func(ctx context.Context, tx *sql.Tx) error {
		inner = locked(ctx, t, "payee")
		return s.Claim(inner, tx)
	}))
	require.NoError(t, s.Tx(inner, nothing), "the first Tx has returned")
}

func TestAFailedClaimFailsItsTx(t *testing.T) {
	for _, result := range []error{nil, io.EOF} {
		err := payerTx(t, func(in inside) error {
			require.ErrorIs(t, in.claim(t.Context()), errNoLock)
			return result
		})
		require.ErrorIs(t, err, errNoLock, "the refusal was ignored")
		require.NotErrorIs(t, err, ErrCommitUnknown)
	}
}

func TestClaimRefusesAnotherTransactionInsideATx(t *testing.T) {
	_, s := newFake(t, Postgres)
	f, other := newFake(t, Postgres)
	require.NoError(t, s.Tx(locked(t.Context(), t, "a"), func(ctx context.Context, _ *sql.Tx) error {
		second, err := other.db.Begin()
		require.NoError(t, err)
		require.ErrorIs(t, other.Claim(ctx, second), errNested)
		return nil
	}))
	require.Equal(t, []string{"BEGIN", "ROLLBACK"}, f.sent)
}

func TestUnwrapFindsOnlyAnEmbeddedTransaction(t *testing.T) {
	type direct struct{ *sql.Tx }
	type Tx interface{ SQLTx }
	type viaInterface struct{ Tx }
	type deep struct{ *direct }
	type named struct {
		SQLTx
		Tx *sql.Tx
	}
	bare := new(sql.Tx)
	for _, tx := range []SQLTx{bare, direct{bare}, &direct{bare}, &viaInterface{direct{bare}}, deep{&direct{bare}}} {
		require.Same(t, bare, unwrap(tx), "%T", tx)
	}
	for _, tx := range []SQLTx{direct{}, viaInterface{}, deep{}, (*direct)(nil), named{Tx: bare}} {
		require.Equal(t, tx, unwrap(tx))
	}
}
