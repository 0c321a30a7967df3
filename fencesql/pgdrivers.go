package fencesql

import (
	"database/sql"
	"database/sql/driver"
	"errors"
	"reflect"
	"strings"
)

// This file has what differs between the drivers of PostgreSQL. We cannot import them, so it goes
// by methods, type names and texts.

// sqlState returns the code of an error that PostgreSQL has sent; "" for any other.
func sqlState(err error) string {
	var usual interface{ SQLState() string }
	var bun interface{ Field(byte) string }
	var oldPq interface{ Get(byte) string }
	switch {
	case errors.As(err, &usual):
		return usual.SQLState()
	case errors.As(err, &bun):
		return bun.Field('C')
	case errors.As(err, &oldPq):
		return oldPq.Get('C')
	}
	return ""
}

// reportsRollback returns whether we learn without a statement that a transaction has failed or
// ended. PostgreSQL answers the COMMIT of such a transaction without an error. pgx and lib/pq look
// closer, but bun's pgdriver does not, and a wrapper may hide any of them.
func reportsRollback(db *sql.DB, conn *sql.Conn) bool {
	if _, isPgx := pgxStatus(conn); isPgx {
		return true
	}
	return driverPackage(db) == pqPackage
}

const (
	pqPackage  = "github.com/lib/pq"
	bunPackage = "github.com/uptrace/bun/driver/pgdriver"
)

// driverPackage returns the import path of db's driver, or of its wrapper.
func driverPackage(db *sql.DB) string {
	t := reflect.TypeOf(db.Driver())
	if t == nil {
		return ""
	}
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t.PkgPath()
}

// pgxIdle is the status of a connection that is outside a transaction.
const pgxIdle = 'I'

// pgxWire is the part of a *pgconn.PgConn that tells its state.
type pgxWire interface {
	TxStatus() byte
	IsBusy() bool
	IsClosed() bool
}

// pgxWireOf returns Conn().PgConn() of a connection or a transaction of pgx, and nil for any other
// value. It also returns nil for a transaction whose connection is back in its pool.
func pgxWireOf(value any) pgxWire {
	defer func() { _ = recover() }() // the getters of mocks panic
	if isReleasedPgxTx(value) {
		return nil
	}
	v := reflect.ValueOf(value)
	if conn := v.MethodByName("Conn"); conn.IsValid() {
		v = resultOf(conn)
	}
	wire, _ := resultOf(v.MethodByName("PgConn")).Interface().(pgxWire)
	if isNil(wire) {
		return nil
	}
	return wire
}

// isReleasedPgxTx returns whether tx is or embeds a *pgxpool.Tx that has ended, so that another
// goroutine may be using its connection. No method tells that without running a statement. If we
// miss it, the outcome is still right, because COMMIT and ROLLBACK say that tx has ended.
func isReleasedPgxTx(tx any) bool {
	for v := range layersOf(tx) {
		if v.Type().String() == "pgxpool.Tx" && v.Kind() == reflect.Struct {
			conn := v.FieldByName("c")
			return conn.Kind() == reflect.Pointer && conn.IsNil()
		}
	}
	return false
}

// pgxIdentity returns the same value for a transaction of pgx, its savepoints and its wrappers.
func pgxIdentity(tx any) any {
	if wire := pgxWireOf(tx); wire != nil {
		return wire
	}
	return tx
}

// pgxStatus returns the transaction status of a connection of pgx's driver for database/sql.
func pgxStatus(conn *sql.Conn) (status byte, isPgx bool) {
	_ = conn.Raw(func(driverConn any) error {
		if wire := pgxWireOf(driverConn); wire != nil {
			status, isPgx = wire.TxStatus(), true
		}
		return nil
	})
	return status, isPgx
}

// resultOf calls a getter. If it is none, the result is a value without methods.
func resultOf(method reflect.Value) reflect.Value {
	if !method.IsValid() || method.Type().NumIn() != 0 || method.Type().NumOut() != 1 || method.Type().Out(0).Kind() != reflect.Pointer {
		return reflect.ValueOf(struct{}{})
	}
	return method.Call(nil)[0]
}

// saysFailedTransaction returns whether err is what pgx or lib/pq makes of a COMMIT after a failed
// statement.
func saysFailedTransaction(err error) bool {
	return says(err, "commit unexpectedly resulted in rollback", "pq: could not complete operation in a failed transaction")
}

// saysNoTransaction returns whether err is what lib/pq or pgx makes of a COMMIT or ROLLBACK outside
// a transaction.
func saysNoTransaction(err error) bool {
	return says(err, "pq: unexpected transaction status idle", "tx is closed")
}

// saysFailedLogin returns whether err is that of a new connection of pgx.
func saysFailedLogin(err error) bool { return says(err, "failed to connect to") }

// mayBeBusy returns whether err is what pgx or lib/pq says of a statement that it does not send
// while rows are open.
func mayBeBusy(err error) bool {
	return errors.Is(err, driver.ErrBadConn) || says(err, "pq: there is already a query being processed")
}

// says returns whether the text of err has one of the phrases, in any case: lib/pq has changed that
// between versions.
func says(err error, phrases ...string) bool {
	text := strings.ToLower(err.Error())
	for _, phrase := range phrases {
		if strings.Contains(text, phrase) {
			return true
		}
	}
	return false
}
