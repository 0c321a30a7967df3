package ledger

import (
	"context"
	"encoding/json"
	"fmt"
	"time"
)

const (
	outboxLock     = "outbox"
	maxEvents      = 500                    // in one delivery
	deliverTimeout = 15 * time.Second       // for reading, sending and deleting them
	pollInterval   = 200 * time.Millisecond // after the outbox was drained; it doubles with each failure
	maxBackoff     = 10 * time.Second
)

// Sender delivers the receipts of booked transfers. It returns nil only once the receiver has stored them all.
type Sender func(ctx context.Context, events []Receipt) error

// SendOutbox delivers each booked transfer at least once; the receiver deduplicates by its key. Every process calls it, and an elected one
// does the work. It returns once ctx has ended or the pool is shut down.
func (l *Ledger) SendOutbox(ctx context.Context, send Sender) error {
	return l.cfg.Locks.Lead(ctx, outboxLock, func(ctx context.Context) error {
		l.cfg.Log.Info("elected to send the outbox")
		for pause := pollInterval; ctx.Err() == nil; {
			switch n, err := l.deliver(ctx, send); {
			case err != nil && ctx.Err() == nil:
				pause = min(2*pause, maxBackoff)
				l.cfg.Log.Warn("outbox not delivered", "retry_in", pause, "error", err)
			case n == maxEvents:
				continue
			default:
				pause = pollInterval
			}
			select {
			case <-time.After(pause):
			case <-ctx.Done():
			}
		}
		return nil
	})
}

// deliver sends the oldest events, deletes them, and returns their number. It needs no fence: the worst that a deposed leader can do is
// to send an event again.
func (l *Ledger) deliver(ctx context.Context, send Sender) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, deliverTimeout)
	defer cancel()
	seqs, events, err := l.oldestEvents(ctx)
	if err != nil || len(events) == 0 {
		return 0, err
	}
	if err := send(ctx, events); err != nil {
		return 0, err
	}
	// Not "up to the highest": an event with a lower number may have been committed meanwhile.
	if _, err := l.cfg.DB.ExecContext(ctx, l.sql.forget, asJSON(seqs)); err != nil {
		return 0, err
	}
	return len(events), nil
}

func (l *Ledger) oldestEvents(ctx context.Context) (seqs []int64, events []Receipt, err error) {
	rows, err := l.cfg.DB.QueryContext(ctx, `SELECT seq, event FROM outbox ORDER BY seq LIMIT $1`, maxEvents)
	if err != nil {
		return nil, nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var seq int64
		var text []byte
		if err := rows.Scan(&seq, &text); err != nil {
			return nil, nil, err
		}
		var event Receipt
		if err := json.Unmarshal(text, &event); err != nil {
			return nil, nil, fmt.Errorf("event %d: %w", seq, err)
		}
		seqs, events = append(seqs, seq), append(events, event)
	}
	return seqs, events, rows.Err()
}
