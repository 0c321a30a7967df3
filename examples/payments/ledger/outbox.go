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
	pollInterval   = 200 * time.Millisecond // after the outbox was drained, or a delivery was split
	retryInterval  = time.Second            // after any other failure
)

// Sender delivers the receipts of booked transfers. It returns nil only once the receiver has
// stored them all.
type Sender func(ctx context.Context, events []Receipt) error

// window is the part of the outbox that the next delivery takes. It passes through the outbox again
// and again. A delivery that fails is halved, and a single event that fails is left for the next
// pass. So a receiver that refuses a large body, or one event, still gets the rest.
type window struct {
	after int64 // the sequence number of the last event that this pass has left behind
	size  int
}

// SendOutbox delivers each booked transfer at least once, in any order; the receiver deduplicates
// by its key. Every process calls it, and an elected one does the work. It returns once ctx has
// ended or the pool is shut down.
func (l *Ledger) SendOutbox(ctx context.Context, send Sender) error {
	return l.cfg.Locks.Lead(ctx, outboxLock, func(ctx context.Context) error {
		l.cfg.Log.Info("elected to send the outbox")
		w := &window{size: maxEvents}
		for ctx.Err() == nil {
			pause, err := l.deliver(ctx, w, send)
			if err != nil && ctx.Err() == nil {
				l.cfg.Log.Warn("outbox not delivered", "error", err)
			}
			select {
			case <-time.After(pause):
			case <-ctx.Done():
			}
		}
		return nil
	})
}

// deliver sends the window's events, deletes them, moves the window, and returns how long to pause.
// It needs no fence: the worst that a deposed leader can do is to send an event again.
func (l *Ledger) deliver(ctx context.Context, w *window, send Sender) (pause time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, deliverTimeout)
	defer cancel()
	seqs, texts, err := l.readEvents(ctx, *w)
	if err != nil {
		return retryInterval, err
	}
	if len(seqs) == 0 {
		w.after = 0
		return pollInterval, nil
	}
	events, err := decode(texts)
	if err == nil {
		err = send(ctx, events)
	}
	switch {
	case err != nil && len(events) > 1:
		w.size = len(events) / 2
		return pollInterval, fmt.Errorf("%d events: %w", len(events), err)
	case err != nil:
		w.after = seqs[0]
		return retryInterval, fmt.Errorf("event %d, key %s: %w", seqs[0], events[0].Key, err)
	}
	// Not "up to the highest": an event with a lower number may have been committed meanwhile.
	if _, err := l.cfg.DB.ExecContext(ctx, l.sql.forget, asJSON(seqs)); err != nil {
		return retryInterval, err
	}
	if len(events) < w.size { // the pass is complete
		w.after, pause = 0, pollInterval
	}
	w.size = min(2*w.size, maxEvents)
	return pause, nil
}

func (l *Ledger) readEvents(ctx context.Context, w window) (seqs []int64, texts [][]byte, err error) {
	rows, err := l.cfg.DB.QueryContext(ctx, `SELECT seq, event FROM outbox WHERE seq > $1 ORDER BY seq LIMIT $2`, w.after, w.size)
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
		seqs, texts = append(seqs, seq), append(texts, text)
	}
	return seqs, texts, rows.Err()
}

// decode returns one receipt for each text, even with an error. A damaged event is thus isolated
// like one that the receiver refuses.
func decode(texts [][]byte) ([]Receipt, error) {
	events := make([]Receipt, len(texts))
	for i, text := range texts {
		if err := json.Unmarshal(text, &events[i]); err != nil {
			return events, err
		}
	}
	return events, nil
}
