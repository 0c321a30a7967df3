package recipes

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"github.com/golang-migrate/migrate/v4"
	"github.com/redlock/redlock"
)

// MigrateUp brings a database up to date. If several processes call it, the first one does the
// work, and the others find it done. open runs under the lock, because migrate.New already writes
// to the database. MigrateUp closes what open returns.
//
// Use it with drivers that lock only within one process, such as SQLite, ClickHouse and Cassandra.
// If the lock is lost, the current migration runs to its end, and other processes get ErrDirty. Do
// not force a version meanwhile.
func MigrateUp(ctx context.Context, pool *redlock.Pool, name string, open func() (*migrate.Migrate, error)) error {
	var stopped error // not the function's result: after a clean stop, the lock is free at once
	err := pool.Do(ctx, name, func(locked context.Context) error {
		m, err := open()
		if err != nil {
			return err
		}
		defer m.Close()
		// GracefulStop stops m after the migration that runs at that moment. The caller's ctx
		// counts, too, because its end reaches locked only after a grace.
		stop := sync.OnceFunc(func() { m.GracefulStop <- true })
		defer context.AfterFunc(locked, stop)()
		defer context.AfterFunc(ctx, stop)()
		err = m.Up()
		if errors.Is(err, migrate.ErrNoChange) {
			return nil // another process has done it
		}
		stopped = cmp.Or(context.Cause(locked), context.Cause(ctx)) // Up returns nil, too, if it was stopped
		return err
	})
	return cmp.Or(err, stopped)
}
