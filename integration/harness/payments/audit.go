package payments

import (
	"database/sql"
	"errors"
	"fmt"
	"testing"

	"github.com/redlock/redlock/examples/payments/ledger"
	"github.com/redlock/redlock/integration/harness/judge"
	"github.com/stretchr/testify/require"
)

// rule is a promise about the books.
type rule string

const (
	sumUnchanged      rule = "the sum of all balances is unchanged"
	neverNegative     rule = "no balance is or was negative"
	matchesEntries    rule = "each balance equals its entries"
	bookedOnce        rule = "a booked transfer has one debit and one credit, and any other has none"
	acknowledgedKept  rule = "each outcome that a client got is stored"
	bookedDelivered   rule = "each booked transfer has reached the receiver"
	deliveredIsBooked rule = "the receiver has nothing else"
)

// findings has an example for each rule that is broken.
type findings map[rule]string

func (f findings) err() error {
	if len(f) == 0 {
		return nil
	}
	return fmt.Errorf("these rules are broken: %v", f)
}

// Checks returns the audit of the books, and the check that it would have found damage.
func (s *Service) Checks() []judge.Check {
	return []judge.Check{
		{Name: "books", Claim: "no money was made or lost, and each acknowledged transfer is booked once and has left the outbox",
			Test: func(*judge.Evidence) error { return s.audit(s.db).err() }},
		{Name: "audit", Claim: "the audit finds each kind of damage", Test: func(*judge.Evidence) error { return s.auditDamagedBooks() }},
	}
}

// AuditMoney returns an error if the database alone shows that the books are wrong. It may be
// called under load.
func (s *Service) AuditMoney() error { return auditMoney(s.w.T, s.db).err() }

// querier is a database or a transaction.
type querier interface {
	Query(query string, args ...any) (*sql.Rows, error)
}

// counterexamples are single statements. Each sees a consistent snapshot, so they may run under
// load.
var counterexamples = map[rule]string{
	sumUnchanged: fmt.Sprintf(`SELECT format('%%s, not %[1]d', sum(balance)) FROM accounts HAVING sum(balance) <> %[1]d`, allMoney),
	neverNegative: `
		SELECT format('%s had %s', id, balance) FROM (
			SELECT id, balance FROM accounts
			UNION ALL
			SELECT id, opening + sum(amount) OVER (PARTITION BY id ORDER BY seq) FROM entries JOIN accounts ON id = account
		) AS history WHERE balance < 0`,
	matchesEntries: `
		SELECT format('%s has %s, not %s', id, balance, opening + coalesce(sum(amount), 0)) FROM accounts LEFT JOIN entries ON id = account
		GROUP BY id HAVING balance <> opening + coalesce(sum(amount), 0)`,
	bookedOnce: `
		SELECT format('%s has %s entries too many for %s', key, sum(n), account) FROM (
			SELECT key, account, amount, 1 AS n FROM entries
			UNION ALL SELECT key, payer, -amount, -1 FROM transfers WHERE status = 'booked'
			UNION ALL SELECT key, payee, amount, -1 FROM transfers WHERE status = 'booked'
		) AS sides GROUP BY key, account, amount HAVING sum(n) <> 0`,
}

// auditMoney checks the rules that concern the database alone.
func auditMoney(t testing.TB, db querier) findings {
	found := findings{}
	for rule, query := range counterexamples {
		eachRow(t, db, query+" LIMIT 1", func(rows *sql.Rows) error {
			var example string
			err := rows.Scan(&example)
			found[rule] = example
			return err
		})
	}
	return found
}

// audit checks all rules, once the service has stopped.
func (s *Service) audit(db querier) findings {
	t, acknowledged, delivered := s.w.T, s.load.receipts, s.receiver.events()
	stored, booked := map[string]ledger.Receipt{}, map[string]ledger.Receipt{}
	eachRow(t, db, `SELECT key, payer, payee, amount, status FROM transfers`, func(rows *sql.Rows) error {
		var r ledger.Receipt
		err := rows.Scan(&r.Key, &r.From, &r.To, &r.Amount, &r.Status)
		if stored[r.Key] = r; r.Status == ledger.Booked {
			booked[r.Key] = r
		}
		return err
	})
	found := auditMoney(t, db)
	subset := func(r rule, part, whole map[string]ledger.Receipt) {
		for key, receipt := range part {
			if whole[key] != receipt {
				found[r] = fmt.Sprintf("%v, but %v", receipt, whole[key])
			}
		}
	}
	subset(acknowledgedKept, acknowledged, stored)
	subset(bookedDelivered, booked, delivered)
	subset(deliveredIsBooked, delivered, booked)
	return found
}

// auditDamagedBooks shows that each rule can fail. It damages books that are right, and rolls that
// back.
func (s *Service) auditDamagedBooks() (missed error) {
	for rule, damage := range map[rule]string{
		sumUnchanged:      `UPDATE accounts SET balance = balance + 1, opening = opening + 1 WHERE id = 'shop'`,
		neverNegative:     `INSERT INTO entries (key, account, amount) VALUES ('out', 'shop', -1000000), ('in', 'shop', 1000000)`,
		matchesEntries:    `UPDATE accounts SET opening = opening + 1 WHERE id = 'shop'`,
		bookedOnce:        `INSERT INTO entries (key, account, amount) SELECT key, account, amount FROM entries WHERE key = (SELECT min(key) FROM entries)`,
		acknowledgedKept:  `DELETE FROM transfers WHERE status <> 'booked'`,
		bookedDelivered:   `INSERT INTO transfers VALUES ('unsent', 'a', 'b', 1, 'booked')`,
		deliveredIsBooked: `DELETE FROM transfers WHERE key = (SELECT min(key) FROM entries)`,
	} {
		tx, err := s.db.Begin()
		require.NoError(s.w.T, err)
		_, err = tx.Exec(damage)
		require.NoError(s.w.T, err)
		if _, found := s.audit(tx)[rule]; !found {
			missed = errors.Join(missed, fmt.Errorf("it has missed a violation of: %s", rule))
		}
		require.NoError(s.w.T, tx.Rollback())
	}
	return missed
}

func eachRow(t testing.TB, db querier, query string, scan func(*sql.Rows) error) {
	rows, err := db.Query(query)
	require.NoError(t, err)
	defer rows.Close()
	for rows.Next() {
		require.NoError(t, scan(rows))
	}
	require.NoError(t, rows.Err())
}
