package fencesql

import (
	"context"
	"database/sql"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

type postgres struct{}

// SQLSTATE codes of PostgreSQL.
const (
	postgresNotSupported      = "0A000"
	postgresNoTransaction     = "25P01"
	postgresFailedTransaction = "25P02"
	postgresIdleTimeout       = "25P03"
	postgresTerminated        = "57P01"
	postgresSerialization     = "40001"
	postgresDeadlock          = "40P01"
	postgresNoPermission      = "42501"
	postgresNoSuchColumn      = "42703"
	postgresNoSuchFunction    = "42883"
	postgresNoSuchTable       = "42P01"
)

func (postgres) quote(identifier string) string { return enclose(identifier, `"`) }

func (postgres) createTable(table string) string {
	return "CREATE TABLE IF NOT EXISTS " + table + ` (
	resource   BYTEA PRIMARY KEY,
	fence      BIGINT NOT NULL,
	owner      BYTEA NOT NULL,
	claimed_at TIMESTAMPTZ NOT NULL
)`
}

// postgresOtherSchema finds the table in any schema, even one that the role may not use.
const postgresOtherSchema = `SELECT COALESCE(min(nspname::text), '') FROM pg_class JOIN pg_namespace ON pg_namespace.oid = relnamespace
	WHERE relname = $1 AND relkind IN ('r', 'p') AND relpersistence <> 't'`

// create holds an advisory lock, so that services which start together do not each find no table.
// The lock's key is "fencesql" in ASCII.
func (postgres) create(ctx context.Context, db *sql.DB, name, statement string) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	// At a higher level, the snapshot would be older than the lock. Not every driver can set one.
	if err := execIfAny(ctx, tx, "SET TRANSACTION ISOLATION LEVEL READ COMMITTED"); err != nil {
		return err
	}
	err = execIfAny(ctx, tx, "SELECT pg_advisory_xact_lock(7378424937699307884)")
	if state := sqlState(err); state == postgresNoSuchFunction || state == postgresNotSupported { // a compatible database
		_ = tx.Rollback()
		return createOnly(ctx, db, postgresOtherSchema, name, statement)
	}
	if err != nil {
		return err
	}
	if err := createOnly(ctx, tx, postgresOtherSchema, name, statement); err != nil {
		return err
	}
	return tx.Commit()
}

// session needs no settings, because the claim sets the idle limit for its transaction alone. Its
// checks are refused outside a transaction. In a failed one, SAVEPOINT is refused, too; ROLLBACK
// AND CHAIN is not, and leaves an empty transaction for the driver to end.
//
// Behind a wrapper, pgx and lib/pq still commit with open rows: Commit closes those, and they
// report a failed transaction. If the connection is really bad, Commit fails, too.
func (postgres) session(db *sql.DB, conn *sql.Conn, _ time.Duration) session {
	if reportsRollback(db, conn) {
		return session{}
	}
	return session{beforeCommit: "SAVEPOINT fencesql", beforeRollback: "ROLLBACK AND CHAIN", excuses: mayBeBusy}
}

// postgresClaim has the same text for any number of rows, so a driver prepares it once. Lists come
// as text, which every driver can send. The second column begins with the isolation level.
const postgresClaim = `WITH ours AS (
	INSERT INTO %s AS stored (` + columns + `)
	SELECT decode(resource, 'hex'), fence::bigint, decode(owner, 'hex'), clock_timestamp()
	FROM unnest(string_to_array($1, ','), string_to_array($2, ','), string_to_array($3, ',')) AS claim (resource, fence, owner)
	ON CONFLICT (resource) DO UPDATE SET fence = excluded.fence, owner = excluded.owner, claimed_at = clock_timestamp()
	WHERE stored.fence < excluded.fence OR stored.fence = excluded.fence AND stored.owner = excluded.owner
	RETURNING 1
)
SELECT count(*), current_setting('transaction_isolation') || CASE WHEN $4 = '0' THEN '' ELSE
	set_config('idle_in_transaction_session_timeout', $4, true) ||
	set_config('tcp_user_timeout', $4, true) -- for a client that freezes while it receives a large result
END FROM ours`

