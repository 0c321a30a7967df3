package docexamples

import (
	"database/sql"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/examples/payments/ledger"
	"github.com/redlock/redlock/fencesql"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The example service has no CHECK of its own, and its README invites one.
func TestAClientThatKeepsBreakingAConstraintFailsNobodyElsesTransfer(t *testing.T) {
	const transfers = `CREATE TABLE transfers (key TEXT PRIMARY KEY, payer TEXT, payee TEXT, amount BIGINT CHECK (amount < 1000), status TEXT)`
	check := func(t *testing.T, db *sql.DB, dialect fencesql.Dialect) {
		_, err := db.Exec(transfers)
		require.NoError(t, err)
		pool, err := redlock.Open(redlocktest.Start(t, 1).URLs(), redlock.WithNodeTimeout(5*time.Second), redlock.WithLogger(nil))
		require.NoError(t, err)
		defer pool.Close()
		books, err := ledger.Open(t.Context(), ledger.Config{Locks: pool, LockWait: time.Minute, DB: db, Dialect: dialect, Log: slog.New(slog.DiscardHandler)})
		require.NoError(t, err)
		defer books.Close()
		for account, opening := range map[string]int64{"payer": 1e6, "shop": 0} {
			_, err := books.OpenAccount(t.Context(), account, opening)
			require.NoError(t, err)
		}

		const clients, each = 16, 10
		var keys atomic.Int64
		var running sync.WaitGroup
		for client := range clients + 1 {
			running.Go(func() {
				for range each {
					transfer := ledger.Transfer{Key: fmt.Sprint(keys.Add(1)), From: "payer", To: "shop", Amount: 1}
					if client == clients {
						transfer.Amount = 1000
					}
					_, err := books.Transfer(t.Context(), transfer)
					assert.Equal(t, client == clients, err != nil, "client %d: %v", client, err)
				}
			})
		}
		running.Wait()
		shop, err := books.Account(t.Context(), "shop")
		require.NoError(t, err)
		require.EqualValues(t, clients*each, shop.Balance)
	}
	t.Run("PostgreSQL", func(t *testing.T) { check(t, servers.Postgres(t).Open(t), fencesql.Postgres) })
	t.Run("SQLite", func(t *testing.T) {
		db, err := sql.Open("sqlite", filepath.Join(t.TempDir(), "db")+"?_pragma=busy_timeout(30000)&_pragma=synchronous(OFF)")
		require.NoError(t, err)
		defer db.Close()
		check(t, db, fencesql.SQLite)
	})
}
