package fencesql

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// fake is a driver, a connection and a transaction in one, which grants every claim, on MySQL and
// SQLite of one row. integration/fencesqltest has the real ones.
type fake struct {
	driver.Conn // only the methods below are called

	fail func(ctx context.Context, statement string) error // may be nil
	sent []string                                          // the first word of each statement

	server   []driver.Value            // the values of mysqlServerColumns
	level    string                    // the isolation level that PostgreSQL reports
	settings map[string][]driver.Value // the answers to whole queries

	logins  int
	refusal error // of each login; may be nil
}

func newFake(t *testing.T, d Dialect, opts ...Option) (*fake, *Store) {
	f := &fake{server: []driver.Value{0, "8.4.3", "MySQL Community Server - GPL"}}
	db := sql.OpenDB(f)
	t.Cleanup(func() { _ = db.Close() })
	s, err := New(db, d, opts...)
	require.NoError(t, err)
	return f, s
}

// failAt makes the statements with a prefix fail.
func (f *fake) failAt(prefix string, err error) {
	f.fail = func(_ context.Context, statement string) error {
		if strings.HasPrefix(statement, prefix) {
			return err
		}
		return nil
	}
}

func (f *fake) send(ctx context.Context, statement string) error {
	f.sent = append(f.sent, strings.Fields(statement)[0])
	if f.fail == nil {
		return nil
	}
	return f.fail(ctx, statement)
}

func (f *fake) Connect(context.Context) (driver.Conn, error) {
	f.logins++
	return f, f.refusal
}

func (f *fake) Driver() driver.Driver { return nil }
func (f *fake) Close() error          { return nil }
func (f *fake) Commit() error         { return f.send(context.Background(), "COMMIT") }
func (f *fake) Rollback() error       { return f.send(context.Background(), "ROLLBACK") }

func (f *fake) BeginTx(ctx context.Context, _ driver.TxOptions) (driver.Tx, error) {
	return f, f.send(ctx, "BEGIN")
}

func (f *fake) ExecContext(ctx context.Context, statement string, _ []driver.NamedValue) (driver.Result, error) {
	return driver.ResultNoRows, f.send(ctx, statement)
}

func (f *fake) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	var row []driver.Value
	switch strings.Fields(query)[0] {
	case "WITH":
		row = []driver.Value{1 + strings.Count(args[0].Value.(string), ","), f.level}
	case "SELECT":
		row = []driver.Value{1}
		if strings.Contains(query, mysqlServerColumns) {
			row = append(row, f.server...)
		}
	}
	if answer, ok := f.settings[query]; ok {
		row = answer
	}
	return &fakeRows{row: row}, f.send(ctx, query)
}

type fakeRows struct {
	row  []driver.Value // nil: none
	read bool
}

func (r *fakeRows) Columns() []string { return make([]string, len(r.row)) }
func (r *fakeRows) Close() error      { return nil }

func (r *fakeRows) Next(dest []driver.Value) error {
	if r.read || r.row == nil {
		return io.EOF
	}
	r.read = true
	copy(dest, r.row)
	return nil
}

// postgresError is an error of the server, as pgx and lib/pq have it.
type postgresError string

func (e postgresError) Error() string    { return "SQLSTATE " + string(e) }
func (e postgresError) SQLState() string { return string(e) }

func newPool(t *testing.T) *redlock.Pool {
	pool, err := redlock.Open(redlocktest.Start(t, 1).URLs(), redlock.WithNodeTimeout(5*time.Second), redlock.WithLogger(nil))
	require.NoError(t, err)
	t.Cleanup(func() { _ = pool.Close() })
	return pool
}

// locked returns a ctx with one more lock.
func locked(ctx context.Context, t *testing.T, resources ...string) context.Context {
	l, err := newPool(t).MultiLock(ctx, resources)
	require.NoError(t, err)
	return l.Context()
}

func nothing(context.Context, *sql.Tx) error { return nil }

func forbidden(t *testing.T) func(context.Context, *sql.Tx) error {
	return func(context.Context, *sql.Tx) error {
		t.Error("the function has run")
		return nil
	}
}

// inGoroutine runs an empty Tx in another goroutine, and waits for it.
func inGoroutine(ctx context.Context, s *Store) error {
	return elsewhere(func() error { return s.Tx(ctx, nothing) })
}
