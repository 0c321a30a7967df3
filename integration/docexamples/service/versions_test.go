//go:build linux

package service

import (
	"context"
	"database/sql"
	"log"
	"log/slog"
	"os"
	"strings"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/examples/move"
	"github.com/redlock/redlock/fencesql"
	"github.com/redlock/redlock/integration/databases"
)

// version is where a process takes its locks.
type version string

const (
	oneServer version = "one server" // with best effort, as in the README's first program
	both      version = "both"       // the first of the two deploys in docs/migration.md
	quorum    version = "quorum"     // the second
)

// The environment of a process, besides ADDR.
const (
	envVersion  = "SERVICE_VERSION"
	envName     = "SERVICE_NAME"
	envNodes    = "SERVICE_NODES"
	envDatabase = "SERVICE_DATABASE"
)

// The state of a process. It is set before main starts any goroutine.
var (
	db    *sql.DB
	store *fencesql.Store
	inner *redlock.Pool // the quorum's pool in the version both; otherwise nil
)

// runProcess is a process of the service.
func runProcess() {
	var err error
	if db, err = sql.Open(string(databases.PGX), os.Getenv(envDatabase)); err != nil {
		log.Fatal(err)
	}
	db.SetMaxIdleConns(2 * clients)
	if store, err = fencesql.New(db, fencesql.Postgres); err != nil {
		log.Fatal(err)
	}
	main()
	if inner != nil { // main has shut the outer pool down
		limit, cancel := context.WithTimeout(context.Background(), shutdownLimit)
		defer cancel()
		if err := inner.Shutdown(limit); err != nil {
			log.Fatal(err)
		}
	}
}

// openPool returns the pool of the process's version; in the version both, the outer one.
func openPool() (*redlock.Pool, error) {
	urls, v := strings.Split(os.Getenv(envNodes), ","), version(os.Getenv(envVersion))
	if v != oneServer {
		locks, err := move.NewQuorumLocks(urls, slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})))
		if err != nil {
			return nil, err
		}
		if v == quorum {
			return locks.Pool, nil
		}
		inner = locks.Pool
	}
	return redlock.Open(urls[:1], redlock.WithBestEffort())
}

// A snippet is code that takes one lock of the given pool.
type snippet func(context.Context, *redlock.Pool) error

// run runs the snippet with the process's pool. In the version both, it takes that pool's lock with
// the snippet's name and options, and runs the snippet inside with the quorum's pool.
func (s snippet) run(ctx context.Context, pool *redlock.Pool, name string, opts ...redlock.LockOption) error {
	if inner == nil {
		return s(ctx, pool)
	}
	return move.BothLocks{Outer: lockerWith{pool, opts}, Inner: s}.Do(ctx, name, nil)
}

// Do implements move.Locker for the inner lock. A snippet brings its own name and work.
func (s snippet) Do(ctx context.Context, _ string, _ func(context.Context) error) error {
	return s(ctx, inner)
}

// lockerWith is a move.Locker with options of its own.
type lockerWith struct {
	pool *redlock.Pool
	opts []redlock.LockOption
}

func (l lockerWith) Do(ctx context.Context, name string, work func(context.Context) error) error {
	return l.pool.Do(ctx, name, work, l.opts...)
}

// do is Pool.Do in any version.
func do(ctx context.Context, pool *redlock.Pool, name string, work func(context.Context) error, opts ...redlock.LockOption) error {
	return snippet(func(ctx context.Context, pool *redlock.Pool) error {
		return pool.Do(ctx, name, work, opts...)
	}).run(ctx, pool, name, opts...)
}

// anyVersion has Pool.Lead in any version.
type anyVersion struct{ pool *redlock.Pool }

func (v anyVersion) Lead(ctx context.Context, name string, work func(context.Context) error, opts ...redlock.LockOption) error {
	if inner == nil {
		return v.pool.Lead(ctx, name, work, opts...)
	}
	return v.pool.Lead(ctx, name, func(ctx context.Context) error { return inner.Lead(ctx, name, work, opts...) }, opts...)
}
