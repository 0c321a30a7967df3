//go:build linux

package service

import (
	"database/sql"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/redlock/redlock/fencesql"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// event is a kind of row in the table events.
type event string

const (
	accepted   event = "accepted"    // a handler has begun; its subject is the request's key
	followedUp event = "followed up" // the same key
	jobBegan   event = "job began"   // the day
	jobEnded   event = "job ended"
	jobSkipped event = "job skipped"
	termBegan  event = "term began" // "term/" and the fencing token
	termEnded  event = "term ended"
	announced  event = "announced" // by the leader; the ID of an entry
	signalled  event = "signalled" // the test sends SIGTERM to the process; no subject
	// The process has logged a failure since the restart of the database. Its subject is a key, a
	// day, a term, or "follow-up/" and a key.
	reported event = "reported"
)

const (
	unannounced = `SELECT id FROM entries EXCEPT SELECT subject FROM events WHERE kind = 'announced'`
	failures    = `(SELECT subject FROM events WHERE kind = 'reported')`
)

type execer interface {
	Exec(query string, args ...any) (sql.Result, error)
}

func recordOf(in execer, process string, e event, subject string) error {
	_, err := in.Exec(`INSERT INTO events (process, kind, subject) VALUES ($1, $2, $3)`, process, string(e), subject)
	return err
}

func createTables(t *testing.T, db *sql.DB) {
	store, err := fencesql.New(db, fencesql.Postgres)
	require.NoError(t, err)
	require.NoError(t, store.CreateTable(t.Context()))
	_, err = db.Exec(fmt.Sprintf(`
		CREATE TABLE entries (id TEXT PRIMARY KEY, account TEXT, cents BIGINT);
		CREATE INDEX ON entries (account);
		CREATE TABLE payees (id TEXT PRIMARY KEY, cents BIGINT);
		CREATE TABLE events (at BIGSERIAL, process TEXT, kind TEXT, subject TEXT);
		CREATE INDEX ON events (kind, subject);
		INSERT INTO entries SELECT 'deposit' || i, 'payer' || i, 1e9 FROM generate_series(0, %d - 1) i;
		INSERT INTO payees SELECT 'payee' || i, 0 FROM generate_series(0, %d - 1) i;
		CREATE VIEW terms AS SELECT b.subject, b.process, b.at AS began, e.at AS ended FROM events b
			LEFT JOIN events e ON e.kind = 'term ended' AND e.subject = b.subject WHERE b.kind = 'term began'
			AND b.subject NOT IN %s`, payers, payees, failures))
	require.NoError(t, err)
}

// A rule is a promise of the service.
type rule struct {
	brokenBy string // a query for counterexamples
	damage   string // a statement that makes one
}

var rules = map[string]rule{
	"each request that has not failed is accepted once, so no answer was cut off": {
		`SELECT subject FROM events WHERE kind = 'accepted' AND subject NOT IN ` + failures + ` GROUP BY subject HAVING count(*) > 1`,
		`INSERT INTO events SELECT * FROM events WHERE kind = 'accepted' ORDER BY at LIMIT 1`},
	"each accepted request is booked": {
		`SELECT subject FROM events WHERE kind = 'accepted' EXCEPT SELECT id FROM entries`,
		`DELETE FROM entries WHERE id LIKE 'statement%'`},
	"each transfer is credited once": {
		`SELECT sum(cents)::TEXT FROM payees HAVING sum(cents) <> (SELECT count(*) FROM entries WHERE id LIKE 'transfer%')`,
		`UPDATE payees SET cents = cents + 1`},
	"each transfer's follow-up has run, or its failure is logged": {
		`SELECT id FROM entries LEFT JOIN events ON kind = 'followed up' AND subject = id
			WHERE id LIKE 'transfer%' AND 'follow-up/' || id NOT IN ` + failures + ` GROUP BY id HAVING count(kind) <> 1`,
		`DELETE FROM events WHERE at = (SELECT min(at) FROM events WHERE kind = 'followed up')`},
	"each job has run once": {
		`SELECT subject FROM events WHERE kind LIKE 'job%' GROUP BY subject HAVING count(*) FILTER (WHERE kind = 'job began') <> 1`,
		`UPDATE events SET kind = 'job began' WHERE kind = 'job skipped'`},
	"each job is whole": {
		fmt.Sprintf(`SELECT format('%%s has %%s payments', subject, count(id)) FROM events LEFT JOIN entries ON id LIKE subject || '/%%'
			WHERE kind = 'job began' GROUP BY at, subject HAVING count(id) <> %d`, paymentsOfJob),
		`DELETE FROM entries WHERE id LIKE 'day%/7'`},
	"a leader has announced each entry once, also after the restart of the database": {
		`SELECT id FROM entries LEFT JOIN events ON kind = 'announced' AND subject = id GROUP BY id HAVING count(kind) <> 1`,
		`DELETE FROM events WHERE at = (SELECT max(at) FROM events WHERE kind = 'announced')`},
	"one process leads at a time": {
		`SELECT b.process FROM terms a, terms b WHERE a.began < b.began AND (a.ended IS NULL OR b.began < a.ended)`,
		`DELETE FROM events WHERE at = (SELECT min(ended) FROM terms)`},
	"a leader changes only when it fails or its process gets SIGTERM": {
		`SELECT process FROM terms t WHERE NOT EXISTS (SELECT FROM events WHERE kind = 'signalled' AND process = t.process AND at < t.ended)`,
		`DELETE FROM events WHERE kind = 'signalled'`},
}

// audit checks each rule, and that the rule's query finds damage.
func audit(t *testing.T, db *sql.DB) {
	for _, name := range slices.Sorted(maps.Keys(rules)) {
		tx, err := db.Begin()
		require.NoError(t, err)
		counterexamples := func() (some sql.NullString) {
			query := `SELECT string_agg(x, ', ') FROM (` + rules[name].brokenBy + ` LIMIT 5) AS found (x)`
			require.NoError(t, tx.QueryRow(query).Scan(&some), name)
			return some
		}
		assert.Empty(t, counterexamples().String, "this rule is broken: %s", name)
		_, err = tx.Exec(rules[name].damage)
		require.NoError(t, err, name)
		assert.True(t, counterexamples().Valid, "this rule cannot fail: %s", name)
		require.NoError(t, tx.Rollback())
	}
}
