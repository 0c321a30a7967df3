package fencesql

import (
	"bytes"
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

func TestTxRefusesAContextWithoutAWriteLock(t *testing.T) {
	f, s := newFake(t, Postgres)
	reader, err := newPool(t).RLock(t.Context(), "a")
	require.NoError(t, err)
	for _, ctx := range []context.Context{t.Context(), reader.Context(), redlock.Outside(locked(t.Context(), t, "a"))} {
		require.ErrorContains(t, s.Tx(ctx, nothing), "pass the ctx that Pool.Do gives")
	}
	var none context.Context
	require.ErrorIs(t, s.Tx(none, nothing), errNilContext)
	require.ErrorContains(t, s.Tx(locked(t.Context(), t, "a"), nil), "is nil")
	require.Empty(t, f.sent)
}

func TestEveryCallRefusesAContextWithAReadLock(t *testing.T) {
	f, s := newFake(t, Postgres)
	pool := newPool(t)
	reading := func(ctx context.Context) context.Context {
		l, err := pool.RLock(ctx, "day")
		require.NoError(t, err)
		return l.Context()
	}
	for name, call := range calls(t, s) {
		for _, ctx := range []context.Context{locked(reading(t.Context()), t, "a"), reading(locked(t.Context(), t, "a"))} {
			require.ErrorContains(t, call(ctx), `a read lock on "day"`, name)
			require.NotContains(t, f.sent, "WITH", name)
		}
	}
	for name, call := range calls(t, s) {
		require.NoError(t, call(locked(redlock.Outside(reading(t.Context())), t, "a")), name)
	}
	reentrant, err := pool.Lock(t.Context(), "b")
	require.NoError(t, err)
	reentrant, err = pool.RLock(reentrant.Context(), "b", redlock.WithNested())
	require.NoError(t, err)
	require.NoError(t, s.Tx(reentrant.Context(), nothing), "it is a handle of the write lock")
}

// calls has each way to claim, by name.
func calls(t *testing.T, s *Store) map[string]func(context.Context) error {
	return map[string]func(context.Context) error{
		"Tx": func(ctx context.Context) error { return s.Tx(ctx, nothing) },
		"TxPgx": func(ctx context.Context) error {
			return TxPgx(ctx, s, new(mockPgx), func(context.Context, *mockPgx) error { return nil })
		},
		"Claim": func(ctx context.Context) error {
			tx, err := s.db.Begin()
			require.NoError(t, err)
			defer tx.Rollback()
			return s.Claim(ctx, tx)
		},
		"ClaimPgx": func(ctx context.Context) error { return ClaimPgx(ctx, s, new(mockPgx)) },
	}
}

func TestAPermitIsNoWriteLock(t *testing.T) {
	f, s := newFake(t, Postgres)
	pool := newPool(t)
	for range 2 {
		permit, err := pool.Lock(t.Context(), "exports", redlock.WithPermits(2))
		require.NoError(t, err)
		f.sent = nil
		require.ErrorContains(t, s.Tx(permit.Context(), nothing), "nor does a permit")
		require.Empty(t, f.sent)
		require.NoError(t, s.Tx(locked(permit.Context(), t, "a"), nothing))
	}
}

func TestTxRefusesATxInsideATx(t *testing.T) {
	_, s := newFake(t, Postgres)
	_, other := newFake(t, Postgres)
	require.NoError(t, s.Tx(locked(t.Context(), t, "a"), func(ctx context.Context, tx *sql.Tx) error {
		require.ErrorIs(t, s.Tx(ctx, nothing), errNested)
		require.ErrorContains(t, other.Tx(ctx, nothing), "if this is a second database")
		require.ErrorIs(t, inGoroutine(ctx, other), errNested)
		inner := locked(ctx, t, "b")
		require.NoError(t, s.Claim(inner, tx))
		require.ErrorIs(t, inGoroutine(inner, other), errNested)
		return inGoroutine(locked(redlock.Outside(ctx), t, "b"), other)
	}))
}

func TestTxRefusesATxInsideATxThatUsesTheOuterContext(t *testing.T) {
	_, s := newFake(t, Postgres)
	outer := locked(t.Context(), t, "a")
	var below func(frames int) error
	below = func(frames int) error {
		if frames == 0 {
			return s.Tx(outer, nothing)
		}
		return below(frames - 1)
	}
	require.NoError(t, s.Tx(outer, func(context.Context, *sql.Tx) error {
		for frames := range 200 {
			require.ErrorIs(t, below(frames), errNested, "it would wait for itself")
		}
		return inGoroutine(outer, s) // goroutines that share a lock take turns
	}))
	require.NoError(t, below(200))
}

func TestAReentrantHandleOutlivesTheOneThatItCameFrom(t *testing.T) {
	_, s := newFake(t, Postgres)
	pool := newPool(t)
	first, err := pool.Lock(t.Context(), "a")
	require.NoError(t, err)
	second, err := pool.Lock(first.Context(), "a", redlock.WithNested())
	require.NoError(t, err)
	require.NoError(t, first.Unlock(t.Context()))
	require.NoError(t, s.Tx(second.Context(), nothing), "the lock is still held")
	require.NoError(t, second.Unlock(t.Context()))
	require.ErrorIs(t, s.Tx(context.WithoutCancel(second.Context()), forbidden(t)), redlock.ErrUnlocked)
}

func TestClaimRefusesTheResultOfAFailedBegin(t *testing.T) {
	_, s := newFake(t, Postgres)
	var none *sql.Tx
	require.ErrorIs(t, s.Claim(locked(t.Context(), t, "a"), none), errNilTx)
}

func TestTxChecksEveryLockAfterTheClaim(t *testing.T) {
	f, s := newFake(t, Postgres)
	permit, err := newPool(t).Lock(t.Context(), "exports", redlock.WithPermits(2))
	require.NoError(t, err)
	ctx := locked(permit.Context(), t, "a")
	require.NoError(t, s.Tx(ctx, nothing))

	f.sent, f.fail = nil, func(ctx context.Context, statement string) error {
		if statement == "BEGIN" || statement == "ROLLBACK" {
			return nil
		}
		return permit.Unlock(ctx)
	}
	err = s.Tx(ctx, forbidden(t))
	require.ErrorIs(t, err, redlock.ErrUnlocked)
	require.ErrorContains(t, err, "redlock.Outside")
	require.Equal(t, []string{"BEGIN", "WITH", "ROLLBACK"}, f.sent)
}

func TestEveryCallUnderALostLockSaysSo(t *testing.T) {
	_, s := newFake(t, Postgres)
	l, lose := redlocktest.HeldLock(t, "a")
	lose()
	for _, ctx := range []context.Context{l.Context(), context.WithoutCancel(l.Context())} {
		require.ErrorIs(t, s.Tx(ctx, forbidden(t)), redlock.ErrLost)
		for name, call := range calls(t, s) {
			require.ErrorIs(t, call(ctx), redlock.ErrLost, name)
			require.NotErrorIs(t, call(ctx), context.Canceled, name)
		}
	}
}

func TestALossDuringTheFunctionIsNoCancellation(t *testing.T) {
	_, s := newFake(t, Postgres)
	for _, c := range []struct {
		result func(context.Context, *sql.Tx) error
		want   error
	}{
		{nothing, redlock.ErrLost},
		{func(ctx context.Context, _ *sql.Tx) error { return ctx.Err() }, redlock.ErrLost},
		{func(ctx context.Context, tx *sql.Tx) error { return s.Claim(ctx, tx) }, redlock.ErrLost},
		{func(context.Context, *sql.Tx) error { return io.EOF }, io.EOF},
		{func(ctx context.Context, tx *sql.Tx) error { return errors.Join(tx.Commit(), ctx.Err()) }, ErrCommitUnknown},
	} {
		l, lose := redlocktest.HeldLock(t, "a")
		err := s.Tx(l.Context(), func(ctx context.Context, tx *sql.Tx) error {
			lose()
			return c.result(ctx, tx)
		})
		require.ErrorIs(t, err, c.want)
		require.ErrorIs(t, err, redlock.ErrLost)
		require.NotErrorIs(t, err, context.Canceled, "a loss looks like a shutdown")
		require.ErrorAs(t, err, new(reason.Settled))
	}
}

func TestAnInterruptedTxFreesItsResourceAtOnce(t *testing.T) {
	_, s := newFake(t, Postgres)
	pool := newPool(t)
	for _, result := range []error{nil, io.EOF, context.Canceled, os.ErrDeadlineExceeded} {
		err := pool.Do(t.Context(), "a", func(ctx context.Context) error {
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			return s.Tx(ctx, func(context.Context, *sql.Tx) error {
				if !reason.IsInterruption(result) {
					cancel()
				}
				return result
			})
		})
		require.ErrorIs(t, err, cmp.Or(result, context.Canceled))
		require.ErrorAs(t, err, new(reason.Settled))
		l, err := pool.TryLock(t.Context(), "a")
		require.NoError(t, err, "the lock was kept after %v", result)
		require.NoError(t, l.Unlock(t.Context()))
	}
}

func TestAStaleTxFreesItsResourceAtOnce(t *testing.T) {
	_, s := newFake(t, Postgres)
	pool := newPool(t)
	require.ErrorIs(t, pool.Do(t.Context(), "a", func(ctx context.Context) error {
		return s.Tx(ctx, func(context.Context, *sql.Tx) error { return ErrStale })
	}), ErrStale)
	_, err := pool.TryLock(t.Context(), "a")
	require.NoError(t, err)
}

func TestAnInterruptedClaimFreesItsResourceAtOnce(t *testing.T) {
	_, s := newFake(t, Postgres)
	pool := newPool(t)
	require.ErrorIs(t, pool.Do(t.Context(), "a", func(ctx context.Context) error {
		tx, err := s.db.Begin()
		require.NoError(t, err)
		ctx, cancel := context.WithCancel(ctx)
		cancel()
		return s.Claim(ctx, tx)
	}), context.Canceled)
	_, err := pool.TryLock(t.Context(), "a")
	require.NoError(t, err)
}

func TestAClaimHasEachResourceOnceAndInOrder(t *testing.T) {
	_, s := newFake(t, Postgres)
	outer := locked(t.Context(), t, "a", "b", "c", "d")
	c, err := s.newClaim(locked(outer, t, "d", "e", "f"))
	require.NoError(t, err)
	require.Len(t, c.rows, 6)
	require.True(t, slices.IsSortedFunc(c.rows, func(a, b row) int { return bytes.Compare(a.resource[:], b.resource[:]) }), "claims can deadlock")
}

func TestTwoKeyspacesClaimTheHigherTokenAndReserveItInBoth(t *testing.T) {
	_, s := newFake(t, Postgres)
	for ahead := range 2 {
		nodes := redlocktest.Start(t, 2)
		nodes.Node(ahead).StepClock(10 * time.Second)
		var pools []*redlock.Pool
		ctx := t.Context()
		for _, url := range nodes.URLs() {
			pool, err := redlock.Open([]string{url}, redlock.WithNodeTimeout(5*time.Second), redlock.WithLogger(nil))
			require.NoError(t, err)
			defer pool.Close()
			l, err := pool.Lock(ctx, "a")
			require.NoError(t, err)
			pools, ctx = append(pools, pool), l.Context()
		}
		c, err := s.newClaim(ctx)
		require.NoError(t, err)
		require.Equal(t, max(c.locks[0].Fence(), c.locks[1].Fence()), c.rows[0].fence)
		for i, pool := range pools {
			require.NoError(t, c.locks[1-i].Unlock(t.Context()))
			next, err := pool.Lock(t.Context(), "a")
			require.NoError(t, err)
			require.Greater(t, next.Fence(), c.rows[0].fence, "the next owner would be refused")
		}
	}
}

func TestOnlyACommitWithoutAClearAnswerIsUnknown(t *testing.T) {
	ctx := locked(t.Context(), t, "a")
	for _, c := range []struct {
		Dialect
		refused, unknown []error
	}{
		{Postgres,
			[]error{postgresError("40001"), postgresError("23503"), postgresError("P0001"), postgresError("25P03")},
			[]error{postgresError("08P01"), postgresError("57P01"), postgresError("53100"), postgresError("40003"), io.EOF, driver.ErrBadConn}},
		{MySQL,
			[]error{errors.New("Error 1213 (40001): Deadlock found")},
			[]error{errors.New("Error 1180 (HY000): Got error 5 during COMMIT"), errors.New("invalid connection")}},
		{SQLite,
			[]error{errors.New("database is locked (5) (SQLITE_BUSY)"), errors.New("FOREIGN KEY constraint failed")},
			[]error{errors.New("disk I/O error")}},
	} {
		f, s := newFake(t, c.Dialect)
		for _, cause := range slices.Concat(c.refused, c.unknown) {
			f.failAt("COMMIT", cause)
			err, unknown := s.Tx(ctx, nothing), slices.Contains(c.unknown, cause)
			require.ErrorContains(t, err, cause.Error())
			require.Equal(t, unknown, errors.Is(err, ErrCommitUnknown), cause)
			require.Equal(t, !unknown, errors.Is(err, cause), "only a refusal matches its cause: %v", cause)
		}
	}
}

func TestIsConflictReadsOnlyTheDriversOwnError(t *testing.T) {
	deadlock := errors.New("Error 1213 (40001): Deadlock found")
	for _, err := range []error{postgresError("40001"), postgresError("40P01"), bunError{io.EOF}, oldPqError{io.EOF}, errors.Join(io.EOF, fmt.Errorf("pay: %w", deadlock))} {
		require.True(t, IsConflict(err), err)
		require.False(t, IsConflict(errors.Join(err, ErrCommitUnknown)))
	}
	for _, err := range []error{nil, ErrStale, postgresError("23505"), fmt.Errorf("Error 1062 (23000): Duplicate entry '%v'", deadlock)} {
		require.False(t, IsConflict(err), err)
	}
}

// bunError and oldPqError are errors of the server, as bun's pgdriver and lib/pq before 1.10.6 have
// them.
type (
	bunError   struct{ error }
	oldPqError struct{ error }
)

func (bunError) Field(k byte) string { return map[byte]string{'C': "40P01"}[k] }
func (oldPqError) Get(k byte) string { return map[byte]string{'C': "40P01"}[k] }

func TestAFailedTransactionIsARefusalInEachVersionOfLibPq(t *testing.T) {
	f, s := newFake(t, Postgres)
	for _, text := range []string{"pq: Could not complete operation in a failed transaction", "pq: could not complete operation in a failed transaction"} {
		f.failAt("COMMIT", errors.New(text))
		require.ErrorContains(t, s.Tx(locked(t.Context(), t, "a"), nothing), "not committed, because a statement has failed")
	}
}

func TestAConflictOfTheFunctionIsNotRetried(t *testing.T) {
	f, s := newFake(t, Postgres)
	err := s.Tx(locked(t.Context(), t, "a"), func(context.Context, *sql.Tx) error { return postgresError("40001") })
	require.True(t, IsConflict(err))
	require.Equal(t, []string{"BEGIN", "WITH", "ROLLBACK"}, f.sent)
}

func TestOnlyAnErrorThatRollsBackExplainsAMissingSavepoint(t *testing.T) {
	timeout, full := errors.New("Error 1205 (HY000): Lock wait timeout exceeded"), errors.New("Error 1206 (HY000): The lock table is full")
	for _, c := range []struct {
		cause             error
		rollbackOnTimeout int
		unknown           bool
	}{
		{cause: timeout, rollbackOnTimeout: 1},
		{cause: timeout, unknown: true},
		{cause: full},
		{cause: io.EOF, rollbackOnTimeout: 1, unknown: true},
	} {
		f, s := newFake(t, MySQL)
		f.settings = map[string][]driver.Value{"SELECT @@innodb_rollback_on_timeout": {c.rollbackOnTimeout}}
		f.failAt("RELEASE", errors.New("Error 1305 (42000): SAVEPOINT fencesql does not exist"))
		err := s.Tx(locked(t.Context(), t, "a"), func(context.Context, *sql.Tx) error { return c.cause })
		require.ErrorIs(t, err, c.cause)
		require.Equal(t, c.unknown, errors.Is(err, ErrCommitUnknown), "%+v", c)
	}
}

func TestAPanicRollsBack(t *testing.T) {
	f, s := newFake(t, Postgres)
	ctx := locked(t.Context(), t, "a")
	require.PanicsWithValue(t, "bug", func() { _ = s.Tx(ctx, func(context.Context, *sql.Tx) error { panic("bug") }) })
	require.Equal(t, []string{"BEGIN", "WITH", "ROLLBACK"}, f.sent)
}

func TestAConnectionWhoseSettingsCannotBeRestoredIsClosed(t *testing.T) {
	f, s := newFake(t, MySQL)
	f.failAt("SET autocommit", io.EOF)
	require.NoError(t, s.Tx(locked(t.Context(), t, "a"), nothing), "it is committed all the same")
	require.Zero(t, s.db.Stats().OpenConnections, "the settings leak")
}

func TestAutocommitIsNotRestoredAfterAFailedRollback(t *testing.T) {
	f, s := newFake(t, MySQL)
	f.failAt("ROLLBACK", errors.New("Error 1317 (70100): Query execution was interrupted"))
	require.Equal(t, io.EOF, s.Tx(locked(t.Context(), t, "a"), func(context.Context, *sql.Tx) error { return io.EOF }))
	require.Equal(t, "ROLLBACK", f.sent[len(f.sent)-1], "that would commit")
	require.Zero(t, s.db.Stats().OpenConnections)
}

// The tests in virtual time begin below Tx, because a real lock needs sockets.
func lockless() *claim { return &claim{rows: make([]row, 1)} }

func TestTheClaimGivesUpAfterManyConflicts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, s := newFake(t, Postgres)
		f.failAt("WITH", postgresError("40001"))
		_, err := s.begin(t.Context(), sqlSource{s}, lockless())
		require.True(t, IsConflict(err))
		require.Equal(t, slices.Repeat([]string{"BEGIN", "WITH", "ROLLBACK"}, claimAttempts), f.sent)
	})
}

