package fencesql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"
)

type mysql struct{}

// Error numbers of MySQL.
const (
	mysqlRecordChanged = "1020" // MariaDB's serialization failure
	mysqlNoSuchColumn  = "1054"
	mysqlTableDenied   = "1142"
	mysqlColumnDenied  = "1143"
	mysqlNoSuchTable   = "1146"
	mysqlLockTimeout   = "1205"
	mysqlLockTableFull = "1206"
	mysqlDeadlock      = "1213"
	mysqlNoSavepoint   = "1305"
	mysqlIdleTimeout   = "4031" // MariaDB closes the connection without a word
)

func (mysql) quote(identifier string) string { return enclose(identifier, "`") }

func (mysql) createTable(table string) string {
	return "CREATE TABLE IF NOT EXISTS " + table + ` (
	resource   BINARY(16) PRIMARY KEY,
	fence      BIGINT NOT NULL,
	owner      BINARY(16) NOT NULL,
	claimed_at DATETIME(6) NOT NULL
) ENGINE = InnoDB`
}

// mysqlOtherSchema finds the table in another database on which the user has privileges. Unrelated
// applications share a server, so only these privileges suggest shared data. Those of an
// administrator, who also sees mysql.user, suggest nothing.
const mysqlOtherSchema = `SELECT COALESCE(MIN(table_schema), '') FROM information_schema.tables WHERE table_name = ?
	AND NOT EXISTS (SELECT 1 FROM information_schema.tables WHERE table_schema = 'mysql' AND table_name = 'user')`

func (mysql) create(ctx context.Context, db *sql.DB, name, statement string) error {
	return createOnly(ctx, db, mysqlOtherSchema, name, statement)
}

// session guards against a function that goes on after a deadlock. InnoDB has rolled back by then,
// the claim included, and would commit each further statement at once. Without autocommit these
// stay pending, and the missing savepoint shows that they must not be committed.
func (mysql) session(_ *sql.DB, _ *sql.Conn, idleLimit time.Duration) session {
	s := session{
		enter: "SET @fencesql_autocommit = @@autocommit, autocommit = 0",
		leave: "SET autocommit = @fencesql_autocommit",
		mark:  "SAVEPOINT fencesql", beforeCommit: "RELEASE SAVEPOINT fencesql",
	}
	s.beforeRollback = s.beforeCommit
	if idleLimit == 0 {
		return s
	}
	seconds := roundUp(idleLimit, time.Second)
	for _, limit := range []struct{ variable, format string }{
		{"wait_timeout", "%s"},
		// net_write_timeout is for a client that freezes while it receives a large result.
		{"net_write_timeout", "%s"},
		// Only MariaDB has this variable and reads the /*M! comment; it overrides wait_timeout.
		{"idle_write_transaction_timeout", " /*M! %s */"},
	} {
		s.enter += fmt.Sprintf(limit.format, fmt.Sprintf(", @fencesql_%[1]s = @@%[1]s, %[1]s = %[2]d", limit.variable, seconds))
		s.leave += fmt.Sprintf(limit.format, fmt.Sprintf(", %[1]s = @fencesql_%[1]s", limit.variable))
	}
	return s
}

const (
	mysqlNow = "UTC_TIMESTAMP(6)"
	// mysqlByKey prevents a scan: one that locks, as under SERIALIZABLE, would wait for the rows of
	// other resources.
	mysqlByKey = " FORCE INDEX (PRIMARY)"
)

// raise sets owner first, because later assignments see earlier ones. claimed_at always rises:
// checkMySQLSnapshot relies on that.
func (mysql) raise(ctx context.Context, query queryRow, table string, c *claim) (ours int, err error) {
	const onConflict = `ON DUPLICATE KEY UPDATE owner = IF(fence < VALUES(fence), VALUES(owner), owner), fence = GREATEST(fence, VALUES(fence)),
		claimed_at = GREATEST(VALUES(claimed_at), claimed_at + INTERVAL 1 MICROSECOND)`
	if err := literals(c.rows).upsert(ctx, query, table, mysqlNow, onConflict); err != nil {
		return 0, err
	}
	var server mysqlServer
	result := query(ctx, "SELECT count(*), "+mysqlServerColumns+" FROM "+table+mysqlByKey+literals(c.rows).whereOurs())
	if err := result.Scan(&ours, &server.isTiDB, &server.version, &server.comment); err != nil {
		return 0, err
	}
	return ours, server.check(ctx, query, c.isolation)
}

func (mysql) checkBegun(ctx context.Context, query queryRow, table string, c *claim) error {
	if err := checkMySQLIdleLimit(ctx, query, roundUp(c.idleLimit, time.Second)); err != nil {
		return err
	}
	return checkMySQLSnapshot(ctx, query, table, c.rows)
}

