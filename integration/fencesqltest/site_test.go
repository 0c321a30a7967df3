package fencesqltest

import (
	"cmp"
	"context"
	"database/sql"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/fencesql"
	"github.com/redlock/redlock/integration/databases"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
	_ "github.com/uptrace/bun/driver/pgdriver"
	_ "modernc.org/sqlite"
)

const (
	resource = "account:a"
	patience = 20 * time.Second // for what must happen; it only ends a hang
)

var servers = databases.Set{NoSync: true}

func TestMain(m *testing.M) {
	if config := os.Getenv(envOwner); config != "" {
		runOwner(config)
		return
	}
	// The tests mostly wait. The command line can still override this.
	_ = flag.Set("test.parallel", "8")
	m.Run()
	if err := servers.Close(); err != nil {
		panic(err)
	}
}

// backend is a database, a driver, an API and an isolation level.
type backend struct {
	name      string
	dialect   fencesql.Dialect
	create    func(testing.TB) databases.Database // nil for SQLite
	driver    databases.Driver
	api       api
	params    string
	isolation sql.IsolationLevel
}

var (
	onPgx      = backend{name: "pgx", dialect: fencesql.Postgres, create: servers.Postgres, driver: databases.PGX}
	onPq       = backend{name: "pq", dialect: fencesql.Postgres, create: servers.Postgres, driver: databases.PQ}
	onPooled   = backend{name: "pgbouncer-pgx", dialect: fencesql.Postgres, create: servers.PgBouncer, driver: databases.PGX}
	onPooledPq = backend{name: "pgbouncer-pq", dialect: fencesql.Postgres, create: servers.PgBouncer, driver: databases.PQ}
	onBun      = backend{name: "pgdriver", dialect: fencesql.Postgres, create: servers.Postgres, driver: "pg"}
	onWrapped  = backend{name: "wrapped-pgx", dialect: fencesql.Postgres, create: servers.Postgres, driver: wrappedPgx}
	onMariaDB  = backend{name: "mariadb", dialect: fencesql.MySQL, create: servers.MariaDB, driver: databases.MySQL}
	onSQLite   = backend{name: "sqlite", dialect: fencesql.SQLite, driver: "sqlite", params: "&_pragma=busy_timeout(20000)"}

	onNative       = onPgx.via("native-pool", viaPgxpool)
	onNativeConn   = onPgx.via("native-conn", viaPgxConn)
	onPooledNative = onPooled.via("pgbouncer-native", viaPgxpool)

	natives    = []backend{onNative, onNativeConn, onPooledNative}
	postgreses = slices.Concat([]backend{onPgx, onPq, onBun, onWrapped, onPooled, onPooledPq}, natives)
	dialects   = []backend{onPgx, onNative, onMariaDB, onSQLite}
	direct     = []backend{onPgx, onPq, onBun, onWrapped, onNative, onMariaDB}
	networked  = slices.Concat(postgreses, []backend{onMariaDB})
	drivers    = slices.Concat(networked, []backend{onSQLite})

	// By default PostgreSQL is at READ COMMITTED, and MariaDB at REPEATABLE READ.
	levels = slices.Concat(drivers, []backend{
		onPgx.at(sql.LevelReadUncommitted), onPgx.at(sql.LevelRepeatableRead), onPgx.at(sql.LevelSerializable),
		onPq.at(sql.LevelRepeatableRead), onPq.at(sql.LevelSerializable), onBun.at(sql.LevelSerializable),
		onPooled.at(sql.LevelRepeatableRead), onPooled.at(sql.LevelSerializable),
		onNative.at(sql.LevelReadUncommitted), onNative.at(sql.LevelRepeatableRead), onNativeConn.at(sql.LevelSerializable),
		onPooledNative.at(sql.LevelRepeatableRead), onPooledNative.at(sql.LevelSerializable),
		onMariaDB.at(sql.LevelReadUncommitted), onMariaDB.at(sql.LevelReadCommitted), onMariaDB.at(sql.LevelSerializable),
		onMariaDB.with("snapshots", "&innodb_snapshot_isolation=ON&clientFoundRows=true"),
		onSQLite.with("wal", "&_pragma=journal_mode(wal)&_txlock=immediate"),
	})
)

