package ledger

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

const (
	maxBatch      = 256    // transfers under one lock and in one transaction
	maxPerAccount = 1024   // transfers under way for one account
	maxPending    = 10_000 // transfers under way in the process
	// maxAttempts is how many batches may fail with a transfer in them, before its caller gets the
	// error.
	maxAttempts = 3

	// asideTime is how long a locked account is remembered; longer than a client takes to repeat
	// its request.
	asideTime = 5 * time.Second
)

// lane says how a batch waits for its accounts.
type lane int

const (
	regular lane = iota // it keeps its turn at all of them
	aside               // one of them was found locked, so it must not hold up the others
)

var (
	errClosed = errors.New("the ledger is closed")
	// errRejected says that the database has refused a batch because of one of its transfers, and
	// not which.
	errRejected = errors.New("a constraint of the database has rejected a transfer")
)

// busyError names the account whose lock a batch could not get. It matches ErrBusy.
type busyError struct{ account string }

func (e *busyError) Error() string { return fmt.Sprintf("account %s is locked", e.account) }
func (e *busyError) Unwrap() error { return ErrBusy }

// batcher is a group commit for each account. A transfer queues at the busier of its two accounts,
// which suits a hot payer and a hot payee alike. Each queue has a goroutine that settles whatever
// has arrived during its previous batch, so a lone transfer waits for no timer.
//
// Queues only form batches. Two of them may have an account in common, and then take turns by its
// lock, as two processes do.
//
// When a batch finds an account locked, that account is set aside: its transfers move to its own
// queue, and the others go on without them.
type batcher struct {
	settle  func([]Transfer, lane) (map[string]Receipt, error) // set by newBatcher, then read-only
	running sync.WaitGroup                                     // the queues' goroutines

	mu sync.Mutex // guards the fields below
	// queues is by account; an entry exists, even if empty, as long as its goroutine runs.
	queues  map[string][]*request
	load    map[string]int         // unanswered requests by account
	aside   map[string]*time.Timer // the accounts that are set aside, and when that ends
	pending int                    // all unanswered requests
	closed  bool
}

// request is a transfer whose caller waits. It is in one queue or one batch until it is answered.
type request struct {
	Transfer
	ctx      context.Context
	attempts int

	done    chan struct{} // closed when the fields below are set
	receipt Receipt
	err     error
}

func newBatcher(settle func([]Transfer, lane) (map[string]Receipt, error)) *batcher {
	return &batcher{settle: settle, queues: map[string][]*request{}, load: map[string]int{}, aside: map[string]*time.Timer{}}
}

// submit returns the receipt for t's key. If ctx ends first, t is dropped from its queue, but a
// batch that has begun goes on with it.
func (b *batcher) submit(ctx context.Context, t Transfer) (Receipt, error) {
	r := &request{Transfer: t, ctx: ctx, done: make(chan struct{})}
	if err := b.admit(r); err != nil {
		return Receipt{}, err
	}
	select {
	case <-r.done:
		return r.receipt, r.err
	case <-ctx.Done():
		return Receipt{}, ctx.Err()
	}
}

// close refuses new transfers, and returns once the others are answered.
func (b *batcher) close() {
	b.mu.Lock()
	b.closed = true
	b.mu.Unlock()
	b.running.Wait()
}

func (b *batcher) admit(r *request) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	busier := r.From
	if b.load[r.To] > b.load[r.From] {
		busier = r.To
	}
	switch {
	case b.closed:
		return errClosed
	case b.load[busier] >= maxPerAccount || b.pending >= maxPending:
		return fmt.Errorf("%w: too many transfers are waiting", ErrBusy)
	}
	b.countLocked(r, +1)
	b.enqueueLocked(busier, r)
	return nil
}

// enqueueLocked adds r to an account's queue. For a new queue it starts the goroutine.
func (b *batcher) enqueueLocked(account string, r *request) {
	if _, ok := b.queues[account]; !ok {
		b.running.Go(func() { b.drain(account) })
	}
	b.queues[account] = append(b.queues[account], r)
}

// drain settles batches until the account's queue is empty.
func (b *batcher) drain(account string) {
	for {
		batch, lane := b.next(account)
		if len(batch) == 0 {
			return
		}
		b.run(account, batch, lane)
	}
}

// run settles a batch. If the database rejects it, run halves it until the transfer to blame is
// alone, so that the others are booked.
func (b *batcher) run(account string, batch []*request, l lane) {
	transfers := make([]Transfer, len(batch))
	for i, r := range batch {
		transfers[i] = r.Transfer
	}
	receipts, err := b.settle(transfers, l)
	if half := len(batch) / 2; half > 0 && errors.Is(err, errRejected) {
		b.run(account, batch[:half], l)
		b.run(account, batch[half:], l)
		return
	}
	b.finish(account, batch, receipts, err)
}

// next takes a batch from the front of a queue. If there is none, it removes the queue.
func (b *batcher) next(account string) (batch []*request, l lane) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.aside[account] != nil {
		l = aside
	}
	queue := b.queues[account]
	for ; len(queue) > 0 && len(batch) < maxBatch; queue = queue[1:] {
		switch r := queue[0]; {
		case r.ctx.Err() != nil:
			b.answerLocked(r, Receipt{}, r.ctx.Err())
		case l == regular && b.aside[r.From] != nil:
			b.enqueueLocked(r.From, r)
		case l == regular && b.aside[r.To] != nil:
			b.enqueueLocked(r.To, r)
		default:
			batch = append(batch, r)
		}
	}
	if b.queues[account] = queue; len(batch) == 0 {
		delete(b.queues, account)
	}
	return batch, l
}

// finish answers the requests of a batch, or returns them to the front of their queue. A locked
// account costs only its own transfers an attempt. A rejected transfer gets no other, because it
// would fail the next batch, too.
func (b *batcher) finish(account string, batch []*request, receipts map[string]Receipt, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.restoreLocked(account)
	busy, isBusy := errors.AsType[*busyError](err)
	if isBusy {
		b.setAsideLocked(busy.account)
	}
	var again []*request
	for _, r := range batch {
		if !isBusy || r.From == busy.account || r.To == busy.account {
			r.attempts++
		}
		if err == nil || r.attempts == maxAttempts || errors.Is(err, errRejected) {
			b.answerLocked(r, receipts[r.Key], err)
		} else {
			again = append(again, r)
		}
	}
	b.queues[account] = slices.Insert(b.queues[account], 0, again...)
}

// setAsideLocked sets an account aside until its queue's next batch has ended, and for asideTime at
// most.
func (b *batcher) setAsideLocked(account string) {
	b.restoreLocked(account)
	b.aside[account] = time.AfterFunc(asideTime, func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.restoreLocked(account)
	})
}

func (b *batcher) restoreLocked(account string) {
	if timer := b.aside[account]; timer != nil {
		timer.Stop()
		delete(b.aside, account)
	}
}

func (b *batcher) answerLocked(r *request, receipt Receipt, err error) {
	b.countLocked(r, -1)
	r.receipt, r.err = receipt, err
	close(r.done)
}

func (b *batcher) countLocked(r *request, n int) {
	b.pending += n
	for _, account := range []string{r.From, r.To} {
		if b.load[account] += n; b.load[account] == 0 {
			delete(b.load, account)
		}
	}
}
