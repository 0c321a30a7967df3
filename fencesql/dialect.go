package fencesql

import (
	"context"
	"database/sql"
	"errors"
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
	Postgres Dialect = iota + 1 // PostgreSQL 12 or later, with pgx or lib/pq; also behind PgBouncer
	MySQL                       // MariaDB or MySQL, with InnoDB and go-sql-driver/mysql; only MariaDB is tested
	SQLite                      // 3.24 or later; give its connections a busy timeout
)

var dialects = map[Dialect]dialect{Postgres: postgres{}, MySQL: mysql{}, SQLite: sqlite{}}

// dialect is what differs between databases. A table's name comes quoted.
type dialect interface {
	quote(identifier string) string
	createTable(table string) string
	session(idleLimit time.Duration) session

	// raise locks the claim's rows in their order, and returns how many of them now have its token and owner. It writes a row even if that has
	// them already: a row that was only locked would let the next claim keep a snapshot from before our commit.
	raise(ctx context.Context, query queryRow, table string, c *claim) (ours int, err error)

	// olderThan is the condition for rows that were not claimed within so many seconds. deleteWhere deletes the rows that meet a condition.
	olderThan(seconds int64) string
	deleteWhere(table, condition string) string
	literal(d digest) string

	lacksTable(err error) bool
	// refusesCommit returns whether an error of COMMIT proves that the transaction was rolled back.
	refusesCommit(err error) bool
}

// session is what a dialect needs around the transaction of Tx. The zero value is nothing.
type session struct {
	enter, leave string // before BEGIN, and after the end
	mark, verify string // before and after the caller's function; verify fails if the transaction is no longer the same

	lacksMark    func(err error) bool                            // recognises that failure
	checkForeign func(ctx context.Context, query queryRow) error // stands in for enter in a transaction that we have not begun
}

// queryRow runs a query in a transaction, whichever library has begun that.
type queryRow func(ctx context.Context, query string, args ...any) Row

func queryRowOf(tx SQLTx) queryRow {
	return func(ctx context.Context, query string, args ...any) Row {
		return tx.QueryRowContext(ctx, query, args...)
	}
}

// upsert is raise for a database whose upsert cannot count, and needs a second statement for that. The statements have only digests and numbers
// as literals, so there is no limit on parameters, and no round trip to prepare them.
type upsert struct {
	now        string // the value of claimed_at
	onConflict string
	byKey      string // a hint that keeps the count from scanning the table
}

func (u upsert) raise(ctx context.Context, query queryRow, table string, c *claim) (ours int, err error) {
	var values, keys, tuples []string
	for _, r := range c.rows {
		tuple := fmt.Sprintf("X'%x', %d, X'%x'", r.resource, r.fence, r.owner)
		values = append(values, "("+tuple+", "+u.now+")")
		keys = append(keys, fmt.Sprintf("X'%x'", r.resource))
		tuples = append(tuples, "("+tuple+")")
	}
	write := fmt.Sprintf("INSERT INTO %s (%s) VALUES %s %s", table, columns, strings.Join(values, ", "), u.onConflict)
	if err := query(ctx, write).Scan(); !errors.Is(err, sql.ErrNoRows) {
		return 0, err
	}
	count := fmt.Sprintf("SELECT count(*) FROM %s %s WHERE resource IN (%s) AND (resource, fence, owner) IN (%s)",
		table, u.byKey, strings.Join(keys, ", "), strings.Join(tuples, ", "))
	err = query(ctx, count).Scan(&ours)
	return ours, err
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
