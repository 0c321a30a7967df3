package defaults

import (
	"context"
	"database/sql"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/redlock/redlock/fencesql"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// What the first and the second owner transfer.
const (
	firstAmount  = 30
	secondAmount = 5
)

// Accounts begin at 0. A transfer reads balance and writes it back, but lets the database add to
// journal. So the two differ once an update is lost.
const schema = "CREATE TABLE accounts (name VARCHAR(20) PRIMARY KEY, balance BIGINT NOT NULL, journal BIGINT NOT NULL)"

// accounts are those of one cell. Their names are also resources.
type accounts struct{ Payer, Payee string }

// address says how to reach a database.
type address struct {
	Driver, DSN string
	Dialect     fencesql.Dialect
}

// bank is one service's connections to a database.
type bank struct {
	db     *sql.DB
	native *pgxpool.Pool // only for PostgreSQL
	store  *fencesql.Store
}

// open does not connect yet.
func (a address) open() (b *bank, err error) {
	b = new(bank)
	if b.db, err = sql.Open(a.Driver, a.DSN); err != nil {
		return nil, err
	}
	if b.store, err = fencesql.New(b.db, a.Dialect); err == nil && a.Dialect == fencesql.Postgres {
		b.native, err = pgxpool.New(context.Background(), a.DSN)
	}
	if err != nil {
		b.close()
		return nil, err
	}
	return b, nil
}

func (a address) mustOpen(t *testing.T) *bank {
	b, err := a.open()
	require.NoError(t, err)
	t.Cleanup(b.close)
	return b
}

func (b *bank) close() {
	_ = b.db.Close()
	if b.native != nil {
		b.native.Close()
	}
}

func (b *bank) createTables(t *testing.T) {
	_, err := b.db.ExecContext(t.Context(), schema)
	require.NoError(t, err)
	require.NoError(t, b.store.CreateTable(t.Context()))
}

var customers atomic.Int64

func (b *bank) newAccounts(t *testing.T) accounts {
	n := customers.Add(1)
	a := accounts{Payer: fmt.Sprint("payer:", n), Payee: fmt.Sprint("payee:", n)}
	_, err := b.db.ExecContext(t.Context(), fmt.Sprintf("INSERT INTO accounts VALUES ('%s', 0, 0), ('%s', 0, 0)", a.Payer, a.Payee))
	require.NoError(t, err)
	return a
}

func (b *bank) balance(t *testing.T, account string) (balance int64) {
	require.NoError(t, b.db.QueryRowContext(t.Context(), fmt.Sprintf("SELECT balance FROM accounts WHERE name = '%s'", account)).Scan(&balance))
	return balance
}

// audit checks the books, and returns how much the payer has paid.
func (b *bank) audit(t *testing.T, a accounts) (paid int64) {
	journalOf := func(account string) (journal int64) {
		var balance int64
		row := b.db.QueryRowContext(t.Context(), fmt.Sprintf("SELECT balance, journal FROM accounts WHERE name = '%s'", account))
		require.NoError(t, row.Scan(&balance, &journal))
		assert.Equal(t, journal, balance, "an update of %s is lost", account)
		return journal
	}
	paid = -journalOf(a.Payer)
	assert.Equal(t, paid, journalOf(a.Payee), "half a transfer is booked")
	return paid
}

// A transact runs fn in a transaction, and commits if fn returns nil.
type transact func(ctx context.Context, b *bank, fn func(context.Context, session) error) error

const commit = "COMMIT"

// ordinaryTx commits by a statement. Every driver stops waiting for that when ctx ends, as it does
// for a write outside of a transaction, whereas only some do so for sql.Tx.Commit.
func ordinaryTx(ctx context.Context, b *bank, fn func(context.Context, session) error) (err error) {
	conn, err := b.db.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	tx := sqlSession(conn)
	if err := tx.exec(ctx, "BEGIN"); err != nil {
		return err
	}
	if err = fn(ctx, tx); err == nil {
		err = tx.exec(ctx, commit)
	}
	if err != nil {
		_ = tx.exec(context.WithoutCancel(ctx), "ROLLBACK") // the driver may have closed conn
	}
	return err
}

func fencedTx(ctx context.Context, b *bank, fn func(context.Context, session) error) error {
	return b.store.Tx(ctx, func(ctx context.Context, tx *sql.Tx) error { return fn(ctx, sqlSession(tx)) })
}

func fencedTxPgx(ctx context.Context, b *bank, fn func(context.Context, session) error) error {
	return fencesql.TxPgx(ctx, b.store, b.native, func(ctx context.Context, tx pgx.Tx) error {
		return fn(ctx, session{
			exec:  func(ctx context.Context, statement string) error { _, err := tx.Exec(ctx, statement); return err },
			query: func(ctx context.Context, query string) fencesql.Row { return tx.QueryRow(ctx, query) },
		})
	})
}

// session runs the statements of a transaction, through database/sql or pgx.
type session struct {
	exec  func(ctx context.Context, statement string) error
	query func(ctx context.Context, query string) fencesql.Row
}

func sqlSession(tx interface {
	ExecContext(context.Context, string, ...any) (sql.Result, error)
	QueryRowContext(context.Context, string, ...any) *sql.Row
}) session {
	return session{
		exec: func(ctx context.Context, statement string) error {
			_, err := tx.ExecContext(ctx, statement)
			return err
		},
		query: func(ctx context.Context, query string) fencesql.Row { return tx.QueryRowContext(ctx, query) },
	}
}

func (tx session) transfer(ctx context.Context, a accounts, amount int64) error {
	if err := tx.add(ctx, a.Payer, -amount); err != nil {
		return err
	}
	return tx.add(ctx, a.Payee, amount)
}

func (tx session) add(ctx context.Context, account string, amount int64) error {
	var balance int64
	if err := tx.query(ctx, fmt.Sprintf("SELECT balance FROM accounts WHERE name = '%s'", account)).Scan(&balance); err != nil {
		return err
	}
	return tx.exec(ctx, fmt.Sprintf("UPDATE accounts SET balance = %d, journal = journal + %d WHERE name = '%s'", balance+amount, amount, account))
}
