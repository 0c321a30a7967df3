// Package txscope connects pools with the transactions of fencesql, without an API between the two.
//
// A transaction claims the write locks that its ctx has when it begins. A lock that its function
// takes later is not among them, and is usually released before the commit, so the next owner can
// read the old data. The pool records such a lock in the transaction's Scope, Store.Claim strikes
// it off, and Store.Tx looks at what is left before it commits.
//
// Locks are named by their owner tokens, which all handles of a reentrant lock share.
package txscope

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
)

// Scope is one run of a transaction's function.
type Scope struct {
	// Set by Run, then read-only.
	tx     any             // the *sql.Tx, or the connection of pgx
	ctx    context.Context // with which it began
	tokens []string        // of that ctx's write locks

	mu      sync.Mutex // guards the fields below
	outcome Outcome
	ended   bool
}

// Outcome is what has happened to locks while the function ran.
type Outcome struct {
	Unclaimed []Lock
	Refused   error // the first error of a claim or refusal of a lock call; it forbids the commit
}

// Lock is a write lock that was taken inside a transaction.
type Lock struct {
	Token   string
	Mistake error // what is wrong if it stays unclaimed, and the cures
}

// running has the scopes whose function has not returned. There is at most one for each open
// connection to a database.
var running struct {
	count atomic.Int64 // spares other programs the lock and the stack walk

	sync.RWMutex
	scopes []*Scope // a scope's number is its index + 1; nil where a number is free
}

type (
	scopeKey struct{} // for the *Scope whose function got the ctx
	exitKey  struct{} // for the *exit of the last Leave
)

// Run calls the function of the transaction tx, which has claimed the locks with these tokens. The
// goroutine must not be inside another Run.
func Run(ctx context.Context, tx any, tokens []string, fn func(context.Context) error) (o Outcome, err error) {
	s := &Scope{tx: tx, ctx: ctx, tokens: tokens}
	number := s.begin()
	defer func() { o = s.end(number) }()
	return o, callNumbered(number, func() error { return fn(context.WithValue(ctx, scopeKey{}, s)) })
}

// begin registers s under the lowest free number.
func (s *Scope) begin() (number int) {
	running.count.Add(1)
	running.Lock()
	defer running.Unlock()
	if i := slices.Index(running.scopes, nil); i >= 0 {
		running.scopes[i] = s
		return i + 1
	}
	running.scopes = append(running.scopes, s)
	return len(running.scopes)
}

func (s *Scope) end(number int) Outcome {
	running.Lock()
	running.scopes[number-1] = nil
	running.Unlock()
	running.count.Add(-1)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended = true
	return s.outcome
}

// Leave returns a ctx whose calls belong to no transaction, unless that is begun with the result.
func Leave(ctx context.Context) context.Context { return &exit{ctx} }

// exit is a result of Leave. It is its own key, so that any ctx tells whether it comes from it.
type exit struct{ context.Context }

func (e *exit) Value(key any) any {
	if key == (exitKey{}) || key == e {
		return e
	}
	return e.Context.Value(key)
}

// Inside returns whether a call runs in the goroutine of a transaction's function, or has that
// function's ctx and has not left it.
func Inside(ctx context.Context) bool {
	return ofGoroutine() != nil || ofContext(ctx).unlessLeft(ctx) != nil
}

// Around returns the transaction that a call belongs to, by its goroutine or else by its ctx; nil
// if there is none, or ctx has left it.
func Around(ctx context.Context) *Scope {
	if s := ofGoroutine(); s != nil {
		return s.unlessLeft(ctx)
	}
	return ofContext(ctx).unlessLeft(ctx)
}

// Of returns the scope of a transaction whose function is running; nil for any other.
func Of(tx any) *Scope { return find(func(s *Scope) bool { return s.tx == tx }) }

func ofGoroutine() *Scope {
	if running.count.Load() == 0 {
		return nil
	}
	number := stackNumber()
	if number == 0 {
		return nil
	}
	running.RLock()
	defer running.RUnlock()
	return running.scopes[number-1]
}

func ofContext(ctx context.Context) *Scope {
	if s, ok := ctx.Value(scopeKey{}).(*Scope); ok {
		// The ctx may outlive the function, in a goroutine or in a lock's Context.
		return find(func(other *Scope) bool { return other == s })
	}
	return nil
}

// find returns the running scope that matches; nil if none does, or several do.
func find(match func(*Scope) bool) (found *Scope) {
	running.RLock()
	defer running.RUnlock()
	for _, s := range running.scopes {
		if s != nil && match(s) {
			if found != nil {
				return nil
			}
			found = s
		}
	}
	return found
}

// unlessLeft returns s, which may be nil, or nil if ctx comes from Leave. A Leave that the
// transaction's own ctx comes from does not count: that one left an outer lock, as a leader's
// workers do.
func (s *Scope) unlessLeft(ctx context.Context) *Scope {
	if s == nil {
		return nil
	}
	if e := ctx.Value(exitKey{}); e != nil && s.ctx.Value(e) == nil {
		return nil
	}
	return s
}

// IsUnder returns whether the transaction began under the lock with this token.
func (s *Scope) IsUnder(token string) bool { return slices.Contains(s.tokens, token) }

// Taken records a new lock.
func (s *Scope) Taken(l Lock) {
	s.update(func(o *Outcome) { o.Unclaimed = append(o.Unclaimed, l) })
}

// Claimed records that the transaction has claimed the locks with these tokens.
func (s *Scope) Claimed(tokens []string) {
	s.update(func(o *Outcome) {
		o.Unclaimed = slices.DeleteFunc(o.Unclaimed, func(l Lock) bool { return slices.Contains(tokens, l.Token) })
	})
}

// Refused records that a claim has failed, or that a lock call was refused.
func (s *Scope) Refused(err error) {
	s.update(func(o *Outcome) {
		if o.Refused == nil {
			o.Refused = err
		}
	})
}

// update does nothing once the function has returned, because Tx is reading the outcome then.
func (s *Scope) update(change func(*Outcome)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.ended {
		change(&s.outcome)
	}
}
