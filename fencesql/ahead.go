package fencesql

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/txscope"
)

// If a lock has a follower, a spare connection begins the follower's transaction while the holder
// works. Its claim leaves with the holder's COMMIT, waits for that in the database, and so returns
// with it:
//
//	holder     read ---- write ---- COMMIT ----|
//	follower   BEGIN                claim .....| read ---- write ---- COMMIT
//
// An earlier claim would return no sooner. It would lock the follower's other rows while it waits,
// which could deadlock with a Claim of the holder, and only a cancellation could withdraw it.
//
// The transaction is rolled back unless the follower's Tx adopts it, which checks the lock after
// the claim as any Tx does. So it commits nothing that an ordinary transaction would not.

const (
	// adoptionTime is how long a follower may take from its gate to its Tx. It may never call Tx,
	// and other processes wait for its rows meanwhile. The follower waits as long for a late BEGIN.
	adoptionTime = 20 * time.Millisecond
	// cancelDelay is how long a discarded transaction may wait for an answer, while its claim may
	// keep rows from others. Drivers close the connection of a statement that is cancelled.
	cancelDelay = 50 * time.Millisecond
	// longCancelDelay is how much longer it may wait if it keeps no rows meanwhile: for its login,
	// or for its only row. The pool then keeps the connection.
	longCancelDelay = time.Second
	// stallPause follows either delay. Without it, a database with slow commits would also get a
	// login for each transaction.
	stallPause = 2 * time.Second
)

// ahead is a transaction that is begun for a follower. Whoever removes it from claims must adopt or
// discard it.
type ahead struct {
	// Set by beginAhead, then read-only.
	store     *Store
	from      source
	next      *txscope.Follower
	idleLimit time.Duration // of the follower's claim
	sendClaim func()        // closes due, once
	cancel    func()        // interrupts prepare

	due       chan struct{} // closed when the holder's function has returned
	begun     chan struct{} // closed when BEGIN is answered, or has failed
	removed   chan struct{} // closed when it leaves claims
	discarded chan struct{}
	prepared  chan struct{} // closed when prepare has returned

	// Set by prepare, and read after it.
	rows []row
	tx   *transaction // nil unless the claim has succeeded
}

// claims has the claims of this process by resource, so that none waits for a transaction that is
// merely ahead. It spans all stores, because two may share a table.
var claims = struct {
	sync.Mutex
	pending map[string]int // how many ordinary claims are under way
	ahead   map[string]*ahead
}{pending: map[string]int{}, ahead: map[string]*ahead{}}

// beginAhead begins the transaction of the follower of ctx's lock, if that is likely to be adopted.
// held is the holder's claim. Call sendClaim when the holder's function has returned.
func (s *Store) beginAhead(ctx context.Context, from source, held *claim) (sendClaim func()) {
	turn := turnOf(ctx)
	if turn == nil || turn.Next == nil || !held.readsCommitted || isClosed(turn.Next.Gate.Done()) ||
		redlock.FromContext(turn.Next.Ctx) != nil || s.stalls.Load() > 0 || from.spare() < 2 {
		return func() {}
	}
	a := &ahead{store: s, from: from, next: turn.Next, idleLimit: s.idleLimit,
		due: make(chan struct{}), begun: make(chan struct{}),
		removed: make(chan struct{}), discarded: make(chan struct{}), prepared: make(chan struct{})}
	if s.idleLimit == lockTTL {
		a.idleLimit = min(a.next.TTL, longestIdle)
	}
	a.sendClaim = sync.OnceFunc(func() { close(a.due) })
	// A pool's hooks may choose a tenant or a role by the values of the follower's ctx.
	ctx, a.cancel = context.WithCancel(context.WithoutCancel(a.next.Ctx))
	if a.register() {
		go a.prepare(ctx) // adopt and discard wait for it
		go a.expire()     // ends at most adoptionTime after the gate, or with its discard
	}
	return a.sendClaim
}

// turnOf returns nil unless ctx has no outer lock, and only the values with which its lock was
// requested. By further values, a hook could have begun another transaction. A reentrant Do also
// gives its function a Turn, but with the values of its own caller.
func turnOf(ctx context.Context) *txscope.Turn {
	if turn, ok := ctx.(*txscope.Turn); ok && len(redlock.AllFromContext(ctx)) <= 1 {
		return turn
	}
	return nil
}

// register adds a to claims, unless its claim could overtake another one.
func (a *ahead) register() bool {
	claims.Lock()
	defer claims.Unlock()
	if slices.ContainsFunc(a.next.Resources, func(name string) bool { return claims.pending[name] > 0 || claims.ahead[name] != nil }) {
		return false
	}
	for _, name := range a.next.Resources {
		claims.ahead[name] = a
	}
	return true
}

// removeLocked returns false if a has left claims before. claims must be locked.
func (a *ahead) removeLocked() bool {
	if isClosed(a.removed) {
		return false
	}
	close(a.removed)
	for _, name := range a.next.Resources {
		delete(claims.ahead, name)
	}
	return true
}

