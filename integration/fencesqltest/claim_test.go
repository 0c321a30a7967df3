package fencesqltest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/fencesql"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestAFormerOwnerIsRefusedOnceALaterOneHasRead(t *testing.T) {
	on(t, levels, func(t *testing.T, s *site) {
		former := s.own(resource)
		require.NoError(t, s.store.Tx(former, add(1)))
		require.NoError(t, s.store.Tx(former, add(1)), "one owner, many transactions")
		later := s.own(resource)
		require.NoError(t, s.store.Tx(later, nothing))

		err := s.store.Tx(former, forbidden(t))
		require.ErrorIs(t, err, fencesql.ErrStale)
		require.ErrorIs(t, err, redlock.ErrLost)
		require.ErrorContains(t, err, `"account:a"`)
		require.NoError(t, s.store.Tx(later, add(10)))
		require.EqualValues(t, 112, s.balance())
	})
}

func TestAnEqualTokenOfAnotherOwnerIsRefused(t *testing.T) {
	on(t, drivers, func(t *testing.T, s *site) {
		require.NoError(t, s.store.Tx(s.own(resource), nothing))
		twin := s.own(resource)
		s.exec("UPDATE redlock_fence SET fence = %d", redlock.FromContext(twin).Fence())
		require.ErrorIs(t, s.store.Tx(twin, forbidden(t)), fencesql.ErrStale)
		require.NoError(t, s.store.Tx(s.own(resource), nothing))
	})
}

func TestEveryWriteLockOfTheContextIsClaimed(t *testing.T) {
	on(t, drivers, func(t *testing.T, s *site) {
		for _, taken := range []string{"a", "b", "inner"} {
			inner, err := s.newPool().Lock(s.own("a", "b"), "inner", redlock.WithLease(patience))
			require.NoError(t, err)
			require.NoError(t, s.store.Tx(inner.Context(), nothing))
			require.NoError(t, s.store.Tx(s.own(taken), nothing))
			require.ErrorIs(t, s.store.Tx(inner.Context(), forbidden(t)), fencesql.ErrStale, taken)
			_ = inner.Unlock(t.Context()) // in the last round it was taken away
		}
	})
}

// The waiting transaction only reads, so no conflict on the caller's own rows can save it from an
// old snapshot.
func TestATransactionThatWaitedSeesWhatTheOtherWrote(t *testing.T) {
	on(t, levels, func(t *testing.T, s *site) {
		for _, successor := range []func(context.Context) context.Context{
			func(same context.Context) context.Context { return same },
			func(context.Context) context.Context { return s.own(resource) },
		} {
			first := s.own(resource)
			require.NoError(t, s.store.Tx(first, nothing)) // the next claim has an equal token
			want, runs := s.balance()+1, 0
			var seen int64
			var second func() error
			require.NoError(t, s.store.Tx(first, then(add(1), func() {
				ctx := successor(first)
				second = background(func() error {
					return s.store.Tx(ctx, func(ctx context.Context, tx txn) error {
						runs++
						return tx.queryRow(ctx, readBalance).Scan(&seen)
					})
				})
				s.awaitWaiters(1)
			})))
			require.NoError(t, second(), "a conflict of the claim is not the caller's")
			require.Equal(t, want, seen, "an old snapshot")
			require.Equal(t, 1, runs)
		}
	})
}

// The lock excludes nobody here: each worker takes it away from the others.
func TestNoUpdateIsLostAmongOwnersThatOverlap(t *testing.T) {
	on(t, levels, func(t *testing.T, s *site) {
		var mu sync.Mutex // guards own and committed
		var committed int64
		var workers sync.WaitGroup
		for range 4 {
			workers.Go(func() {
				for range 3 {
					mu.Lock()
					ctx := s.own(resource)
					mu.Unlock()
					for range 3 {
						err := s.store.Tx(ctx, add(1))
						if errors.Is(err, fencesql.ErrStale) || !assert.NoError(t, err) {
							// The lock's renewal may have set a deleted key again.
							_ = redlock.FromContext(ctx).Unlock(ctx)
							break
						}
						mu.Lock()
						committed++
						mu.Unlock()
					}
				}
			})
		}
		workers.Wait()
		require.GreaterOrEqual(t, committed, int64(3))
		require.Equal(t, 100+committed, s.balance())
	})
}

