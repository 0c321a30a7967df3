package fencesqltest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/fencesql"
	"github.com/stretchr/testify/require"
)

// This file tests what only TxPgx has. The tests of Tx run on TxPgx, too.

func natively(fn work) func(context.Context, pgx.Tx) error {
	return func(ctx context.Context, tx pgx.Tx) error { return fn(ctx, pgxTxn{tx}) }
}

func (s *site) connect(dsn string) *pgx.Conn {
	conn, err := pgx.Connect(s.t.Context(), dsn)
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = conn.Close(context.Background()) })
	return conn
}

func TestTxPgxRefusesBadArguments(t *testing.T) {
	on(t, []backend{onNative}, func(t *testing.T, s *site) {
		ctx, store, db, fn := s.own(resource), s.store.Store, s.db.native, natively(forbidden(t))
		mysql, err := fencesql.New(s.db.DB, fencesql.MySQL)
		require.NoError(t, err)
		reader, err := s.pool.RLock(t.Context(), "rates")
		require.NoError(t, err)
		var noCtx context.Context
		for _, c := range []struct {
			err  error
			says string
		}{
			{fencesql.TxPgx(noCtx, store, db, fn), "the ctx is nil"},
			{fencesql.TxPgx(ctx, nil, db, fn), "dialect Postgres"},
			{fencesql.TxPgx(ctx, mysql, db, fn), "dialect Postgres"},
			{fencesql.TxPgx(ctx, store, (*pgxpool.Pool)(nil), fn), "the db of TxPgx is nil"},
			{fencesql.TxPgx(ctx, store, (*pgx.Conn)(nil), fn), "the db of TxPgx is nil"},
			{fencesql.TxPgx(ctx, store, fencesql.PgxDB[pgx.Tx, pgx.TxOptions](nil), fn), "the db of TxPgx is nil"},
			{fencesql.TxPgx(ctx, store, db, nil), "the function of TxPgx is nil"},
			{fencesql.TxPgx(t.Context(), store, db, fn), "no write lock"},
			{fencesql.TxPgx(reader.Context(), store, db, fn), "no write lock"},
		} {
			require.ErrorContains(t, c.err, c.says)
		}
		require.Zero(t, s.number("SELECT count(*) FROM redlock_fence"))
	})
}

func TestTxPgxAndTxRefuseToRunInsideEachOther(t *testing.T) {
	on(t, []backend{onNative}, func(t *testing.T, s *site) {
		both := []store{s.store, {s.store.Store, database{DB: s.db.DB}}}
		for _, outer := range both {
			for _, inner := range both {
				err := outer.Tx(s.own(resource), func(ctx context.Context, tx txn) error {
					return errors.Join(add(1)(ctx, tx), inner.Tx(ctx, forbidden(t)))
				})
				require.ErrorContains(t, err, "inside the function of a Tx")
			}
		}
		require.EqualValues(t, 100, s.balance())
	})
}

func TestTxPgxRefusesAConnectionThatIsInATransaction(t *testing.T) {
	on(t, []backend{onNative}, func(t *testing.T, s *site) {
		acquired, err := s.db.native.Acquire(t.Context())
		require.NoError(t, err)
		defer acquired.Release()
		for _, conn := range []fencesql.PgxDB[pgx.Tx, pgx.TxOptions]{s.connect(s.dsn), acquired} {
			ctx, before := s.own(resource), s.balance()
			outer, err := conn.BeginTx(ctx, pgx.TxOptions{})
			require.NoError(t, err)
			require.NoError(t, add(10)(ctx, pgxTxn{outer}))
			err = fencesql.TxPgx(ctx, s.store.Store, conn, natively(add(1)))
			require.NoError(t, outer.Rollback(ctx))
			require.Equal(t, before, s.balance(), "the caller's transaction was committed")
			require.ErrorContains(t, err, "is in a transaction")
			require.NoError(t, fencesql.TxPgx(ctx, s.store.Store, conn, natively(add(1))))
		}
	})
}

func TestTheIsolationLevelOfTheStoreApplies(t *testing.T) {
	var backends []backend
	for _, level := range []sql.IsolationLevel{sql.LevelReadUncommitted, sql.LevelReadCommitted, sql.LevelRepeatableRead, sql.LevelSerializable} {
		backends = append(backends, onNative.with("serializable by default,", "&default_transaction_isolation=serializable").at(level))
	}
	on(t, append(backends, onPooledNative.at(sql.LevelRepeatableRead)), func(t *testing.T, s *site) {
		var level string
		require.NoError(t, s.store.Tx(s.own(resource), func(ctx context.Context, tx txn) error {
			return tx.queryRow(ctx, "SHOW transaction_isolation").Scan(&level)
		}))
		require.Equal(t, strings.ToLower(s.isolation.String()), level)
	})
}

// tracedTx is a wrapper of a kind that cannot be compared.
type tracedTx struct {
	pgx.Tx
	spans []string
}

func TestClaimPgxKnowsItsTransactionInASavepointOrAWrapper(t *testing.T) {
	on(t, natives, func(t *testing.T, s *site) {
		store := s.newStore(s.db)
		credit := natively(underLock(s.pool, claimed(store, add(1))))
		require.NoError(t, store.Tx(s.own("payer"), func(ctx context.Context, tx txn) error {
			return errors.Join(
				pgx.BeginFunc(ctx, tx.(pgxTxn), func(savepoint pgx.Tx) error { return credit(ctx, savepoint) }),
				credit(ctx, tracedTx{tx.(pgxTxn), []string{"credit"}}))
		}), "the claim was taken for another transaction's")
		require.EqualValues(t, 102, s.balance())

		err := store.Tx(s.own("payer"), func(ctx context.Context, tx txn) error {
			return pgx.BeginFunc(ctx, tx.(pgxTxn), func(savepoint pgx.Tx) error { return underLock(s.pool, add(1))(ctx, pgxTxn{savepoint}) })
		})
		require.ErrorContains(t, err, "not claimed")
		require.EqualValues(t, 102, s.balance())
	})
}

