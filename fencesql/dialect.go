package fencesql

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/redlock/redlock/internal/reason"
)

// Dialect is the kind of a database.
type Dialect int

// The dialects.
const (
	// Postgres is PostgreSQL 12 or later, with pgx, lib/pq or bun's pgdriver; also behind
	// PgBouncer.
	Postgres Dialect = iota + 1
	// MySQL is MariaDB or MySQL, with InnoDB and go-sql-driver/mysql; only MariaDB is tested.
	MySQL
	SQLite // 3.24 or later; give its connections a busy timeout
)

var dialects = map[Dialect]dialect{Postgres: postgres{}, MySQL: mysql{}, SQLite: sqlite{}}

// dialect is what differs between databases. A table's name comes quoted.
type dialect interface {
	quote(identifier string) string
	createTable(table string) string
	// create runs the statement of createTable. It refuses if another schema has a table of this
	// name, as WithTable has it. So a name with a schema is never refused.
	create(ctx context.Context, db *sql.DB, name, statement string) error
	session(db *sql.DB, conn *sql.Conn, idleLimit time.Duration) session

	// raise locks the claim's rows in their order, and returns how many of them now have its token
	// and owner. It writes a row even if that has them already: a row that was only locked would
	// let the next claim keep a snapshot from before our commit.
	raise(ctx context.Context, query queryRow, table string, c *claim) (ours int, err error)
	// checkBegun comes before raise in a transaction that may have run other statements.
	checkBegun(ctx context.Context, query queryRow, table string, c *claim) error

	// olderThan is the condition for rows that were not claimed within so many seconds. deleteWhere
	// deletes the rows that meet a condition.
	olderThan(seconds int64) string
	deleteWhere(table, condition string) string
	literal(d digest) string
	// after is the condition for the rows behind a key, for a query. A driver that keeps prepared
	// queries must get the same text for all keys.
	after(d digest) (condition string, args []any)

	lacksTable(err error) bool
	lacksColumn(err error) bool
	lacksPermission(err error) bool
	// lacksAnswer returns whether an error is about the connection, and not the server's answer to
	// a statement.
	lacksAnswer(err error) bool
	// lacksTransaction returns whether an error of the session's checks, COMMIT or ROLLBACK says
	// that the transaction had ended before.
	lacksTransaction(err error) bool
	// hasRolledBack returns whether the error of a statement, other than a conflict, proves that
	// the database has ended the transaction with a rollback.
	hasRolledBack(ctx context.Context, query queryRow, err error) bool
	// refusesCommit returns whether an error of COMMIT proves that the transaction was rolled back.
	refusesCommit(err error) bool
}

// session is what a dialect needs around the transaction of Tx. The zero value is nothing.
type session struct {
	enter, leave string // before BEGIN, and after the end
	mark         string // before the caller's function

	// After the function. Both fail if the transaction has ended, and beforeCommit also if it
	// cannot be committed.
	beforeCommit, beforeRollback string
	// excuses returns whether an error of these two is no reason to stop; nil: never.
	excuses func(error) bool
}

// queryRow runs a query in a transaction, whichever library has begun that.
type queryRow func(ctx context.Context, query string, args ...any) Row

type querier interface {
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}

func queryRowOf(on querier) queryRow {
	return func(ctx context.Context, query string, args ...any) Row {
		return on.QueryRowContext(ctx, query, args...)
	}
}

const longestIdentifier = 63 // PostgreSQL cuts a longer one silently

// quoteTable returns "table" or "schema.table" as it goes into a statement.
func quoteTable(name string, d dialect) (string, error) {
	parts := strings.Split(name, ".")
	for i, part := range parts {
		if i > 1 || part == "" || len(part) > longestIdentifier || !utf8.ValidString(part) || strings.ContainsRune(part, 0) {
			return "", fmt.Errorf(`fencesql: WithTable(%s): give "table" or "schema.table", each part with 1 to %d bytes of UTF-8 and no NUL`,
				reason.Quote(name), longestIdentifier)
		}
		parts[i] = d.quote(part)
	}
	return strings.Join(parts, "."), nil
}

func enclose(text, quote string) string {
	return quote + strings.ReplaceAll(text, quote, quote+quote) + quote
}

// roundUp returns d in whole units.
func roundUp(d, unit time.Duration) int64 { return int64((d + unit - 1) / unit) }
