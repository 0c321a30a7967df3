package redlock

import (
	"context"
	"reflect"
	"slices"

	"github.com/redlock/redlock/internal/lease"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/txscope"
)

// A lock that is taken inside a fencesql transaction is usually released before the commit, so the
// next owner could read old data, and an update could be lost. The transaction therefore commits
// nothing unless it has claimed the lock with Store.Claim.

// enclosingTx returns the transaction that has to claim the lock of a call; nil if there is none.
// Permits, which exclude nobody, need no claim. If ctx has none of the transaction's locks,
// enclosingTx refuses the call, and the transaction fails with it.
func enclosingTx(ctx context.Context, p *lease.Policy, resources []string) (*txscope.Scope, error) {
	if p.Permits > 0 {
		return nil, nil
	}
	tx := txscope.Around(ctx)
	if tx == nil || slices.ContainsFunc(AllFromContext(ctx), func(l *Lock) bool { return tx.IsUnder(l.Token()) }) {
		return tx, nil
	}
	err := usageError("the lock on %s was requested inside a Tx of fencesql with an unrelated ctx, so an update could be lost (%s); "+
		"pass the ctx that the function of Tx gets and claim the lock, or use Outside(ctx) if it protects nothing in that database",
		reason.Names(resources), callersLine())
	if p.Mode == lease.Shared {
		err = readLockInTxError(resources)
	}
	tx.Refused(err)
	return nil, err
}

// noteInTransaction records that l was taken inside tx. Both may be nil. A reentrant handle needs
// no claim of its own.
func noteInTransaction(tx *txscope.Scope, l *Lock) {
	if tx == nil || l == nil || l.isReentrant() {
		return
	}
	if l.Reads() {
		tx.Refused(readLockInTxError(l.Resources()))
		return
	}
	mistake := usageError("the lock on %s was taken inside a Tx of fencesql and not claimed, so an update could be lost (%s); "+
		"take it before the Tx and give Tx its ctx, call Store.Claim or ClaimPgx with that ctx, or use Outside(ctx) if it protects nothing in that database",
		reason.Names(l.Resources()), callersLine())
	tx.Taken(txscope.Lock{Token: l.Token(), Mistake: mistake})
}

func readLockInTxError(resources []string) error {
	return usageError("the read lock on %s cannot be fenced, so the Tx of fencesql around it could commit after the next writer has read (%s); "+
		"use a shared lock of the database (in a running service, see docs/upgrading.md#replacing-a-read-lock), "+
		"or Outside(ctx) if it protects nothing in that database", reason.Names(resources), callersLine())
}

func callersLine() string { return reason.CallerOutside(reflect.TypeFor[Lock]().PkgPath()) }
