package ledger

import (
	"errors"
	"fmt"
	"strings"

	"github.com/redlock/redlock/fencesql"
)

// statements is the SQL that differs between databases. Lists travel as JSON, so one prepared
// statement serves batches of every size.
type statements struct {
	schema string
	// read takes transfers. For each it returns from, its balance, to, its balance, and the receipt
	// of its key; NULL for what is missing.
	read string
	// write takes balances by account, entries and receipts. It counts the receipts that it has
	// stored as the affected rows.
	write string
	// forget takes the sequence numbers of events, and deletes these from the outbox.
	forget string
}

var dialects = map[fencesql.Dialect]*statements{fencesql.Postgres: &postgres, fencesql.SQLite: &sqlite}

// schema lacks the type of a generated primary key. It has no CHECK (balance >= 0), so that tests
// show what the lock and the fence achieve alone. Add one to yours as a second line of defence.
const schema = `
	CREATE TABLE IF NOT EXISTS accounts (
		id      TEXT PRIMARY KEY,
		opening BIGINT NOT NULL,
		balance BIGINT NOT NULL);
	CREATE TABLE IF NOT EXISTS transfers (
		key        TEXT PRIMARY KEY,
		payer      TEXT NOT NULL,
		payee      TEXT NOT NULL,
		amount     BIGINT NOT NULL,
		status     TEXT NOT NULL,
		created_at TIMESTAMPTZ NOT NULL DEFAULT CURRENT_TIMESTAMP);
	CREATE TABLE IF NOT EXISTS entries (
		seq     %[1]s,
		key     TEXT NOT NULL,
		account TEXT NOT NULL,
		amount  BIGINT NOT NULL);
	CREATE TABLE IF NOT EXISTS outbox (
		seq   %[1]s,
		event TEXT NOT NULL)`

// Subqueries and ANY(ARRAY(...)) make the planner use the indexes. For a join with a JSON list it
// may scan a whole table.
var postgres = statements{
	// Without the advisory lock, CREATE TABLE IF NOT EXISTS fails when two processes start at once.
	schema: `SELECT pg_advisory_xact_lock(hashtext('payments schema'));` + fmt.Sprintf(schema, "BIGINT GENERATED ALWAYS AS IDENTITY PRIMARY KEY"),
	read: `
		SELECT t.from, (SELECT balance FROM accounts WHERE id = t.from), t.to, (SELECT balance FROM accounts WHERE id = t.to),
			(SELECT json_build_object('key', key, 'from', payer, 'to', payee, 'amount', amount, 'status', status)
			FROM transfers WHERE key = t.key)
		FROM json_to_recordset($1) AS t(key text, "from" text, "to" text)`,
	// Keys are inserted in order, so that two batches with the same keys cannot deadlock.
	write: `
		WITH balances AS (
			UPDATE accounts SET balance = ($1::jsonb ->> id)::bigint WHERE id = ANY(ARRAY(SELECT jsonb_object_keys($1)))
		), entries AS (
			INSERT INTO entries (key, account, amount) SELECT * FROM json_to_recordset($2) AS e(key text, account text, amount bigint)
		), events AS (
			INSERT INTO outbox (event) SELECT value FROM json_array_elements($3) WHERE value ->> 'status' = 'booked'
		)
		INSERT INTO transfers (key, payer, payee, amount, status)
		SELECT * FROM json_to_recordset($3) AS r(key text, "from" text, "to" text, amount bigint, status text)
		ORDER BY key ON CONFLICT DO NOTHING`,
	forget: `DELETE FROM outbox WHERE seq = ANY(ARRAY(SELECT json_array_elements_text($1)::bigint))`,
}

// OR IGNORE would also skip a transfer that breaks a CHECK. Without a WHERE, SQLite reads ON
// CONFLICT as a join.
var sqlite = statements{
	schema: fmt.Sprintf(schema, "INTEGER PRIMARY KEY AUTOINCREMENT"),
	read: `
		SELECT value ->> 'from', (SELECT balance FROM accounts WHERE id = value ->> 'from'),
			value ->> 'to', (SELECT balance FROM accounts WHERE id = value ->> 'to'),
			(SELECT json_object('key', key, 'from', payer, 'to', payee, 'amount', amount, 'status', status)
			FROM transfers WHERE key = value ->> 'key')
		FROM json_each($1)`,
	write: `
		UPDATE accounts SET balance = b.value FROM json_each($1) AS b WHERE accounts.id = b.key;
		INSERT INTO entries (key, account, amount) SELECT value ->> 'key', value ->> 'account', value ->> 'amount' FROM json_each($2);
		INSERT INTO outbox (event) SELECT value FROM json_each($3) WHERE value ->> 'status' = 'booked';
		INSERT INTO transfers (key, payer, payee, amount, status)
		SELECT value ->> 'key', value ->> 'from', value ->> 'to', value ->> 'amount', value ->> 'status' FROM json_each($3)
		WHERE true ON CONFLICT DO NOTHING`,
	forget: `DELETE FROM outbox WHERE seq IN (SELECT value FROM json_each($1))`,
}

// isRejection returns whether the database has refused the values of a write, by a column's type, a
// constraint or a trigger.
func isRejection(err error) bool {
	var postgres interface{ SQLState() string }
	var sqlite interface{ Code() int }
	switch {
	case errors.As(err, &postgres): // a data exception, an integrity violation, or RAISE EXCEPTION
		state := postgres.SQLState()
		return strings.HasPrefix(state, "22") || strings.HasPrefix(state, "23") || state == "P0001"
	case errors.As(err, &sqlite):
		const constraint = 19 // the higher bits say which kind
		return sqlite.Code()&0xff == constraint
	}
	return false
}