func (b backend) at(level sql.IsolationLevel) backend {
	b.name, b.isolation = b.name+" "+level.String(), level
	return b
}

func (b backend) with(name, params string) backend {
	b.name, b.params = b.name+" "+name, b.params+params
	return b
}

func (b backend) via(name string, api api) backend {
	b.name, b.api = name, api
	return b
}

// chosen returns the backends to test: with -short, only the first and the last of each dialect,
// and of those for TxPgx.
func chosen(backends []backend) (some []backend) {
	for i, b := range backends {
		alike := func(other backend) bool {
			return other.dialect == b.dialect && (other.api == viaSQL) == (b.api == viaSQL)
		}
		if !testing.Short() || !slices.ContainsFunc(backends[:i], alike) || !slices.ContainsFunc(backends[i+1:], alike) {
			some = append(some, b)
		}
	}
	return some
}

// on runs a test on each chosen backend, in parallel.
func on(t *testing.T, backends []backend, test func(t *testing.T, s *site)) {
	onEach(t, chosen(backends), test)
}

// onEach is on for a test of what differs between drivers, which leaves none out with -short.
func onEach(t *testing.T, backends []backend, test func(t *testing.T, s *site)) {
	t.Parallel()
	for _, b := range backends {
		t.Run(b.name, func(t *testing.T) {
			t.Parallel()
			test(t, newSite(t, b))
		})
	}
}

// site is a Redis node, and a database with the table of fencesql and an account of 100 cents.
type site struct {
	backend
	t      *testing.T
	node   *redlocktest.Node
	pool   *redlock.Pool
	server databases.Database
	dsn    string
	db     database
	store  store
}

func newSite(t *testing.T, b backend) *site {
	s := &site{backend: b, t: t, node: redlocktest.Start(t, 1).Node(0)}
	if b.create == nil {
		s.dsn = "file:" + filepath.Join(t.TempDir(), "test.db") + "?_pragma=synchronous(off)" + b.params
	} else {
		s.server = b.create(t)
		s.server.Driver = b.driver
		s.dsn = s.server.DSN() + b.params
	}
	s.pool, s.db = s.newPool(), s.open(s.dsn)
	s.store = s.newStore(s.db)
	require.NoError(t, s.store.CreateTable(t.Context()))
	s.exec("CREATE TABLE wallet (id INT PRIMARY KEY, cents BIGINT NOT NULL)")
	s.exec("INSERT INTO wallet VALUES (1, 100)")
	return s
}

func openPool(url string, opts ...redlock.Option) (*redlock.Pool, error) {
	return redlock.Open([]string{url}, append(opts, redlock.WithNodeTimeout(5*time.Second), redlock.WithLogger(nil))...)
}

// newPool stands for another process.
func (s *site) newPool(opts ...redlock.Option) *redlock.Pool {
	pool, err := openPool(s.node.URL(), opts...)
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = pool.Close() })
	return pool
}

func (s *site) open(dsn string) database { return s.openAtMost(0, dsn) }

// openAtMost limits the number of connections, unless conns is 0.
func (s *site) openAtMost(conns int, dsn string) (db database) {
	var err error
	if s.api != viaSQL {
		db, err = openNative(s.api, dsn, func(c *pgxpool.Config) { c.MaxConns = cmp.Or(int32(conns), c.MaxConns) })
	} else if db.DB, err = sql.Open(string(s.driver), dsn); err == nil {
		db.SetMaxOpenConns(conns)
	}
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = db.Close() })
	return db
}

