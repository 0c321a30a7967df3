package docexamples

import (
	"context"
	"database/sql"
	"errors"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/redlock/redlock/examples/shop"
	"github.com/stretchr/testify/require"
)

func TestTheShopStoresEachFormOnce(t *testing.T) {
	check := func(t *testing.T, db *sql.DB) {
		ctx := t.Context()
		_, err := db.Exec(shop.Schema)
		require.NoError(t, err)
		review := shop.Review{Customer: "ann", Form: "first", Item: "kettle", Stars: 6}
		require.ErrorIs(t, shop.Submit(ctx, db, review), shop.ErrInvalid)
		review.Stars = 5
		gone, cancel := context.WithCancel(ctx)
		cancel()
		require.ErrorIs(t, shop.Submit(gone, db, review), context.Canceled)

		var accepted atomic.Int64
		var clicks sync.WaitGroup
		for range 8 {
			clicks.Go(func() {
				if err := shop.Submit(ctx, db, review); err == nil {
					accepted.Add(1)
				} else if !errors.Is(err, shop.ErrSentTwice) {
					t.Error(err)
				}
			})
		}
		clicks.Wait()
		require.EqualValues(t, 1, accepted.Load(), "copies of the corrected form")

		require.NoError(t, shop.Submit(ctx, db, shop.Review{Customer: "ann", Form: "second", Item: "kettle", Stars: 5}))
		require.NoError(t, shop.Submit(ctx, db, shop.Review{Customer: "bob", Form: "first", Item: "kettle", Stars: 5}))
		require.ErrorIs(t, shop.Submit(ctx, db, shop.Review{Customer: "ann", Item: "kettle", Stars: 5}), shop.ErrInvalid)
		var stored int
		require.NoError(t, db.QueryRow(`SELECT COUNT(*) FROM review`).Scan(&stored))
		require.Equal(t, 3, stored)
	}
	t.Run("PostgreSQL", func(t *testing.T) { check(t, servers.Postgres(t).Open(t)) })
	t.Run("SQLite", func(t *testing.T) {
		db, err := sql.Open("sqlite", filepath.Join(t.TempDir(), "db")+"?_pragma=busy_timeout(30000)&_pragma=synchronous(OFF)")
		require.NoError(t, err)
		defer db.Close()
		check(t, db)
	})
}