func (postgres) raise(ctx context.Context, query queryRow, table string, c *claim) (ours int, err error) {
	var resources, fences, owners []string
	for _, r := range c.rows {
		resources = append(resources, hex.EncodeToString(r.resource[:]))
		fences = append(fences, strconv.FormatUint(r.fence, 10))
		owners = append(owners, hex.EncodeToString(r.owner[:]))
	}
	idleLimit := strconv.FormatInt(roundUp(c.idleLimit, time.Millisecond), 10)
	text, args := postgresClaim, []any{strings.Join(resources, ","), strings.Join(fences, ","), strings.Join(owners, ","), idleLimit}
	if c.isInline { // the values have only hexadecimal digits and commas
		for i, value := range args {
			text = strings.ReplaceAll(text, fmt.Sprint("$", i+1), fmt.Sprint("'", value, "'"))
		}
		args = nil
	}
	var settings string
	err = query(ctx, fmt.Sprintf(text, table), args...).Scan(&ours, &settings)
	c.readsCommitted = strings.HasPrefix(settings, "read committed")
	return ours, err
}

// checkBegun has nothing to do: the claim fails in a snapshot that lacks an earlier claim.
func (postgres) checkBegun(context.Context, queryRow, string, *claim) error { return nil }

func (postgres) olderThan(seconds int64) string {
	return fmt.Sprintf("claimed_at < now() - interval '%d seconds'", seconds)
}

// deleteWhere skips rows that are being claimed: PostgreSQL may lock rows in any order, so to wait
// could deadlock. With IN instead of an array, it scans a table of middle size for each batch.
func (postgres) deleteWhere(table, condition string) string {
	return fmt.Sprintf("DELETE FROM %[1]s WHERE resource = ANY(ARRAY(SELECT resource FROM %[1]s WHERE %[2]s FOR UPDATE SKIP LOCKED))", table, condition)
}

func (postgres) literal(d digest) string { return fmt.Sprintf("decode('%x', 'hex')", d) }

func (postgres) after(d digest) (string, []any) {
	return "resource > decode($1, 'hex')", []any{hex.EncodeToString(d[:])}
}

func (postgres) lacksTable(err error) bool      { return sqlState(err) == postgresNoSuchTable }
func (postgres) lacksColumn(err error) bool     { return sqlState(err) == postgresNoSuchColumn }
func (postgres) lacksPermission(err error) bool { return sqlState(err) == postgresNoPermission }

func (postgres) lacksAnswer(err error) bool {
	state := sqlState(err)
	return state == "" || state == postgresIdleTimeout
}

func (postgres) lacksTransaction(err error) bool {
	return sqlState(err) == postgresNoTransaction || saysNoTransaction(err)
}

// hasRolledBack is false, because a failed transaction stays open until its ROLLBACK.
func (postgres) hasRolledBack(context.Context, queryRow, error) bool { return false }

func (postgres) refusesCommit(err error) bool {
	if state := sqlState(err); state != "" {
		// These may come after the commit record is written: trouble with the connection (also a
		// pooler's), with resources, an operator's intervention, a system or internal error,
		// "statement completion unknown", and transaction_timeout.
		doubtful := []string{"08", "53", "57", "58", "XX", "40003", "25P04"}
		return !slices.ContainsFunc(doubtful, func(prefix string) bool { return strings.HasPrefix(state, prefix) })
	}
	return false
}

// isFailedTransaction returns whether err says that PostgreSQL has aborted the transaction at an
// earlier statement.
func isFailedTransaction(err error) bool {
	return sqlState(err) == postgresFailedTransaction || saysFailedTransaction(err)
}

func isPostgresConflict(err error) bool {
	state := sqlState(err)
	return state == postgresSerialization || state == postgresDeadlock
}
