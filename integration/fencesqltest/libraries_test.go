package fencesqltest

import (
	"context"
	"errors"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jmoiron/sqlx"
	"github.com/redlock/redlock/fencesql"
	"github.com/redlock/redlock/integration/fencesqltest/snippets"
	"github.com/stretchr/testify/require"
	"github.com/uptrace/bun"
	"github.com/uptrace/bun/dialect/pgdialect"
	gormmysql "gorm.io/driver/mysql"
	gormpostgres "gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"
)

// wallet is the model of its table, for all libraries.
type wallet struct {
	bun.BaseModel `bun:"table:wallet" gorm:"-"`

	ID    int64 `bun:",pk"`
	Cents int64
}

func (wallet) TableName() string { return "wallet" }

// mishap is what a function does after it has written.
type mishap int

const (
	none mishap = iota
	returnsError
	ignoresError
)

const duplicate = "INSERT INTO wallet VALUES (1, 0)"

// after returns the result of a function that has written with the result err.
func (m mishap) after(err error, exec func(statement string)) error {
	switch m {
	case returnsError:
		return errors.Join(err, errRefused)
	case ignoresError:
		exec(duplicate)
	}
	return err
}

// requireTruthful checks that deposit, which adds a cent, is fenced and returns nil only if it has
// committed.
func (s *site) requireTruthful(deposit func(context.Context, mishap) error) {
	former := s.own(resource)
	require.NoError(s.t, deposit(former, none))
	require.NoError(s.t, deposit(s.own(resource), none))
	require.ErrorIs(s.t, deposit(former, none), fencesql.ErrStale)
	require.ErrorIs(s.t, deposit(s.own(resource), returnsError), errRefused)
	require.EqualValues(s.t, 102, s.balance())

	if err := deposit(s.own(resource), ignoresError); s.dialect == fencesql.MySQL {
		// MySQL undoes only the statement.
		require.NoError(s.t, err)
		require.EqualValues(s.t, 103, s.balance())
	} else {
		require.Equal(s.t, rolledBack, outcomeOf(err), err)
		require.EqualValues(s.t, 102, s.balance())
	}
}

func TestPgxpoolIsFencedAndTruthful(t *testing.T) {
	on(t, []backend{onNative, onPooledNative}, func(t *testing.T, s *site) {
		s.requireTruthful(func(ctx context.Context, m mishap) error {
			return snippets.Pgxpool(ctx, s.store.Store, s.db.native, func(ctx context.Context, tx pgx.Tx) error {
				_, err := tx.Exec(ctx, "UPDATE wallet SET cents = cents + 1")
				return m.after(err, func(statement string) { _, _ = tx.Exec(ctx, statement) })
			})
		})
	})
}

func (s *site) openGORM() *gorm.DB {
	dialector := gormpostgres.New(gormpostgres.Config{Conn: s.db.DB})
	if s.dialect == fencesql.MySQL {
		dialector = gormmysql.New(gormmysql.Config{Conn: s.db.DB})
	}
	db, err := gorm.Open(dialector, &gorm.Config{PrepareStmt: true, Logger: logger.Discard})
	require.NoError(s.t, err)
	return db
}

func depositByGORM(tx *gorm.DB, m mishap) error {
	var w wallet
	err := tx.First(&w, 1).Error
	w.Cents++
	return m.after(errors.Join(err, tx.Save(&w).Error), func(statement string) { tx.Exec(statement) })
}

var onLimitedMariaDB = onMariaDB.with("limited", "&idle_write_transaction_timeout=30")

func TestGORMIsFencedAndTruthful(t *testing.T) {
	on(t, []backend{onPgx, onMariaDB}, func(t *testing.T, s *site) {
		db := s.openGORM()
		s.requireTruthful(func(ctx context.Context, m mishap) error {
			return snippets.GORM(ctx, s.store.Store, db, func(_ context.Context, tx *gorm.DB) error { return depositByGORM(tx, m) })
		})
		require.NoError(t, db.First(new(wallet)).Error, "the session has changed its parent")
	})
}

