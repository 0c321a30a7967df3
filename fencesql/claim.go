package fencesql

import (
	"bytes"
	"context"
	"crypto/sha256"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/txscope"
)

// claim is what the locks of a ctx write into the table.
type claim struct {
	locks     []*redlock.Lock    // permits, too
	resources []string           // of the write locks
	rows      []row              // sorted, so that two claims cannot deadlock
	idleLimit time.Duration      // 0: none
	isolation sql.IsolationLevel // with which we have begun the transaction
	moving    bool               // two keyspaces hold one of the resources
	isInline  bool               // on PostgreSQL, the values are sent in the statement's text

	readsCommitted bool // set by raise: PostgreSQL has reported READ COMMITTED
}

// row is a stored format.
type row struct {
	resource digest
	fence    uint64
	owner    digest
}

const columns = "resource, fence, owner, claimed_at"

// digest stands for a text of any length and encoding, so no name or label reaches the database.
type digest [16]byte

func digestOf(text string) digest {
	sum := sha256.Sum256([]byte(text))
	return digest(sum[:])
}

// newOutermostClaim is newClaim for a transaction that must not be inside another. Under the same
// lock it would wait for the outer one until the idle limit, and then be committed without it.
func (s *Store) newOutermostClaim(ctx context.Context) (*claim, error) {
	if ctx != nil && txscope.Inside(ctx) {
		return nil, fmt.Errorf("%w (%s)", errNested, callersLine())
	}
	return s.newClaim(ctx)
}

// newClaim returns the claim of ctx's locks.
func (s *Store) newClaim(ctx context.Context) (*claim, error) {
	if ctx == nil {
		return nil, errNilContext
	}
	c := &claim{locks: locksOf(ctx), idleLimit: longestIdle, isolation: s.isolation}
	holders := map[string][]*redlock.Lock{}
	for _, l := range c.locks {
		if !excludesWriters(l) {
			continue
		}
		c.idleLimit = min(c.idleLimit, l.TTL())
		for _, name := range l.Resources() {
			if holders[name] == nil {
				c.resources = append(c.resources, name)
			}
			holders[name] = append(holders[name], l)
		}
	}
	if len(holders) == 0 {
		return nil, fmt.Errorf("%w (%s)", errNoLock, callersLine())
	}
	// A slow commit could land after the read lock's next writer has read.
	if i := slices.IndexFunc(c.locks, (*redlock.Lock).Reads); i >= 0 {
		return nil, c.failed(ctx, refusal("the ctx also has a read lock on "+reason.Names(c.locks[i].Resources())+", which cannot be fenced",
			"use a shared lock of the database instead (in a running service, see docs/upgrading.md#replacing-a-read-lock), or, if it protects nothing there, take the write lock with redlock.Outside(ctx) and pass that lock's ctx"))
	}
	if s.idleLimit != lockTTL {
		c.idleLimit = s.idleLimit
	}
	for _, name := range c.resources {
		c.moving = c.moving || len(holders[name]) > 1
		l, err := highest(ctx, holders[name])
		if err != nil {
			return nil, c.failed(ctx, err)
		}
		c.rows = append(c.rows, row{digestOf(name), l.Fence(), digestOf(l.Token())})
	}
	c.sort()
	return c, nil
}

func (c *claim) sort() {
	slices.SortFunc(c.rows, func(a, b row) int { return bytes.Compare(a.resource[:], b.resource[:]) })
}

func excludesWriters(l *redlock.Lock) bool { return !l.Reads() && l.Permits() == 0 }

// locksOf returns each lock of ctx once. Of a reentrant lock's handles the innermost one counts: it
// keeps the lock after the others are unlocked.
func locksOf(ctx context.Context) (locks []*redlock.Lock) {
	for _, l := range redlock.AllFromContext(ctx) {
		if !slices.ContainsFunc(locks, func(inner *redlock.Lock) bool { return inner.Token() == l.Token() }) {
			locks = append(locks, l)
		}
	}
	return locks
}

// tokensOf returns the owner tokens of the write locks.
func tokensOf(locks []*redlock.Lock) (tokens []string) {
	for _, l := range locks {
		if excludesWriters(l) {
			tokens = append(tokens, l.Token())
		}
	}
	return tokens
}

// highest returns the lock whose token counts for a resource. During a move, two keyspaces hold it.
// Then the higher token is reserved in the other keyspace, whose next owner would otherwise be
// refused.
func highest(ctx context.Context, holders []*redlock.Lock) (*redlock.Lock, error) {
	top := holders[0]
	for _, l := range holders {
		if l.Fence() >= top.Fence() {
			top = l
		}
	}
	for _, l := range holders {
		if l.Fence() < top.Fence() {
			if err := l.ReserveFence(ctx, top.Fence()); err != nil {
				return nil, err
			}
		}
	}
	return top, nil
}

// raise writes the claim in a transaction. If it returns nil, no other owner has committed since
// this owner's last transaction, and none can before this one ends.
func (s *Store) raise(ctx context.Context, c *claim, query queryRow) error {
	ours, err := s.dialect.raise(ctx, query, s.table, c)
	if begin, ok := err.(beginError); ok {
		return c.failed(ctx, begin.error)
	}
	if err != nil {
		return c.failed(ctx, s.explain(err))
	}
	if ours != len(c.rows) {
		return fmt.Errorf("%w: a later owner has claimed %s, so this transaction wrote nothing; if new locks are refused too, "+
			"table %s has tokens of other servers or another prefix: see docs/fencing.md#when-new-locks-are-refused", ErrStale, reason.Names(c.resources), s.table)
	}
	return c.checkHeld(ctx)
}

// checkHeld follows the claim, because the row of a later owner may have been pruned. Only a check
// after the rows are locked is early enough for the next owner to wait for us, and late enough to
// know of every earlier one.
func (c *claim) checkHeld(ctx context.Context) error {
	for _, l := range c.locks {
		if err := l.Err(); errors.Is(err, redlock.ErrUnlocked) {
			return c.failed(ctx, fmt.Errorf("%w; to leave an old lock behind, take the new one with "+
				"redlock.Outside(context.WithoutCancel(ctx))", err))
		} else if err != nil {
			return c.failed(ctx, err)
		}
	}
	return nil
}

// failed returns the error of a claim.
func (c *claim) failed(ctx context.Context, err error) error {
	return fmt.Errorf("fencesql: claim %s: %w", reason.Names(c.resources), withEndOf(ctx, err))
}
