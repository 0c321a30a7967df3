package fencesql

import (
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
	"github.com/stretchr/testify/require"
)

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
