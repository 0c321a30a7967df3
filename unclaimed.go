package redlock

import (
	"context"
	"reflect"
	"slices"

	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/txscope"
)

// noteInTransaction records that l, which may be nil, was taken inside a fencesql transaction. Such
// a lock is usually released before the commit, so the next owner could read old data, and an
// update could be lost. The transaction therefore reports a mistake unless it claims l with
// Store.Claim. Read locks and permits, which exclude no other writer, and reentrant handles are
// exempt.
func noteInTransaction(ctx context.Context, l *Lock) {
	if l == nil || FromContext(ctx) == nil || l.Reads() || l.Permits() > 0 {
		return
	}
	var held []string
	for _, outer := range AllFromContext(ctx) {
		held = append(held, outer.Token())
	}
	scope := txscope.Around(ctx, held)
	if scope == nil || slices.Contains(held, l.Token()) {
		return
	}
	at := reason.CallerOutside(reflect.TypeFor[Lock]().PkgPath())
	mistake := usageError("the lock on %s was taken inside a Tx of fencesql and not claimed, so an update can be lost (%s); "+
		"take it before the Tx and give Tx its ctx, call Store.Claim or ClaimPgx with that ctx, or use Outside(ctx) if it protects nothing in that database",
		reason.Names(l.Resources()), at)
	scope.Taken(txscope.Lock{Token: l.Token(), Mistake: mistake})
}