// prepare begins the transaction, and makes the claim when that is due. It drops errors and the
// panic of a hook: if they last, the follower's own attempt meets them again.
func (a *ahead) prepare(ctx context.Context) {
	defer close(a.prepared)
	defer func() { _ = recover() }()
	noteBegun := sync.OnceFunc(func() { close(a.begun) })
	defer noteBegun()
	fences := make(chan uint64, 1)
	go func() { fences <- a.next.Gate.AwaitFence() }() // ends with the follower's acquire

	// 1. Begin. Others may have taken connections since beginAhead has counted them.
	c := &claim{resources: a.next.Resources, idleLimit: a.idleLimit + a.maxIdle(), isolation: a.store.isolation, isInline: a.from.preparesEachQuery()}
	l, err := a.from.newLink(ctx, c.idleLimit)
	if err != nil {
		return
	}
	t := &transaction{store: a.store, link: l, idleLimit: a.idleLimit}
	defer func() {
		if a.tx == nil {
			_ = t.rollback()
		}
	}()
	if l.begin(ctx) != nil || a.from.spare() < 1 {
		return
	}
	noteBegun()

	// 2. Wait for the fencing token, and for the holder's function.
	var fence uint64
	select {
	case fence = <-fences:
	case <-a.discarded:
	}
	if fence == 0 {
		return
	}
	for _, name := range c.resources {
		c.rows = append(c.rows, row{digestOf(name), fence, digestOf(a.next.Token)})
	}
	c.sort()
	select {
	case <-a.due:
	case <-a.discarded:
	}

	// 3. Claim. Above READ COMMITTED, the snapshot would be older than the follower's lock.
	if !isClosed(a.discarded) && a.store.raise(ctx, c, l.queryRow) == nil && c.readsCommitted {
		t.claimed = time.Now()
		a.rows, a.tx = c.rows, t
	}
}

// maxIdle is how long the claim may have been idle when it is adopted. The idle limit is longer by
// so much, which leaves the adopter all of its own.
func (a *ahead) maxIdle() time.Duration { return a.idleLimit / 100 }

// expire discards the transaction unless the follower comes for it in time.
func (a *ahead) expire() {
	select {
	case <-a.removed:
	case <-a.next.Ctx.Done():
	case <-a.next.Gate.Done():
		if !a.next.Gate.IsDismissed() {
			select {
			case <-a.removed:
			case <-time.After(adoptionTime):
			}
		}
	}
	claims.Lock()
	isOurs := a.removeLocked()
	claims.Unlock()
	if isOurs {
		a.discard()
	}
}

// discard returns when the transaction is rolled back.
func (a *ahead) discard() {
	defer func() { _ = recover() }() // a hook's panic has no caller to go to
	defer a.cancel()
	close(a.discarded)
	if !isClosed(a.begun) { // its login may hang, and so would the next
		a.store.stalls.Add(1)
		defer a.store.stalls.Add(-1)
	}
	select {
	case <-a.prepared:
	case <-time.After(cancelDelay):
		a.interrupt()
	}
	if a.tx != nil {
		_ = a.tx.rollback()
	}
}

// interrupt ends a prepare that is slow. The store begins nothing ahead until stallPause later.
func (a *ahead) interrupt() {
	a.store.stalls.Add(1)
	harmlessUntil := a.begun
	if len(a.next.Resources) == 1 {
		harmlessUntil = a.prepared
	}
	select {
	case <-harmlessUntil:
	case <-time.After(longCancelDelay):
	}
	a.cancel()
	<-a.prepared
	time.AfterFunc(stallPause, func() { a.store.stalls.Add(-1) })
}

// announce records that the claim c is under way, until done is called. It returns the transaction
// that was begun for c, if from is its source, and discards any other that c could wait for.
func (s *Store) announce(ctx context.Context, from source, c *claim) (own *ahead, done func()) {
	mayAdopt := from != nil && turnOf(ctx) != nil
	claims.Lock()
	defer claims.Unlock()
	for _, name := range c.resources {
		claims.pending[name]++
		a := claims.ahead[name]
		if a == nil || !a.removeLocked() {
			continue
		}
		if mayAdopt && a.next.Token == c.locks[0].Token() && a.store == s && a.from.pool() == from.pool() {
			own = a
		} else {
			go a.discard()
		}
	}
	return own, func() {
		claims.Lock()
		defer claims.Unlock()
		for _, name := range c.resources {
			if claims.pending[name]--; claims.pending[name] == 0 {
				delete(claims.pending, name)
			}
		}
	}
}

// adopt returns the transaction if it has made the claim c, whose locks are still held. Otherwise
// it discards the transaction, and returns nil.
func (a *ahead) adopt(ctx context.Context, c *claim) *transaction {
	a.sendClaim() // the holder's Tx may have outlived its lock
	if !a.awaitClaim(ctx) {
		go a.discard()
		return nil
	}
	isFresh := a.tx != nil && (a.idleLimit == 0 || time.Since(a.tx.claimed) <= a.maxIdle())
	if !isFresh || !slices.Equal(a.rows, c.rows) || ctx.Err() != nil || c.checkHeld(ctx) != nil {
		a.discard()
		return nil
	}
	a.cancel()
	c.readsCommitted = true
	return a.tx
}

// awaitClaim returns whether prepare has returned. It waits for the claim as any Tx does, but
// hardly for a connection: a login may hang, while the holder's connection is free by now.
func (a *ahead) awaitClaim(ctx context.Context) bool {
	select {
	case <-a.begun:
	case <-time.After(adoptionTime):
		return false
	}
	select {
	case <-a.prepared:
		return true
	case <-ctx.Done():
		return false
	}
}

func isClosed(signal <-chan struct{}) bool {
	select {
	case <-signal:
		return true
	default:
		return false
	}
}