// fillPool leaves n idle connections in the pool of s.
func fillPool(t *testing.T, s *Store, n int) {
	s.db.SetMaxIdleConns(n)
	for range n {
		conn, err := s.db.Conn(t.Context())
		require.NoError(t, err)
		defer conn.Close()
	}
}

func TestTheClaimGivesUpAtOnceIfNewConnectionsAreBad(t *testing.T) {
	for name, c := range map[string]struct {
		idle           int
		begin, refusal error
	}{
		"an empty pool":     {begin: driver.ErrBadConn},
		"a full pool":       {idle: 16, begin: driver.ErrBadConn},
		"a proxy hangs up":  {idle: 16, begin: io.EOF},
		"the login is lost": {idle: 16, begin: driver.ErrBadConn, refusal: driver.ErrBadConn},
	} {
		synctest.Test(t, func(t *testing.T) {
			f, s := newFake(t, Postgres)
			fillPool(t, s, c.idle)
			f.logins, f.refusal = 0, c.refusal
			f.failAt("BEGIN", c.begin)
			began := time.Now()
			_, err := s.begin(t.Context(), sqlSource{s}, lockless())
			require.ErrorIs(t, err, driver.ErrBadConn, name)
			require.Equal(t, 3, f.logins, "logins with %s", name)
			require.Zero(t, time.Since(began), name)
		})
	}
}

