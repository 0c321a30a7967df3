package fencesql

import (
	"context"
	"database/sql"
	"encoding/hex"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
)

type postgres struct{}

func (postgres) quote(identifier string) string { return enclose(identifier, `"`) }

func (postgres) createTable(table string) string {
	return "CREATE TABLE IF NOT EXISTS " + table + ` (
	resource   BYTEA PRIMARY KEY,
	fence      BIGINT NOT NULL,
	owner      BYTEA NOT NULL,
	claimed_at TIMESTAMPTZ NOT NULL
)`
}

// session is empty: the claim sets the idle limit for its transaction alone, and after an error nothing can be committed.
func (postgres) session(time.Duration) session { return session{} }

// postgresClaim has the same text for any number of rows, so a driver prepares it once. Lists come as text, which every driver can send.
const postgresClaim = `WITH ours AS (
	INSERT INTO %s AS stored (` + columns + `)
	SELECT decode(resource, 'hex'), fence::bigint, decode(owner, 'hex'), clock_timestamp()
	FROM unnest(string_to_array($1, ','), string_to_array($2, ','), string_to_array($3, ',')) AS claim (resource, fence, owner)
	ON CONFLICT (resource) DO UPDATE SET fence = excluded.fence, owner = excluded.owner, claimed_at = clock_timestamp()
	WHERE stored.fence < excluded.fence OR stored.fence = excluded.fence AND stored.owner = excluded.owner
	RETURNING 1
)
SELECT count(*), CASE WHEN $4 = '0' THEN '' ELSE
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
	result := query(ctx, fmt.Sprintf(postgresClaim, table), strings.Join(resources, ","), strings.Join(fences, ","), strings.Join(owners, ","), idleLimit)
	err = result.Scan(&ours, new(string))
	return ours, err
}

// checkForeign has nothing to do: the claim fails in a snapshot that lacks an earlier claim.
func (postgres) checkForeign(context.Context, queryRow, string, *claim) error { return nil }

func (postgres) olderThan(seconds int64) string {
	return fmt.Sprintf("claimed_at < now() - interval '%d seconds'", seconds)
}

// deleteWhere skips rows that are being claimed: PostgreSQL may lock rows in any order, so to wait could deadlock.
func (postgres) deleteWhere(table, condition string) string {
	return fmt.Sprintf("DELETE FROM %[1]s WHERE resource IN (SELECT resource FROM %[1]s WHERE %[2]s FOR UPDATE SKIP LOCKED)", table, condition)
}

func (postgres) literal(d digest) string { return fmt.Sprintf("decode('%x', 'hex')", d) }

func (postgres) lacksTable(err error) bool { return sqlState(err) == "42P01" }

// lacksTransaction knows the error of lib/pq. The server only warns, and pgx ignores that: see pgxIsIdle.
func (postgres) lacksTransaction(err error) bool {
	return strings.Contains(err.Error(), "pq: unexpected transaction status idle")
}

// pgxIsIdle returns whether conn belongs to pgx and is outside a transaction, which costs no statement. It calls Conn().PgConn().TxStatus() by
// reflection, because we cannot import the types in between.
func pgxIsIdle(conn *sql.Conn) (idle bool) {
	_ = conn.Raw(func(driverConn any) error {
		native := resultOf(reflect.ValueOf(driverConn).MethodByName("Conn"))
		wire, ok := resultOf(native.MethodByName("PgConn")).Interface().(interface{ TxStatus() byte })
		idle = ok && wire.TxStatus() == 'I'
		return nil
	})
	return idle
}

// resultOf calls a getter. If it is none, the result is a value without methods.
func resultOf(method reflect.Value) reflect.Value {
	if !method.IsValid() || method.Type().NumIn() != 0 || method.Type().NumOut() != 1 || method.Type().Out(0).Kind() != reflect.Pointer {
		return reflect.ValueOf(struct{}{})
	}
	return method.Call(nil)[0]
}

func (postgres) refusesCommit(err error) bool {
	if state := sqlState(err); state != "" {
		// These may come after the commit record is written: trouble with the connection (also a pooler's), with resources, an operator's
		// intervention, a system or internal error, "statement completion unknown", and transaction_timeout.
		doubtful := []string{"08", "53", "57", "58", "XX", "40003", "25P04"}
		return !slices.ContainsFunc(doubtful, func(prefix string) bool { return strings.HasPrefix(state, prefix) })
	}
	// An earlier statement has failed. pgx and lib/pq say so by errors of their own, which we cannot import.
	return err.Error() == "commit unexpectedly resulted in rollback" || err.Error() == "pq: could not complete operation in a failed transaction"
}

func isPostgresConflict(err error) bool {
	state := sqlState(err)
	return state == "40001" || state == "40P01"
}

// sqlState returns the code of an error that PostgreSQL has sent; "" for any other.
func sqlState(err error) string {
	var sent interface{ SQLState() string }
	if errors.As(err, &sent) {
		return sent.SQLState()
	}
	return ""
}
