package releases

import (
	"context"
	"database/sql"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/fencesql"
	"github.com/redlock/redlock/integration/databases"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"
)

func TestAStoredTableOfFencesRefusesAFormerOwner(t *testing.T) {
	servers := &databases.Set{NoSync: true}
	t.Cleanup(func() { require.NoError(t, servers.Close()) })
	wanted := func(r release) bool {
		return r.isSince(firstOfRosters) && (!testing.Short() || r.revision == firstOfRosters || r.isLatest())
	}
	forReleases(t, wanted, func(t *testing.T, old release) {
		claim := old.programWithDrivers(t, "claim")
		k := newKeyspaceOf(t, 3, nil)
		redlocktest.Init(t, k.Clients()...)
		all := []struct {
			driver, dsn string
			dialect     fencesql.Dialect
		}{
			{"pgx", servers.Postgres(t).DSN(), fencesql.Postgres},
			{"mysql", servers.MariaDB(t).DSN(), fencesql.MySQL},
			{"sqlite", filepath.Join(t.TempDir(), "db"), fencesql.SQLite},
		}

		// 1. A lock on other nodes stands for a former owner: it is valid, and has a lower token.
		former := lockOn(t, redlocktest.Start(t, 1).URLs())

		// 2. The release creates its tables, and claims the resource.
		args := []string{resource}
		for _, d := range all {
			args = append(args, d.driver, d.dsn)
		}
		start(t, k.URLs(), claim, args...).expect(0)

		// 3. This checkout goes by those claims.
		later := lockOn(t, k.URLs())
		require.Less(t, former.Fence(), later.Fence())
		for _, d := range all {
			db, err := sql.Open(d.driver, d.dsn)
			require.NoError(t, err)
			defer db.Close()
			store, err := fencesql.New(db, d.dialect)
			require.NoError(t, err)
			require.NoError(t, store.CreateTable(t.Context()), d.driver)
			deleted, err := store.Prune(t.Context(), time.Hour)
			require.NoError(t, err, d.driver)
			require.Zero(t, deleted, "%s: the time of the claim was misread", d.driver)

			nothing := func(context.Context, *sql.Tx) error { return nil }
			require.ErrorIs(t, store.Tx(former.Context(), nothing), fencesql.ErrStale, d.driver)
			require.NoError(t, store.Tx(later.Context(), nothing), d.driver)
		}
	})
}

func lockOn(t *testing.T, nodes []string) *redlock.Lock {
	pool, err := redlock.Open(nodes, redlock.WithLogger(nil))
	require.NoError(t, err)
	t.Cleanup(func() { _ = pool.Close() })
	lock, err := pool.Lock(t.Context(), resource, redlock.WithMaxWait(patience))
	require.NoError(t, err)
	return lock
}

// programWithDrivers is program with the other dependencies of this module, so that the drivers of
// the databases are compiled only once.
func (r release) programWithDrivers(t *testing.T, name string) string {
	dir := t.TempDir()
	for _, file := range []string{"go.mod", "go.sum"} {
		text, err := os.ReadFile(filepath.Join("..", file))
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(filepath.Join(dir, file), text, 0o600))
	}
	modfile, program := filepath.Join(dir, "go.mod"), filepath.Join(dir, name)
	output(t, ".", "go", "mod", "edit", "-replace", "github.com/redlock/redlock="+r.source(t), modfile)
	output(t, ".", "go", "build", "-mod=mod", "-modfile", modfile, "-buildvcs=false", "-ldflags=-s", "-o", program, "./testdata/"+name)
	return program
}