// Reads succeed on a read-only database, so other callers replace the connections that we lose.
func TestTheClaimGivesUpIfOthersRefillThePool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, s := newFake(t, Postgres)
		fillPool(t, s, 2)
		f.fail = func(context.Context, string) error {
			require.LessOrEqual(t, len(f.sent), 5, "attempts")
			fillPool(t, s, 2)
			return driver.ErrBadConn
		}
		_, err := s.begin(t.Context(), sqlSource{s}, lockless())
		require.ErrorIs(t, err, driver.ErrBadConn)
	})
}

func TestDeadPooledConnectionsFailNoClaim(t *testing.T) {
	for _, dead := range []int{1, 16, 2 * claimAttempts} {
		synctest.Test(t, func(t *testing.T) {
			f, s := newFake(t, Postgres)
			fillPool(t, s, dead)
			f.fail = func(context.Context, string) error {
				if f.logins == dead {
					return driver.ErrBadConn
				}
				return nil
			}
			began := time.Now()
			tx, err := s.begin(t.Context(), sqlSource{s}, lockless())
			require.NoError(t, err, "%d dead connections", dead)
			require.NoError(t, tx.commit())
			require.Zero(t, time.Since(began))
		})
	}
}

func TestBeginIsRepeatedOnlyAfterADeadConnection(t *testing.T) {
	reset := &net.OpError{Op: "read", Err: errors.New("connection reset by peer")}
	for name, c := range map[string]struct {
		err      error
		after    time.Duration
		repeated bool
	}{
		"a reset":            {err: reset, after: 3 * time.Second, repeated: true},
		"a timeout":          {err: &net.OpError{Op: "read", Err: os.ErrDeadlineExceeded}},
		"a close":            {err: io.EOF, repeated: true},
		"a restart":          {err: postgresError(postgresTerminated), repeated: true},
		"a reset, to pgx":    {err: errors.New("conn closed"), repeated: true},
		"a close, to pgx":    {err: fmt.Errorf("receive: %w", io.ErrUnexpectedEOF), repeated: true},
		"a reset, to MySQL":  {err: errors.New("invalid connection"), after: 300 * time.Millisecond, repeated: true},
		"a timeout of MySQL": {err: errors.New("invalid connection"), after: time.Second},
		"a driver's refusal": {err: errors.New("custom IsolationLevel is not supported")},
	} {
		synctest.Test(t, func(t *testing.T) {
			f, s := newFake(t, Postgres)
			f.fail = func(context.Context, string) error {
				f.fail = nil
				time.Sleep(c.after)
				return c.err
			}
			tx, err := s.begin(t.Context(), sqlSource{s}, lockless())
			if !c.repeated {
				require.ErrorIs(t, err, c.err, name)
				require.Equal(t, []string{"BEGIN"}, f.sent, name)
				return
			}
			require.NoError(t, err, name)
			require.Equal(t, 2, f.logins, "logins after %s", name)
			require.NoError(t, tx.commit())
		})
	}
}

