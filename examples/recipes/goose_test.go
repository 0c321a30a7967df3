package recipes

import (
	"context"
	"database/sql"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pressly/goose/v3"
	"github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"
)

// openDB opens a database that may not exist yet.
func openDB(t *testing.T, file string) *sql.DB {
	db, err := sql.Open("sqlite", file)
	require.NoError(t, err)
	t.Cleanup(func() { db.Close() })
	return db
}

// newGoose makes a provider whose only migration is up.
func newGoose(t *testing.T, db *sql.DB, up func(ctx context.Context, tx *sql.Tx) error) *goose.Provider {
	provider, err := goose.NewProvider(goose.DialectSQLite3, db, nil, goose.WithDisableGlobalRegistry(true),
		goose.WithGoMigrations(goose.NewGoMigration(1, &goose.GoFunc{RunTx: up}, nil)))
	require.NoError(t, err)
	return provider
}

func TestOneGooseProcessOfSeveralMigrates(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "db")
	var ran atomic.Int32
	onAll(t, newHosts(t), func(pool *redlock.Pool) error {
		return GooseUp(t.Context(), pool, "migrations", newGoose(t, openDB(t, file), func(ctx context.Context, tx *sql.Tx) error {
			ran.Add(1)
			time.Sleep(200 * time.Millisecond) // the others would begin meanwhile
			_, err := tx.ExecContext(ctx, "CREATE TABLE accounts (id INTEGER)")
			return err
		}))
	})
	require.Equal(t, int32(1), ran.Load())
}

func TestGooseRollsBackWhenItsLockIsLost(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		db := openDB(t, filepath.Join(t.TempDir(), "db"))
		pool := f.newHost(redlock.WithMaxHold(time.Second))
		err := GooseUp(t.Context(), pool, "migrations", newGoose(t, db, func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, "CREATE TABLE accounts (id INTEGER)")
			<-ctx.Done()
			return err
		}))
		require.ErrorIs(t, err, redlock.ErrLost)
		// This fails if there is such a table.
		_, err = db.ExecContext(t.Context(), "CREATE TABLE accounts (id INTEGER)")
		require.NoError(t, err)
	})
}

func TestGooseFinishesItsMigrationWhenTheCallerCancels(t *testing.T) {
	t.Parallel()
	db := openDB(t, filepath.Join(t.TempDir(), "db"))
	deploy, cancel := context.WithCancel(t.Context())
	defer cancel()
	require.NoError(t, GooseUp(deploy, newHosts(t)[0], "migrations", newGoose(t, db, func(ctx context.Context, tx *sql.Tx) error {
		cancel()
		_, err := tx.ExecContext(ctx, "CREATE TABLE accounts (id INTEGER)")
		return err
	})))
	_, err := db.ExecContext(t.Context(), "INSERT INTO accounts VALUES (1)")
	require.NoError(t, err)
}