// useOneConnection gives the site a pool of one connection.
func (s *site) useOneConnection() {
	require.NoError(s.t, s.db.Close())
	s.db = s.openAtMost(1, s.dsn)
	s.store = s.newStore(s.db)
}

func (s *site) newStore(db database, opts ...fencesql.Option) store {
	bare, err := fencesql.New(db.DB, s.dialect, append(opts, fencesql.WithIsolation(s.isolation))...)
	require.NoError(s.t, err)
	return store{bare, db}
}

// own takes the resources from whoever has them, as a failover that loses keys would. The former
// owner does not notice: a lease is not renewed. The ctx does not end with the lock, so that only
// the store can refuse its work.
func (s *site) own(resources ...string) context.Context {
	for _, name := range resources {
		require.NoError(s.t, s.node.Client().Del(s.t.Context(), "lock:"+name).Err())
	}
	l, err := s.newPool().MultiLock(redlock.Outside(s.t.Context()), resources, redlock.WithLease(30*time.Second))
	require.NoError(s.t, err)
	return s.patient(context.WithoutCancel(l.Context()))
}

func (s *site) patient(ctx context.Context) context.Context {
	ctx, cancel := context.WithTimeout(ctx, patience)
	s.t.Cleanup(cancel)
	return ctx
}

// lose ends the lock of ctx with a loss.
func (s *site) lose(ctx context.Context) {
	l := redlock.FromContext(ctx)
	require.NoError(s.t, s.node.Client().Del(ctx, "lock:"+l.Resources()[0]).Err())
	require.ErrorIs(s.t, l.Extend(ctx), redlock.ErrLost)
}

func (s *site) exec(format string, args ...any) {
	s.t.Helper()
	_, err := s.db.Exec(fmt.Sprintf(format, args...))
	require.NoError(s.t, err)
}

func (s *site) number(query string) (n int64) {
	s.t.Helper()
	require.NoError(s.t, s.db.QueryRow(query).Scan(&n))
	return n
}

func (s *site) balance() int64 { return s.number(readBalance) }

// awaitWaiters returns once so many transactions wait for a row. SQLite does not tell.
func (s *site) awaitWaiters(n int64) {
	query := map[fencesql.Dialect]string{
		fencesql.Postgres: "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'",
		fencesql.MySQL:    "SELECT count(*) FROM information_schema.processlist WHERE db = database() AND state = 'Update' AND time_ms > 50",
	}[s.dialect]
	if query != "" {
		require.Eventually(s.t, func() bool { return s.number(query) >= n }, patience, 10*time.Millisecond, "nobody waits for the row")
	}
}

const readBalance = "SELECT cents FROM wallet WHERE id = 1"

type work = func(context.Context, txn) error

// add reads the balance and writes the sum, so it loses an update unless something keeps others
// out.
func add(cents int64) work {
	return func(ctx context.Context, tx txn) error {
		var balance int64
		if err := tx.queryRow(ctx, readBalance).Scan(&balance); err != nil {
			return err
		}
		return tx.exec(ctx, fmt.Sprintf("UPDATE wallet SET cents = %d WHERE id = 1", balance+cents))
	}
}

func nothing(context.Context, txn) error { return nil }

// then runs first, and calls last before the commit.
func then(first work, last func()) work {
	return func(ctx context.Context, tx txn) error {
		err := first(ctx, tx)
		last()
		return err
	}
}

// beside is a Tx in another goroutine, for a test that is inside one.
func (s *site) beside(ctx context.Context, fn work) error {
	return background(func() error { return s.store.Tx(ctx, fn) })()
}

// forbidden is work that must not be begun.
func forbidden(t *testing.T) work {
	return then(add(666), func() { t.Error("the function has run") })
}

// background runs f in a goroutine. The result waits for its error.
func background(f func() error) func() error {
	result := make(chan error, 1)
	go func() { result <- f() }()
	return func() error { return <-result }
}
