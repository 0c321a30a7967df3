package fencesqltest

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/redlock/redlock/fencesql"
	"github.com/redlock/redlock/integration/databases"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/stretchr/testify/require"
)

// loginCounter is a connector that counts its logins.
type loginCounter struct {
	inner  driver.Driver
	dsn    string
	logins atomic.Int64
}

func (c *loginCounter) Driver() driver.Driver { return c.inner }

func (c *loginCounter) Connect(context.Context) (driver.Conn, error) {
	c.logins.Add(1)
	return c.inner.Open(c.dsn)
}

const pooled = 16

// fullPool returns a store with used, idle connections, and the count of later logins.
func (s *site) fullPool(dsn string) (store, *atomic.Int64) {
	counter := &loginCounter{inner: s.db.Driver(), dsn: dsn}
	var db database
	if s.api == viaSQL {
		db.DB = sql.OpenDB(counter)
		db.SetMaxIdleConns(pooled)
	} else {
		var err error
		db, err = openNative(s.api, dsn, func(c *pgxpool.Config) {
			// As on a busy pool: by default, a connection is checked after an idle second.
			c.ShouldPing = func(context.Context, pgxpool.ShouldPingParams) bool { return false }
			c.BeforeConnect = func(context.Context, *pgx.ConnConfig) error {
				counter.logins.Add(1)
				return nil
			}
		})
		require.NoError(s.t, err)
	}
	s.t.Cleanup(func() { _ = db.Close() })
	useAll := func() {
		for range pooled {
			conn, err := db.Conn(s.t.Context())
			require.NoError(s.t, err)
			defer conn.Close()
			require.NoError(s.t, conn.PingContext(s.t.Context()))
		}
	}
	useAll()
	useAll() // pgx checks a connection before its second use, and then not for a second
	counter.logins.Store(0)
	return s.newStore(db), &counter.logins
}

// requireFewLogins checks a Tx on a full pool, one on an empty pool, and several at once.
func (s *site) requireFewLogins(store store, logins *atomic.Int64) {
	ctx, each := s.own(resource), int64(3)
	if s.name == onNative.name { // it can tell a failed login from a dead connection
		each = 1
	}
	for _, callers := range []int64{1, 1, 8} {
		var results []func() error
		for range callers {
			results = append(results, background(func() error { return store.Tx(ctx, forbidden(s.t)) }))
		}
		for _, result := range results {
			require.Error(s.t, result())
		}
		require.LessOrEqual(s.t, logins.Swap(0), each*callers, "logins of %d callers", callers)
		require.NoError(s.t, ctx.Err(), "Tx has waited for the database")
	}
}

// ownServers is for a test that breaks a whole server.
func ownServers(t *testing.T) *databases.Set {
	set := &databases.Set{NoSync: true}
	t.Cleanup(func() { require.NoError(t, set.Close()) })
	return set
}

func TestTxMakesFewLoginsWhilePostgresIsDown(t *testing.T) {
	t.Parallel()
	set := ownServers(t)
	var checks []func()
	for _, b := range []backend{onPooledPq, onPooledNative, onNative} {
		if b.create = set.PgBouncer; b.name == onNative.name {
			b.create = set.Postgres
		}
		s := newSite(t, b)
		store, logins := s.fullPool(s.dsn)
		checks = append(checks, func() {
			if b.name != onNative.name {
				s.awaitRefusalsOfPgBouncer()
			}
			s.requireFewLogins(store, logins)
		})
	}
	require.NoError(t, set.StopPostgres())
	for _, check := range checks {
		check()
	}
}

// PgBouncer queues clients until its own login has failed. lib/pq cannot leave that queue.
func (s *site) awaitRefusalsOfPgBouncer() {
	s.server.Driver = databases.PGX
	probe := s.server.Open(s.t)
	require.Eventually(s.t, func() bool {
		ctx, cancel := context.WithTimeout(s.t.Context(), time.Second)
		defer cancel()
		_, err := probe.ExecContext(ctx, "SELECT 1")
		return errors.As(err, new(*pgconn.PgError))
	}, patience, 10*time.Millisecond)
}

func TestTxMakesFewLoginsOnAReadOnlyMariaDB(t *testing.T) {
	t.Parallel()
	b := onMariaDB
	b.create = ownServers(t).MariaDB
	s := newSite(t, b)
	s.exec("CREATE USER service@'127.0.0.1'") // root may write to a read-only server
	s.exec("GRANT ALL ON %s.* TO service@'127.0.0.1'", s.server.Name)
	store, logins := s.fullPool(strings.Replace(s.dsn, "root@", "service@", 1) + "&rejectReadOnly=true")
	s.exec("SET GLOBAL read_only = ON")
	s.requireFewLogins(store, logins)
	s.exec("SET GLOBAL read_only = OFF")
	require.NoError(t, store.Tx(s.own(resource), add(1)))
}

func TestDeadPooledConnectionsFailNoTx(t *testing.T) {
	onEach(t, direct, func(t *testing.T, s *site) {
		s.useOneConnection() // the one that ends the others
		store, logins := s.fullPool(s.dsn)
		others := "FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()"
		if s.dialect == fencesql.MySQL {
			others = "FROM information_schema.processlist WHERE db = database() AND id <> connection_id()"
			s.exec("BEGIN NOT ATOMIC FOR c IN (SELECT id %s) DO KILL c.id; END FOR; END", others)
		} else {
			s.exec("SELECT pg_terminate_backend(pid) %s", others)
		}
		require.Eventually(t, func() bool { return s.number("SELECT count(*) "+others) == 0 },
			patience, 10*time.Millisecond)
		require.NoError(t, store.Tx(s.own(resource), add(1)))
		require.EqualValues(t, 1, logins.Load())
	})
}

// A load balancer or firewall that has forgotten a connection answers the next statement with a
// reset.
func TestForgottenPooledConnectionsFailNoTx(t *testing.T) {
	onEach(t, direct, func(t *testing.T, s *site) {
		g := s.newGate()
		store, logins := s.fullPool(g.dsn)
		g.forget()
		s.requireOneLogin(store, logins)
	})
}

// requireOneLogin checks that a Tx succeeds on a pool of dead connections.
func (s *site) requireOneLogin(store store, logins *atomic.Int64) {
	ctx, began := s.own(resource), time.Now()
	err := store.Tx(ctx, add(1))
	if time.Since(began) >= time.Second {
		require.NoError(timing.Sensitive(s.t), err, "with some drivers, a late reset looks like a timeout")
	}
	require.NoError(s.t, err)
	require.EqualValues(s.t, 1, logins.Load())
}

// To database/sql, each connection of pgx's pool is a new one.
func TestTxDoesNotBlameTheDatabaseForDeadConnectionsUnderOpenDBFromPool(t *testing.T) {
	on(t, []backend{onNative}, func(t *testing.T, s *site) {
		g := s.newGate()
		native, logins := s.fullPool(g.dsn)
		g.forget()
		err := s.newStore(database{DB: native.db.DB}).Tx(s.own(resource), add(1))
		require.ErrorContains(timing.Sensitive(t), err, "3 connections in a row have failed: the database may have just restarted")
		require.Zero(t, logins.Load())
	})
}
