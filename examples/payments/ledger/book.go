package ledger

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
)

// errKeyTaken says that a transfer between other accounts, and so under other locks, has stored one
// of the batch's keys since they were read. The next transaction finds that key, and books the
// rest.
var errKeyTaken = errors.New("an idempotency key was used for two transfers at once")

// snapshot is the part of the books that a batch needs.
type snapshot struct {
	balances map[string]int64   // of the accounts that exist
	receipts map[string]Receipt // of the keys that are used
}

// changes is what a batch writes.
type changes struct {
	balances map[string]int64
	entries  []entry
	receipts []Receipt
}

// entry is one side of a booked transfer. A debit is negative.
type entry struct {
	Key     string `json:"key"`
	Account string `json:"account"`
	Amount  int64  `json:"amount"`
}

// book reads, decides and writes, with two statements for a batch of any size. It returns the
// receipts by key. It writes balances that it has computed from a plain read, so it is only correct
// under the accounts' locks and their fence.
func (l *Ledger) book(ctx context.Context, tx *sql.Tx, batch []Transfer) (map[string]Receipt, error) {
	s, err := l.read(ctx, tx, batch)
	if err != nil {
		return nil, fmt.Errorf("read balances: %w", err)
	}
	if c := s.apply(batch); len(c.receipts) > 0 {
		if err := l.write(ctx, tx, c); err != nil {
			return nil, fmt.Errorf("write transfers: %w", err)
		}
	}
	return s.receipts, nil
}

func (l *Ledger) read(ctx context.Context, tx *sql.Tx, batch []Transfer) (*snapshot, error) {
	rows, err := tx.QueryContext(ctx, l.sql.read, asJSON(batch))
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	s := &snapshot{balances: map[string]int64{}, receipts: map[string]Receipt{}}
	for rows.Next() {
		var from, to string
		var fromBalance, toBalance sql.NullInt64
		var stored []byte
		if err := rows.Scan(&from, &fromBalance, &to, &toBalance, &stored); err != nil {
			return nil, err
		}
		if fromBalance.Valid {
			s.balances[from] = fromBalance.Int64
		}
		if toBalance.Valid {
			s.balances[to] = toBalance.Int64
		}
		if stored != nil {
			var r Receipt
			if err := json.Unmarshal(stored, &r); err != nil {
				return nil, err
			}
			s.receipts[r.Key] = r
		}
	}
	return s, rows.Err()
}

// apply decides the transfers in order. Each sees the balances and keys that the earlier ones have
// left.
func (s *snapshot) apply(batch []Transfer) changes {
	// The entries are not nil, which would be null in JSON.
	c := changes{balances: map[string]int64{}, entries: []entry{}}
	for _, t := range batch {
		if _, used := s.receipts[t.Key]; used {
			continue
		}
		r := Receipt{t, s.decide(t)}
		s.receipts[t.Key] = r
		c.receipts = append(c.receipts, r)
		if r.Status != Booked {
			continue
		}
		for _, e := range []entry{{t.Key, t.From, -t.Amount}, {t.Key, t.To, t.Amount}} {
			s.balances[e.Account] += e.Amount
			c.balances[e.Account] = s.balances[e.Account]
			c.entries = append(c.entries, e)
		}
	}
	return c
}

func (s *snapshot) decide(t Transfer) Status {
	from, payerExists := s.balances[t.From]
	to, payeeExists := s.balances[t.To]
	switch {
	case !payerExists:
		return UnknownPayer
	case !payeeExists:
		return UnknownPayee
	case from < t.Amount:
		return InsufficientFunds
	case to+t.Amount > MaxAmount:
		return BalanceLimit
	}
	return Booked
}

func (l *Ledger) write(ctx context.Context, tx *sql.Tx, c changes) error {
	result, err := tx.ExecContext(ctx, l.sql.write, asJSON(c.balances), asJSON(c.entries), asJSON(c.receipts))
	if err != nil {
		return err
	}
	stored, err := result.RowsAffected()
	if err == nil && stored != int64(len(c.receipts)) {
		return errKeyTaken
	}
	return err
}

// asJSON encodes strings, integers and collections of them, which cannot fail.
func asJSON(v any) string {
	text, _ := json.Marshal(v)
	return string(text)
}