func TestOwnersOfOtherResourcesDoNotWait(t *testing.T) {
	on(t, slices.DeleteFunc(slices.Clone(levels), func(b backend) bool { return b.dialect == fencesql.SQLite }), func(t *testing.T, s *site) {
		one, other := s.own("a", "b", "c"), s.own("d", "e", "f")
		for range 2 { // the rows are new, and then they exist
			require.NoError(t, s.store.Tx(one, then(nothing, func() { require.NoError(t, s.beside(other, nothing)) })))
		}
	})
}

func TestResourceNamesStayText(t *testing.T) {
	on(t, drivers, func(t *testing.T, s *site) {
		long := strings.Repeat("x", 64<<10-1)
		names := []string{`'); DROP TABLE wallet; --`, `"`, "`", `\`, "a,b", "a\x00b", "a\x00c", "\xff\xfe", "?$1%s", "a", "A", "a ", long + "1", long + "2"}
		all := s.own(names...)
		require.NoError(t, s.store.Tx(all, add(1)))
		require.EqualValues(t, len(names), s.number("SELECT count(*) FROM redlock_fence"))
		require.NoError(t, s.store.Tx(s.own(long+"2"), nothing))
		err := s.store.Tx(all, forbidden(t))
		require.ErrorIs(t, err, fencesql.ErrStale)
		require.Less(t, len(err.Error()), 1000)
	})
}

func TestPostgresGetsOneMoreStatementForAnyNumberOfResources(t *testing.T) {
	onEach(t, postgreses, func(t *testing.T, s *site) {
		statements := 0
		db, err := openSpy(s.api, string(s.driver), s.dsn, func(statement string) {
			if statement != rowsRead {
				statements++
			}
		})
		require.NoError(t, err)
		defer db.Close()
		require.NoError(t, unfenced(t.Context(), db, add(1)))
		plain := statements
		require.Equal(t, 4, plain)
		added := 1
		if s.driver == onBun.driver || s.driver == wrappedPgx { // these do not report a rollback
			added = 2
		}
		for _, n := range []int{1, 100} {
			statements = 0
			require.NoError(t, s.newStore(db).Tx(s.own(numbered(n)...), add(1)))
			require.Equal(t, plain+added, statements, "statements")
		}
	})
}

func numbered(n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprint("account:", i))
	}
	return names
}

func TestAWaitForTheRowEndsWithTheContext(t *testing.T) {
	on(t, []backend{onPgx, onPq, onNative, onNativeConn, onMariaDB}, func(t *testing.T, s *site) {
		require.NoError(t, s.store.Tx(s.own(resource), then(add(1), func() {
			ctx, hangUp := context.WithCancel(s.own(resource))
			waiter := background(func() error { return s.store.Tx(ctx, forbidden(t)) })
			s.awaitWaiters(1)
			hangUp()
			require.ErrorIs(t, waiter(), context.Canceled)
		})))
		require.NoError(t, s.store.Tx(s.own(resource), add(1)))
		require.EqualValues(t, 102, s.balance())
	})
}

// The table is as a master with a clock an hour ahead has left it, and its successor has no
// counters.
func TestBestEffortGoesOnAfterItsTokensHaveFallen(t *testing.T) {
	on(t, dialects, func(t *testing.T, s *site) {
		pay := func(ctx context.Context) error { return s.store.Tx(ctx, add(1)) }
		inNewProcess := func(fn func(context.Context) error) error {
			return s.newPool(redlock.WithBestEffort()).Do(t.Context(), resource, fn)
		}
		require.NoError(t, inNewProcess(pay))
		s.exec("UPDATE redlock_fence SET fence = fence + %d", time.Hour.Microseconds())
		require.NoError(t, s.node.Client().FlushAll(t.Context()).Err())

		require.NoError(t, inNewProcess(func(ctx context.Context) error {
			require.ErrorIs(t, pay(ctx), fencesql.ErrStale)
			require.ErrorIs(t, pay(ctx), fencesql.ErrStale, "a refused token stays refused")
			return nil
		}))
		require.NoError(t, inNewProcess(pay), "the next lock is still behind the table")
		require.EqualValues(t, 102, s.balance())
	})
}
