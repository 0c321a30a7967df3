package defaults

import (
	"context"
	"errors"
	"time"
)

// A work is what the first owner does under its lock. The event comes once the work has called
// o.inPlace, and its statement is held up.
type work struct {
	name  string
	inTx  func(ctx context.Context, tx session, o *owner) error
	after func(ctx context.Context, o *owner) // follows the commit; may be nil

	holdUp string        // the statement that is held up on its way to the database, if any
	lands  time.Duration // how long after the event that statement arrives, or never
}

const never time.Duration = -1

var (
	slowCommit   = work{name: "slow commit", inTx: payAndTell, holdUp: commit, lands: late}
	slowerCommit = work{name: "commit that outlasts the grace", inTx: payAndTell, holdUp: commit, lands: grace + late}

	hungQuery = work{name: "hung query", holdUp: "SELECT 'hung'", lands: never, inTx: func(ctx context.Context, tx session, o *owner) error {
		if err := payAndTell(ctx, tx, o); err != nil {
			return err
		}
		return tx.exec(ctx, "SELECT 'hung'")
	}}

	longJob = work{name: "long job", inTx: func(ctx context.Context, tx session, o *owner) error {
		if err := debitAndWait(ctx, tx, o); err != nil {
			return err
		}
		return ctx.Err()
	}}

	quietLoop = work{name: "loop that stops and returns nil", inTx: debitAndWait}

	// Drivers do not send the rollback, because its ctx has ended.
	quietSavepoint = work{name: "savepoint that fails and returns nil", inTx: func(ctx context.Context, tx session, o *owner) error {
		if err := errors.Join(tx.exec(ctx, "SAVEPOINT item"), debitAndWait(ctx, tx, o)); err != nil {
			return err
		}
		if tx.add(ctx, o.Payee, firstAmount) != nil {
			_ = tx.exec(ctx, "ROLLBACK TO SAVEPOINT item")
		}
		return nil
	}}

	orderlyStop = work{name: "orderly stop", inTx: pay, after: idle}
)

func pay(ctx context.Context, tx session, o *owner) error {
	return tx.transfer(ctx, o.accounts, firstAmount)
}

func payAndTell(ctx context.Context, tx session, o *owner) error {
	err := pay(ctx, tx, o)
	if err == nil {
		o.inPlace()
	}
	return err
}

// debitAndWait is a transfer that is still between debit and credit when its ctx ends.
func debitAndWait(ctx context.Context, tx session, o *owner) error {
	if err := tx.add(ctx, o.Payer, -firstAmount); err != nil {
		return err
	}
	idle(ctx, o)
	return nil
}

func idle(ctx context.Context, o *owner) {
	o.inPlace()
	<-ctx.Done()
}
