package shop

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/redlock/redlock"
)

// Order is for one piece of an item. The buyer sends the same ID with each retry.
type Order struct{ ID, Item string }

// Warehouse is a system that cannot check the stock and place an order in one step.
type Warehouse interface {
	// Left returns how many pieces of the item no other order has taken. It writes nothing.
	Left(ctx context.Context, order Order) (int, error)
	// Place takes a piece for the order, unless the order has one already.
	Place(ctx context.Context, order Order) error
}

// ErrSoldOut refuses an order.
var ErrSoldOut = errors.New("sold out")

// Buy places an order if a piece is left. ErrHeld means that the item is too busy. After any other
// error but ErrSoldOut, the order may have been placed: repeat it with the same ID.
func Buy(request context.Context, pool *redlock.Pool, warehouse Warehouse, order Order) error {
	wait := 2 * time.Second
	if deadline, ok := request.Deadline(); ok {
		wait = min(wait, max(0, time.Until(deadline)/2)) // the other half is for the work
	}
	return pool.Do(request, "item:"+order.Item, func(ctx context.Context) error {
		lookup, cancel := context.WithTimeout(ctx, 200*time.Millisecond) // all buyers wait for it
		defer cancel()
		left, err := warehouse.Left(lookup, order)
		if err = cmp.Or(err, request.Err()); err != nil {
			return redlock.NoPendingWrite(err) // so the next buyer begins at once
		}
		if left <= 0 {
			return ErrSoldOut
		}
		return warehouse.Place(ctx, order) // not request: a buyer who leaves must not cut the write
	}, redlock.WithMaxWait(wait), redlock.WithMaxHold(10*time.Second))
}
