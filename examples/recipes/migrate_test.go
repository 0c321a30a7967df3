package recipes

import (
	"context"
	"io"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"time"

	"github.com/golang-migrate/migrate/v4"
	"github.com/golang-migrate/migrate/v4/database"
	"github.com/golang-migrate/migrate/v4/database/sqlite"
	"github.com/golang-migrate/migrate/v4/source/iofs"
	"github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

// tellingDriver calls run before each migration.
type tellingDriver struct {
	database.Driver
	run func()
}

func (d tellingDriver) Run(migration io.Reader) error {
	d.run()
	return d.Driver.Run(migration)
}

// openMigrate has two migrations. run is called before each.
func openMigrate(file string, run func()) (*migrate.Migrate, error) {
	source, err := iofs.New(fstest.MapFS{
		"1_accounts.up.sql": {Data: []byte("CREATE TABLE accounts (id INTEGER)")},
		"2_payments.up.sql": {Data: []byte("CREATE TABLE payments (id INTEGER)")},
	}, ".")
	if err != nil {
		return nil, err
	}
	driver, err := (&sqlite.Sqlite{}).Open("sqlite://" + file)
	if err != nil {
		return nil, err
	}
	return migrate.NewWithInstance("iofs", source, "sqlite", tellingDriver{driver, run})
}

func TestOneMigrateProcessOfSeveralMigrates(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "db")
	var ran atomic.Int32
	onAll(t, newHosts(t), func(pool *redlock.Pool) error {
		return MigrateUp(t.Context(), pool, "migrations", func() (*migrate.Migrate, error) {
			return openMigrate(file, func() {
				ran.Add(1)
				time.Sleep(200 * time.Millisecond) // the others would begin meanwhile
			})
		})
	})
	require.Equal(t, int32(2), ran.Load())
}

func TestMigrateStopsAfterTheMigrationInWhichItsCtxEnds(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]error{"the lock is lost": redlock.ErrLost, "the caller cancels": context.Canceled} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var opts []redlock.Option
			if want == redlock.ErrLost {
				opts = append(opts, redlock.WithMaxHold(8*time.Second))
			}
			pool := newHosts(t, opts...)[0]
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			file := filepath.Join(t.TempDir(), "db")
			err := MigrateUp(ctx, pool, name, func() (m *migrate.Migrate, err error) {
				m, err = openMigrate(file, func() {
					limit := time.Minute
					if want == context.Canceled {
						cancel()
						limit = 3 * time.Second // less than the grace
					}
					require.Eventually(t, func() bool { return len(m.GracefulStop) > 0 }, limit, time.Millisecond)
				})
				return m, err
			})
			require.ErrorIs(t, err, want)
			if want == context.Canceled {
				next, err := pool.TryLock(t.Context(), name)
				require.NoError(t, err, "a clean stop has kept the lock")
				require.NoError(t, next.Unlock(t.Context()))
			}

			m, err := openMigrate(file, nil)
			require.NoError(t, err)
			defer m.Close()
			version, dirty, err := m.Version()
			require.NoError(t, err)
			require.False(t, dirty)
			require.Equal(t, uint(1), version)
		})
	}
}