func TestAClaimPgxWithAWrongStoreFailsItsTxPgx(t *testing.T) {
	on(t, []backend{onNative}, func(t *testing.T, s *site) {
		err := s.store.Tx(s.own(resource), func(ctx context.Context, tx txn) error {
			_ = store{}.Claim(ctx, tx)
			return add(1)(ctx, tx)
		})
		require.ErrorContains(t, err, "dialect Postgres")
		require.Equal(t, rolledBack, outcomeOf(err))
		require.EqualValues(t, 100, s.balance())
	})
}

// The second transaction runs on the first one's connection.
func TestALockFromInsideATxPgxDoesNotBelongToTheNextOnItsConnection(t *testing.T) {
	on(t, []backend{onNative}, func(t *testing.T, s *site) {
		conn := s.connect(s.dsn)
		var inner *redlock.Lock
		require.NoError(t, fencesql.TxPgx(s.own("payer"), s.store.Store, conn, func(ctx context.Context, tx pgx.Tx) (err error) {
			if inner, err = s.pool.Lock(ctx, resource); err != nil {
				return err
			}
			return fencesql.ClaimPgx(inner.Context(), s.store.Store, tx)
		}))
		require.NoError(t, fencesql.TxPgx(s.own("another payer"), s.store.Store, conn, natively(then(nothing, func() {
			require.NoError(t, s.beside(inner.Context(), add(1)), "the first TxPgx has returned")
		}))))
	})
}

// wrappingPool returns its transactions in a wrapper.
type wrappingPool struct {
	*pgxpool.Pool
	wrap func(pgx.Tx) pgx.Tx
}

func (db wrappingPool) BeginTx(ctx context.Context, options pgx.TxOptions) (pgx.Tx, error) {
	tx, err := db.Pool.BeginTx(ctx, options)
	return db.wrap(tx), err
}

// The race detector finds it if TxPgx looks at a connection that is back in the pool.
func TestTxPgxLeavesTheConnectionAloneOnceItsFunctionHasReleasedIt(t *testing.T) {
	on(t, []backend{onNative}, func(t *testing.T, s *site) {
		s.useOneConnection()
		for _, wrap := range []func(pgx.Tx) pgx.Tx{
			func(tx pgx.Tx) pgx.Tx { return tx },
			func(tx pgx.Tx) pgx.Tx { return tracedTx{Tx: tx} },
		} {
			var other func() error
			err := fencesql.TxPgx(s.own(resource), s.store.Store, wrappingPool{s.db.native, wrap}, func(ctx context.Context, tx pgx.Tx) error {
				defer func() {
					_ = tx.Rollback(ctx)
					other = background(func() error { return unfenced(ctx, s.db, add(10)) })
				}()
				return add(1)(ctx, pgxTxn{tx})
			})
			require.NoError(t, other())
			require.ErrorContains(t, err, "by its own COMMIT or ROLLBACK")
		}
		require.EqualValues(t, 120, s.balance())
	})
}

// hideTx returns a wrapper that reflection cannot look into.
func hideTx(tx pgx.Tx) pgx.Tx {
	type hidden = pgx.Tx
	return struct{ hidden }{tx}
}

// The wrapper hides that the connection is back in the pool, where another caller makes it busy.
func TestTxPgxDoesNotDenyTheCommitOfItsFunction(t *testing.T) {
	on(t, []backend{onNative}, func(t *testing.T, s *site) {
		s.useOneConnection()
		db := wrappingPool{s.db.native, hideTx}
		var others pgx.Rows
		err := fencesql.TxPgx(s.own(resource), s.store.Store, db, func(ctx context.Context, tx pgx.Tx) (err error) {
			require.NoError(t, errors.Join(add(1)(ctx, pgxTxn{tx}), tx.Commit(ctx)))
			other, err := db.Begin(ctx)
			require.NoError(t, err)
			t.Cleanup(func() { _ = other.Rollback(context.Background()) })
			others, err = other.Query(ctx, "SELECT 1")
			return err
		})
		others.Close()
		require.ErrorIs(t, err, fencesql.ErrCommitUnknown)
	})
}

func TestAfterALateCommitTxPgxSaysThatTheConnectionIsClosed(t *testing.T) {
	on(t, []backend{onNative}, func(t *testing.T, s *site) {
		g, ctx := s.newGate(), s.own(resource)
		conn, store := s.connect(g.dsn), s.newStore(s.db, fencesql.WithCommitTimeout(time.Second)).Store
		commit, result := g.hold(func() error { return fencesql.TxPgx(ctx, store, conn, natively(add(1))) })
		defer commit.cutServer()
		err := result()
		require.ErrorIs(t, err, fencesql.ErrCommitUnknown)
		require.ErrorContains(t, err, "no answer within 1s")
		require.EqualError(t, fencesql.TxPgx(ctx, store, conn, natively(forbidden(t))), fmt.Sprintf("fencesql: claim %q: conn closed", resource))
	})
}

func TestABatchThatIsLeftOpenIsNamedAndCommitsNothing(t *testing.T) {
	on(t, natives, func(t *testing.T, s *site) {
		err := s.store.Tx(s.own(resource), func(ctx context.Context, tx txn) error {
			var batch pgx.Batch
			batch.Queue("UPDATE wallet SET cents = 0")
			_, err := tx.(pgxTxn).SendBatch(ctx, &batch).Exec()
			return err
		})
		require.ErrorContains(t, err, "not committed: close all rows")
		require.EqualValues(t, 100, s.balance())
	})
}
