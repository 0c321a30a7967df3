package defaults

import (
	"context"
	"errors"
	"time"

	"github.com/redlock/redlock"
)

// Calls of one kind answer an event alike.
type kind int

const (
	plain  kind = iota // Do and MultiDo, with an ordinary transaction
	leader             // Lead, likewise
	inner              // Do in the function of Lead, likewise
	manual             // Lock and Unlock, likewise
	fenced             // Do, with a transaction of fencesql
)

// A call is a column of the table: a way to lock, and a way to run a transaction under that lock.
type call struct {
	name     string
	kind     kind
	lock     func(ctx context.Context, o *owner, fn function) error
	transact transact
	only     string // the name of a database; "" for all
}

type function = func(context.Context) error

var calls = []call{
	{name: "Do", kind: plain, lock: do, transact: ordinaryTx},
	{name: "MultiDo", kind: plain, lock: multiDo, transact: ordinaryTx},
	{name: "Lead", kind: leader, lock: lead, transact: ordinaryTx},
	{name: "Do in Lead", kind: inner, lock: doInLead, transact: ordinaryTx},
	{name: "Lock", kind: manual, lock: lockWith(), transact: ordinaryTx},
	{name: "Lock for an hour", kind: manual, lock: lockWith(redlock.WithLease(time.Hour)), transact: ordinaryTx},
	{name: "Tx", kind: fenced, lock: do, transact: fencedTx},
	{name: "TxPgx", kind: fenced, lock: do, transact: fencedTxPgx, only: postgres},
}

func do(ctx context.Context, o *owner, fn function) error {
	return o.pool.Do(ctx, o.Payee, fn, o.event.options...)
}

func multiDo(ctx context.Context, o *owner, fn function) error {
	return o.pool.MultiDo(ctx, []string{o.Payer, o.Payee}, fn, o.event.options...)
}

// lead resigns after a loss, because Lead would campaign again.
func lead(ctx context.Context, o *owner, fn function) error {
	ctx, resign := context.WithCancel(ctx)
	defer resign()
	return o.pool.Lead(ctx, o.Payee, func(ctx context.Context) error {
		err := fn(ctx)
		if errors.Is(context.Cause(ctx), redlock.ErrLost) {
			resign()
		}
		return err
	}, o.event.options...)
}

func doInLead(ctx context.Context, o *owner, fn function) error {
	return o.pool.Lead(ctx, o.Payer, func(ctx context.Context) error { return do(ctx, o, fn) })
}

// lockWith does not give the lock's Context to fn, so the work needs its time to stop.
func lockWith(opts ...redlock.LockOption) func(context.Context, *owner, function) error {
	return func(ctx context.Context, o *owner, fn function) error {
		l, err := o.pool.Lock(ctx, o.Payee, opts...)
		if err != nil {
			return err
		}
		return errors.Join(fn(ctx), l.Unlock(ctx))
	}
}
