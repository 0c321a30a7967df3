package fencesqltest

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
)

// spy is a driver that reports each statement before it is sent, and rowsRead after the result of a
// count.
type spy struct {
	inner  driver.Driver
	dsn    string
	report func(statement string)
}

const rowsRead = "(the claim is made)"

func openSpy(api api, driverName, dsn string, report func(statement string)) (database, error) {
	if api != viaSQL {
		return openNative(api, dsn, func(c *pgxpool.Config) { c.ConnConfig.Tracer = spyTracer(report) })
	}
	db, err := sql.Open(driverName, dsn)
	if err != nil {
		return database{}, err
	}
	return database{DB: sql.OpenDB(spy{db.Driver(), dsn, report})}, db.Close()
}

// spyTracer is a spy for TxPgx.
type spyTracer func(statement string)

type claimKey struct{}

func (report spyTracer) TraceQueryStart(ctx context.Context, _ *pgx.Conn, query pgx.TraceQueryStartData) context.Context {
	report(strings.NewReplacer("begin", "BEGIN", "commit", "COMMIT").Replace(query.SQL))
	return context.WithValue(ctx, claimKey{}, strings.HasPrefix(query.SQL, "WITH ours"))
}

func (report spyTracer) TraceQueryEnd(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryEndData) {
	if ctx.Value(claimKey{}) == true {
		report(rowsRead)
	}
}

func (s spy) Driver() driver.Driver { return s.inner }

func (s spy) Connect(context.Context) (driver.Conn, error) {
	c, err := s.inner.Open(s.dsn)
	if err != nil {
		return nil, err
	}
	if native, ok := c.(*stdlib.Conn); ok {
		return pgxSpyConn{spyConn{native, s.report}, native.Conn()}, nil
	}
	return spyConn{c.(fullConn), s.report}, nil
}

// pgxSpyConn can still be recognised as a connection of pgx.
type pgxSpyConn struct {
	spyConn
	native *pgx.Conn
}

func (c pgxSpyConn) Conn() *pgx.Conn { return c.native }

// wrappedPgx is a driver that hides pgx, as those that add tracing do.
const wrappedPgx = "wrapped-pgx"

func init() { sql.Register(wrappedPgx, wrapper{}) }

type wrapper struct{}

func (wrapper) Open(dsn string) (driver.Conn, error) {
	c, err := stdlib.GetDefaultDriver().Open(dsn)
	if err != nil {
		return nil, err
	}
	return struct{ fullConn }{c.(fullConn)}, nil
}

type fullConn interface {
	driver.Conn
	driver.ConnBeginTx
	driver.ExecerContext
	driver.QueryerContext
	driver.SessionResetter
}

type spyConn struct {
	fullConn
	report func(string)
}

func (c spyConn) Prepare(query string) (driver.Stmt, error) {
	c.report(query)
	return c.fullConn.Prepare(query)
}

func (c spyConn) BeginTx(ctx context.Context, opts driver.TxOptions) (driver.Tx, error) {
	c.report("BEGIN")
	tx, err := c.fullConn.BeginTx(ctx, opts)
	return spyTx{tx, c.report}, err
}

func (c spyConn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	c.report(query)
	return c.fullConn.ExecContext(ctx, query, args)
}

func (c spyConn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	c.report(query)
	rows, err := c.fullConn.QueryContext(ctx, query, args)
	if err == nil && len(rows.Columns()) > 0 && (rows.Columns()[0] == "count" || rows.Columns()[0] == "count(*)") {
		return spyRows{rows, c.report}, nil
	}
	return rows, err
}

type spyTx struct {
	driver.Tx
	report func(string)
}

func (tx spyTx) Commit() error {
	tx.report("COMMIT")
	return tx.Tx.Commit()
}

type spyRows struct {
	driver.Rows
	report func(string)
}

func (r spyRows) Close() error {
	defer r.report(rowsRead)
	return r.Rows.Close()
}
