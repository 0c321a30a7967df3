package bench

import (
	"context"
	"sync"
	"testing"

	"github.com/redlock/redlock/examples/payments/ledger"
)

// byBatchedRowLocks batches as the example service does, but needs no Redis. The payments that wait
// for one payee in an instance share a transaction, which locks the rows of all their accounts.
func (k *bank) byBatchedRowLocks(testing.TB) payFunc {
	var mu sync.Mutex                  // guards open
	open := map[string]*paymentBatch{} // by payee: the batch that new payments join
	var turns sync.Map                 // a *sync.Mutex for each payee
	return func(ctx context.Context, t ledger.Transfer) error {
		mu.Lock()
		batch, joins := open[t.To]
		if !joins {
			batch = &paymentBatch{done: make(chan struct{})}
			open[t.To] = batch
		}
		batch.transfers = append(batch.transfers, t)
		mu.Unlock()
		if joins {
			<-batch.done
			return batch.err
		}

		// The first payment of a batch waits for the batch before it, and then books its own.
		turn, _ := turns.LoadOrStore(t.To, new(sync.Mutex))
		turn.(*sync.Mutex).Lock()
		defer turn.(*sync.Mutex).Unlock()
		mu.Lock()
		delete(open, t.To)
		mu.Unlock()
		defer close(batch.done)
		batch.err = k.payAll(ctx, batch.transfers)
		return batch.err
	}
}

type paymentBatch struct {
	transfers []ledger.Transfer
	done      chan struct{} // closed when err is set
	err       error
}

const (
	lockForBatch = `
		SELECT id, balance, EXISTS (SELECT FROM transfers WHERE key = ANY ($1))
		FROM accounts WHERE id = ANY ($2::text[] || $3::text[]) ORDER BY id FOR UPDATE`
	recordBatch = `
		WITH batch AS (
			SELECT * FROM unnest($1::text[], $2::text[], $3::text[], $4::bigint[]) AS t(key, payer, payee, amount)
		), balances AS (
			UPDATE accounts SET balance = ($6::bigint[])[array_position($5::text[], id)] WHERE id = ANY ($5)
		), entries AS (
			INSERT INTO entries (key, account, amount) SELECT key, payer, -amount FROM batch UNION ALL SELECT key, payee, amount FROM batch
		), events AS (
			INSERT INTO outbox (event)
			SELECT json_build_object('key', key, 'from', payer, 'to', payee, 'amount', amount, 'status', 'booked') FROM batch
		)
		INSERT INTO transfers (key, payer, payee, amount, status) SELECT *, 'booked' FROM batch`
)

// payAll books a batch in one transaction of two statements.
func (k *bank) payAll(ctx context.Context, batch []ledger.Transfer) error {
	var keys, payers, payees []string
	var amounts []int64
	for _, t := range batch {
		keys, payers, payees, amounts = append(keys, t.Key), append(payers, t.From), append(payees, t.To), append(amounts, t.Amount)
	}
	tx, err := k.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	balances, err := readBalances(ctx, tx, lockForBatch, keys, payers, payees)
	if err != nil {
		return err
	}
	for _, t := range batch {
		if balances[t.From] < t.Amount {
			return errRefused
		}
		balances[t.From] -= t.Amount
		balances[t.To] += t.Amount
	}
	var ids []string
	var after []int64
	for id, balance := range balances {
		ids, after = append(ids, id), append(after, balance)
	}
	if _, err := tx.ExecContext(ctx, recordBatch, keys, payers, payees, amounts, ids, after); err != nil {
		return err
	}
	return tx.Commit()
}