func TestClaimFencesGORMsTransactionAndLeavesItsStatementCacheAlone(t *testing.T) {
	on(t, []backend{onPgx, onLimitedMariaDB}, func(t *testing.T, s *site) {
		db := s.openGORM()
		deposit := func(ctx context.Context, m mishap) error {
			return db.WithContext(ctx).Transaction(func(tx *gorm.DB) error {
				if err := s.store.Store.Claim(ctx, tx.Statement.ConnPool.(fencesql.SQLTx)); err != nil {
					return err
				}
				return depositByGORM(tx, m)
			})
		}
		s.requireTruthful(deposit)
		cache := db.ConnPool.(*gorm.PreparedStmtDB).Stmts
		before := len(cache.Keys())
		require.NoError(t, deposit(s.own(resource), none))
		require.Len(t, cache.Keys(), before, "the cache grows with each payment")
	})
}

func depositBySqlx(ctx context.Context, db *sqlx.DB, tx *sqlx.Tx, m mishap) error {
	var w wallet
	read := tx.GetContext(ctx, &w, "SELECT id, cents FROM wallet")
	query, args, bound := db.BindNamed("UPDATE wallet SET cents = :cents + 1 WHERE id = :id", w)
	_, err := tx.ExecContext(ctx, query, args...)
	return m.after(errors.Join(read, bound, err), func(statement string) { _, _ = tx.ExecContext(ctx, statement) })
}

func TestSqlxIsFencedAndTruthful(t *testing.T) {
	onEach(t, []backend{onPgx, onPq, onMariaDB}, func(t *testing.T, s *site) {
		db := sqlx.NewDb(s.db.DB, string(s.driver))
		s.requireTruthful(func(ctx context.Context, m mishap) error {
			return snippets.Sqlx(ctx, s.store.Store, db, func(ctx context.Context, tx *sqlx.Tx) error { return depositBySqlx(ctx, db, tx, m) })
		})
	})
}

func TestClaimFencesATransactionOfSqlx(t *testing.T) {
	on(t, []backend{onPq, onLimitedMariaDB}, func(t *testing.T, s *site) {
		db := sqlx.NewDb(s.db.DB, string(s.driver))
		s.requireTruthful(func(ctx context.Context, m mishap) error {
			tx := db.MustBeginTx(ctx, nil)
			defer func() { _ = tx.Rollback() }()
			if err := errors.Join(s.store.Store.Claim(ctx, tx), depositBySqlx(ctx, db, tx, m)); err != nil {
				return err
			}
			return tx.Commit()
		})
	})
}

func TestClaimInsideTxKnowsTheTransactionInAWrapper(t *testing.T) {
	on(t, []backend{onPgx}, func(t *testing.T, s *site) {
		store := s.newStore(s.db)
		require.NoError(t, store.Tx(s.own("payer"), underLock(s.pool, func(ctx context.Context, tx txn) error {
			return store.Store.Claim(ctx, &sqlx.Tx{Tx: tx.(sqlTxn).Tx})
		})))
	})
}

func TestBunIsFenced(t *testing.T) {
	onEach(t, []backend{onBun, onPgx}, func(t *testing.T, s *site) {
		db := bun.NewDB(s.db.DB, pgdialect.New())
		for name, set := range map[string]func(context.Context, *wallet) error{
			"Tx": func(ctx context.Context, w *wallet) error { return snippets.Bun(ctx, s.store.Store, db, w) },
			"Claim": func(ctx context.Context, w *wallet) error {
				return db.RunInTx(ctx, nil, func(ctx context.Context, tx bun.Tx) error {
					claimed := s.store.Store.Claim(ctx, tx)
					_, err := tx.NewUpdate().Model(w).WherePK().Exec(ctx)
					return errors.Join(claimed, err)
				})
			},
		} {
			former, want := s.own(resource), s.balance()+1
			require.NoError(t, set(s.own(resource), &wallet{ID: 1, Cents: want}), name)
			require.ErrorIs(t, set(former, &wallet{ID: 1}), fencesql.ErrStale, name)
			require.Equal(t, want, s.balance(), name)
		}
	})
}