func TestTheContextInterruptsBegin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, s := newFake(t, Postgres)
		f.fail = func(ctx context.Context, _ string) error {
			<-ctx.Done()
			return ctx.Err()
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := s.begin(ctx, sqlSource{s}, lockless())
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Zero(t, s.db.Stats().InUse)
	})
}

func TestTheEndOfATransactionHasItsOwnTimeout(t *testing.T) {
	for slow, want := range map[string]error{"COMMIT": ErrCommitUnknown, "SET autocommit = @fencesql_autocommit": nil} {
		synctest.Test(t, func(t *testing.T) {
			f, s := newFake(t, MySQL)
			f.fail = func(_ context.Context, statement string) error {
				if statement == slow {
					time.Sleep(time.Hour)
				}
				return nil
			}
			tx, err := s.begin(t.Context(), sqlSource{s}, lockless())
			require.NoError(t, err)
			began := time.Now()
			require.ErrorIs(t, tx.commit(), want)
			require.Equal(t, 30*time.Second, time.Since(began))
			time.Sleep(time.Hour)
			require.Zero(t, s.db.Stats().InUse)
		})
	}
}

func TestTheAdviceForWorkThatOutlivesALockWorks(t *testing.T) {
	_, s := newFake(t, Postgres)
	pool := newPool(t)
	followUp := func(ctx context.Context) error {
		return pool.Do(ctx, "b", func(ctx context.Context) error { return s.Tx(ctx, nothing) })
	}
	old, err := pool.Lock(t.Context(), "a")
	require.NoError(t, err)
	ctx := old.Context()
	require.NoError(t, old.Unlock(t.Context()))

	require.ErrorContains(t, followUp(context.WithoutCancel(ctx)), "redlock.Outside(context.WithoutCancel(ctx))")
	require.NoError(t, followUp(redlock.Outside(context.WithoutCancel(ctx))))
	require.ErrorIs(t, followUp(redlock.Outside(ctx)), context.Canceled)
}
