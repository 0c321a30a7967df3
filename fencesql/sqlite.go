package fencesql

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"time"
)

// sqlite recognises errors by SQLite's own texts, which all drivers pass on.
type sqlite struct{}

func (sqlite) quote(identifier string) string { return enclose(identifier, `"`) }

func (sqlite) createTable(table string) string {
	return "CREATE TABLE IF NOT EXISTS " + table + ` (
	resource   BLOB PRIMARY KEY,
	fence      INTEGER NOT NULL,
	owner      BLOB NOT NULL,
	claimed_at INTEGER NOT NULL
) WITHOUT ROWID`
}

// create has nothing to refuse, because SQLite finds a table in any attached database.
func (sqlite) create(ctx context.Context, db *sql.DB, _, statement string) error {
	return execIfAny(ctx, db, statement)
}

// session is empty. SQLite has no idle limit, and its COMMIT and ROLLBACK fail if the transaction
// has ended before. Unlike MySQL it cannot turn autocommit off. Only a commit hook could refuse the
// statements that follow its own rollback, and that would replace the application's hook.
func (sqlite) session(*sql.DB, *sql.Conn, time.Duration) session { return session{} }

const sqliteNow = "CAST(strftime('%s', 'now') AS INTEGER)"

func (sqlite) raise(ctx context.Context, query queryRow, table string, c *claim) (ours int, err error) {
	const onConflict = `ON CONFLICT (resource) DO UPDATE SET fence = excluded.fence, owner = excluded.owner, claimed_at = excluded.claimed_at
		WHERE fence < excluded.fence OR fence = excluded.fence AND owner = excluded.owner`
	if err := literals(c.rows).upsert(ctx, query, table, sqliteNow, onConflict); err != nil {
		return 0, err
	}
	err = query(ctx, "SELECT count(*) FROM "+table+literals(c.rows).whereOurs()).Scan(&ours)
	return ours, err
}

// checkBegun has nothing to do: a transaction with an old snapshot cannot write.
func (sqlite) checkBegun(context.Context, queryRow, string, *claim) error { return nil }

func (sqlite) olderThan(seconds int64) string {
	return fmt.Sprintf("claimed_at < %s - %d", sqliteNow, seconds)
}

func (sqlite) deleteWhere(table, condition string) string {
	return "DELETE FROM " + table + " WHERE " + condition
}

func (sqlite) literal(d digest) string { return hexLiteral(d) }

func (sqlite) after(d digest) (string, []any) { return "resource > " + hexLiteral(d), nil }

func (sqlite) lacksTable(err error) bool  { return strings.Contains(err.Error(), "no such table") }
func (sqlite) lacksColumn(err error) bool { return strings.Contains(err.Error(), "no such column") }

// SQLite has neither roles nor a connection that could break.
func (sqlite) lacksPermission(error) bool { return false }
func (sqlite) lacksAnswer(error) bool     { return false }

func (sqlite) lacksTransaction(err error) bool {
	return strings.Contains(err.Error(), "no transaction is active")
}

// hasRolledBack is false, because statements after SQLite's own rollback are committed at once.
func (sqlite) hasRolledBack(context.Context, queryRow, error) bool { return false }

func (sqlite) refusesCommit(err error) bool {
	return strings.Contains(err.Error(), "database is locked") || strings.Contains(err.Error(), "constraint failed")
}
