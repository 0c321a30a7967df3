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
	"reflect"
	"runtime"
	"slices"
	"sync"

	"github.com/redlock/redlock/internal/reason"
)

// Scope is one run of a transaction's function.
type Scope struct {
	tx     any      // the *sql.Tx, or the connection of pgx; read-only, like tokens
	tokens []string // of the write locks under which it began

	mu      sync.Mutex // guards the fields below
	outcome Outcome
	ended   bool
}

// Outcome is what has happened to locks while the function ran.
type Outcome struct {
	Unclaimed []Lock
	Refused   error // the first error of a claim; the transaction must not be committed then
}

// Lock is a write lock that was taken inside a transaction.
type Lock struct {
	Token   string
	Mistake error // what is wrong if it stays unclaimed, and the cures
}

// running has the scopes whose function has not returned. There is at most one for each open
// connection to a database.
var running struct {
	sync.RWMutex
	scopes []*Scope
}

type key struct{}

// Run calls the function of the transaction tx, which has claimed the locks with these tokens.
func Run(ctx context.Context, tx any, tokens []string, fn func(context.Context) error) (o Outcome, err error) {
	s := &Scope{tx: tx, tokens: tokens}
	running.Lock()
	running.scopes = append(running.scopes, s)
	running.Unlock()
	defer func() { o = s.end() }()
	return o, fn(context.WithValue(ctx, key{}, s))
}

var runName = runtime.FuncForPC(reflect.ValueOf(Run).Pointer()).Name()

func (s *Scope) end() Outcome {
	running.Lock()
	running.scopes = slices.DeleteFunc(running.scopes, func(other *Scope) bool { return other == s })
	running.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended = true
	return s.outcome
}

// Inside returns whether a call runs in the goroutine of a transaction's function, or has that
// function's ctx. tokens are those of ctx's locks: redlock.Outside drops them, and so leaves the
// transaction behind.
func Inside(ctx context.Context, tokens []string) bool {
	return marked(ctx, tokens) != nil || reason.IsCalledFrom(runName)
}

// Around returns the transaction that a call with these locks in its ctx belongs to; nil if there
// is none.
//
// The function may have gone on with the ctx that Tx got, which has no mark. An open transaction
// under the same lock does not tell by itself, because other goroutines may share that lock, as a
// leader's do. So then the stack decides, and only then is it walked. The stack cannot say which
// transaction it is in, so if the lock has open ones on two databases, neither is blamed.
func Around(ctx context.Context, tokens []string) *Scope {
	if s := marked(ctx, tokens); s != nil {
		return s
	}
	if s := find(func(s *Scope) bool { return s.isUnder(tokens) }); s != nil && reason.IsCalledFrom(runName) {
		return s
	}
	return nil
}

// Of returns the scope of a transaction whose function is running; nil for any other.
func Of(tx any) *Scope { return find(func(s *Scope) bool { return s.tx == tx }) }

func marked(ctx context.Context, tokens []string) *Scope {
	if s, ok := ctx.Value(key{}).(*Scope); ok && s.isUnder(tokens) {
		// The ctx may outlive the function, in a goroutine or in a lock's Context.
		return find(func(other *Scope) bool { return other == s })
	}
	return nil
}

// find returns the running scope that matches; nil if none does, or several do.
func find(match func(*Scope) bool) *Scope {
	running.RLock()
	defer running.RUnlock()
	i := slices.IndexFunc(running.scopes, match)
	if i < 0 || slices.ContainsFunc(running.scopes[i+1:], match) {
		return nil
	}
	return running.scopes[i]
}

func (s *Scope) isUnder(tokens []string) bool {
	return slices.ContainsFunc(s.tokens, func(token string) bool { return slices.Contains(tokens, token) })
}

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

// Refused records that a claim has failed.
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
