package bench

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/redlock/redlock/examples/payments/ledger"
	"github.com/redlock/redlock/fencesql"
	"github.com/stretchr/testify/require"
)

// byRedlockOnPgxpool is byRedlock with TxPgx, and sends the same statements.
func (k *bank) byRedlockOnPgxpool(b testing.TB) payFunc {
	pool := k.openPool(b)
	store, err := fencesql.New(k.db, fencesql.Postgres)
	require.NoError(b, err)
	return func(ctx context.Context, t ledger.Transfer) error {
		return pool.MultiDo(ctx, []string{"account:" + t.From, "account:" + t.To}, func(ctx context.Context) error {
			return fencesql.TxPgx(ctx, store, k.native, func(ctx context.Context, tx pgx.Tx) error { return payOnPgx(ctx, tx, t) })
		})
	}
}

func payOnPgx(ctx context.Context, tx pgx.Tx, t ledger.Transfer) error {
	rows, err := tx.Query(ctx, readForPayment, t.Key, t.From, t.To)
	if err != nil {
		return err
	}
	defer rows.Close()
	balances, err := scanBalances(rows)
	if err != nil {
		return err
	}
	if !covers(balances, t) {
		return errRefused
	}
	_, err = tx.Exec(ctx, setBalances+recordPayment, t.Key, t.From, t.To, t.Amount, balances[t.From]-t.Amount, balances[t.To]+t.Amount)
	return err
}