func checkMySQLIdleLimit(ctx context.Context, query queryRow, most int64) error {
	if most == 0 {
		return nil
	}
	const inForce = "SELECT COALESCE(/*M! NULLIF(@@idle_write_transaction_timeout, 0), NULLIF(@@idle_transaction_timeout, 0), */ @@wait_timeout)"
	var seconds int64
	if err := query(ctx, inForce).Scan(&seconds); err != nil || seconds <= most {
		return err
	}
	return fmt.Errorf("a frozen owner would block later ones for %d s; use Store.Tx, add idle_write_transaction_timeout=%d to the DSN "+
		"(on MySQL wait_timeout), or accept that with WithIdleLimit(0)", seconds, most)
}

var errOldSnapshot = errors.New("an earlier statement has fixed a snapshot that lacks another transaction's writes; begin again, and claim earlier if you can")

// checkMySQLSnapshot does what PostgreSQL does by itself. Under REPEATABLE READ the first read of
// any table fixes the snapshot, and InnoDB would let the claim pass all the same. So it locks the
// rows without a change, and compares the snapshot's version with the latest.
func checkMySQLSnapshot(ctx context.Context, query queryRow, table string, rows literals) error {
	if err := rows.upsert(ctx, query, table, mysqlNow, "ON DUPLICATE KEY UPDATE fence = fence"); err != nil {
		return err
	}
	version := "SELECT COALESCE(SUM(TIMESTAMPDIFF(MICROSECOND, '1970-01-01', claimed_at)), 0) FROM " + table + mysqlByKey + " WHERE " + rows.byKey()
	var seen, latest string
	if err := query(ctx, version).Scan(&seen); err != nil {
		return err
	}
	if err := query(ctx, version+" FOR UPDATE").Scan(&latest); err != nil || seen == latest {
		return err
	}
	return errOldSnapshot
}

func (mysql) olderThan(seconds int64) string {
	return fmt.Sprintf("claimed_at < UTC_TIMESTAMP(6) - INTERVAL %d SECOND", seconds)
}

func (mysql) deleteWhere(table, condition string) string {
	return "DELETE FROM " + table + " WHERE " + condition
}

func (mysql) literal(d digest) string { return hexLiteral(d) }

func (mysql) after(d digest) (string, []any) { return "resource > " + hexLiteral(d), nil }

func (mysql) lacksTable(err error) bool  { return isMySQLError(err, mysqlNoSuchTable) }
func (mysql) lacksColumn(err error) bool { return isMySQLError(err, mysqlNoSuchColumn) }

func (mysql) lacksPermission(err error) bool {
	return isMySQLError(err, mysqlTableDenied, mysqlColumnDenied)
}

// lacksAnswer only gets errors as the driver returns them.
func (mysql) lacksAnswer(err error) bool {
	return !mysqlErrorText.MatchString(err.Error()) || isMySQLError(err, mysqlIdleTimeout)
}

func (mysql) lacksTransaction(err error) bool { return isMySQLError(err, mysqlNoSavepoint) }

// hasRolledBack asks the server after a timeout, which by default undoes only its statement.
func (mysql) hasRolledBack(ctx context.Context, query queryRow, err error) (all bool) {
	if isMySQLError(err, mysqlLockTimeout) {
		return query(ctx, "SELECT @@innodb_rollback_on_timeout").Scan(&all) == nil && all
	}
	return isMySQLError(err, mysqlLockTableFull)
}

// refusesCommit knows one refusal, that of a Galera cluster. InnoDB defers no check to the commit.
func (mysql) refusesCommit(err error) bool { return isMySQLConflict(err) }

func isMySQLConflict(err error) bool {
	return isMySQLError(err, mysqlDeadlock, mysqlRecordChanged) || errors.Is(err, errOldSnapshot)
}

var mysqlErrorText = regexp.MustCompile(`^Error (\d+)(?: \(\w{5}\))?: `)

// isMySQLError returns whether err is or wraps an error of the server with one of the numbers. The
// driver has no method for that.
func isMySQLError(err error, numbers ...string) bool {
	switch e := err.(type) {
	case nil:
		return false
	case interface{ Unwrap() error }:
		return isMySQLError(e.Unwrap(), numbers...)
	case interface{ Unwrap() []error }:
		return slices.ContainsFunc(e.Unwrap(), func(err error) bool { return isMySQLError(err, numbers...) })
	}
	match := mysqlErrorText.FindStringSubmatch(err.Error())
	return match != nil && slices.Contains(numbers, match[1])
}
