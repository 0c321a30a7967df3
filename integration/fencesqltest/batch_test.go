package fencesqltest

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/multitracer"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/tracelog"
	"github.com/redlock/redlock/fencesql"
	"github.com/stretchr/testify/require"
)

// This file tests that TxPgx sends BEGIN and the claim as one batch.

type pgxDB = fencesql.PgxDB[pgx.Tx, pgx.TxOptions]

// execModes has each query exec mode of pgx, also behind PgBouncer unless it keeps statements.
var execModes = func() (backends []backend) {
	for _, mode := range []string{"cache_statement", "cache_describe", "describe_exec", "exec", "simple_protocol"} {
		backends = append(backends, onNative.with(mode, "&default_query_exec_mode="+mode))
		if mode != "cache_statement" {
			backends = append(backends, onPooledNative.with(mode, "&default_query_exec_mode="+mode))
		}
	}
	return backends
}()

// openPgx returns a pool of one connection, which it never pings.
func (s *site) openPgx(dsn string, adjust func(*pgxpool.Config)) *pgxpool.Pool {
	db, err := openNative(viaPgxpool, dsn, func(c *pgxpool.Config) {
		c.MaxConns = 1
		c.ShouldPing = func(context.Context, pgxpool.ShouldPingParams) bool { return false }
		adjust(c)
	})
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = db.Close() })
	return db.native
}

func asItIs(*pgxpool.Config) {}

func TestTxPgxBeginsAndClaimsInOneRoundTrip(t *testing.T) {
	onEach(t, execModes, func(t *testing.T, s *site) {
		w, ctx := s.newWire(), s.own(resource)
		untilFunction := func(db pgxDB) (roundTrips int) {
			for range 2 { // the first logs in, and prepares
				before := w.roundTrips()
				require.NoError(t, fencesql.TxPgx(ctx, s.store.Store, db, func(ctx context.Context, tx pgx.Tx) error {
					roundTrips = w.roundTrips() - before
					_, err := tx.Exec(ctx, "UPDATE wallet SET cents = cents + 1")
					return err
				}))
			}
			return roundTrips
		}
		want := 1
		if strings.Contains(s.name, "describe_exec") { // this mode prepares each time
			want = 2
		}
		pool := s.openPgx(w.dsn, asItIs)
		require.Equal(t, want, untilFunction(pool), "round trips")
		require.Equal(t, want+1, untilFunction(struct{ *pgxpool.Pool }{pool}), "a wrapper's BeginTx was bypassed")
		require.Equal(t, want, untilFunction(s.connect(w.dsn)))
		acquired, err := pool.Acquire(ctx)
		require.NoError(t, err)
		defer acquired.Release()
		require.Equal(t, want, untilFunction(acquired))
		require.EqualValues(t, 108, s.balance())
	})
}

func TestAFailedBatchHasTheErrorOfSingleStatementsAndKeepsItsConnection(t *testing.T) {
	onEach(t, execModes, func(t *testing.T, s *site) {
		former := s.own(resource)
		ctx := s.own(resource)
		require.NoError(t, s.store.Tx(ctx, nothing))
		s.exec("CREATE TABLE full_table (LIKE redlock_fence INCLUDING ALL, CHECK (fence < 0))")
		ended, cancel := context.WithCancel(ctx)
		cancel()
		pool := s.openPgx(s.dsn, asItIs)
		for _, c := range []struct {
			ctx         context.Context
			table, says string
		}{
			{former, "redlock_fence", "stale"},
			{ended, "redlock_fence", "canceled"},
			{ctx, "missing", "CreateTable"},
			{ctx, "full_table", "check constraint"},
		} {
			store := s.newStore(s.db, fencesql.WithTable(c.table)).Store
			batched := fencesql.TxPgx(c.ctx, store, pool, natively(forbidden(t)))
			require.Zero(t, pool.Stat().AcquiredConns(), "the connection was not given back")
			require.ErrorContains(t, batched, c.says)
			require.EqualError(t, fencesql.TxPgx(c.ctx, store, struct{ *pgxpool.Pool }{pool}, natively(forbidden(t))), batched.Error())
		}
		require.NoError(t, fencesql.TxPgx(ctx, s.store.Store, pool, natively(nothing)))
		require.EqualValues(t, 1, pool.Stat().NewConnsCount())
	})
}

func TestABatchSkipsDeadConnectionsInEachMode(t *testing.T) {
	onEach(t, execModes, func(t *testing.T, s *site) {
		g := s.newGate()
		store, logins := s.fullPool(g.dsn)
		g.forget()
		s.requireOneLogin(store, logins) // no dead connection had prepared the claim
		g.forget()
		logins.Store(0)
		s.requireOneLogin(store, logins)
	})
}

func TestTheIsolationLevelAppliesThroughAWrapper(t *testing.T) {
	on(t, []backend{onNative.at(sql.LevelSerializable)}, func(t *testing.T, s *site) {
		var level string
		require.NoError(t, fencesql.TxPgx(s.own(resource), s.store.Store, struct{ *pgxpool.Pool }{s.db.native}, func(ctx context.Context, tx pgx.Tx) error {
			return tx.QueryRow(ctx, "SHOW transaction_isolation").Scan(&level)
		}))
		require.Equal(t, "serializable", level)
	})
}

func TestAHooksErrorGetsNoAdviceOnTheTable(t *testing.T) {
	on(t, []backend{onNative}, func(t *testing.T, s *site) {
		pool := s.openPgx(s.dsn, func(c *pgxpool.Config) {
			c.PrepareConn = func(ctx context.Context, conn *pgx.Conn) (bool, error) {
				_, err := conn.Exec(ctx, "SELECT FROM tenants")
				return true, err
			}
		})
		err := fencesql.TxPgx(s.own(resource), s.store.Store, pool, natively(forbidden(t)))
		require.ErrorContains(t, err, `"tenants" does not exist`)
		require.NotContains(t, err.Error(), "CreateTable")
	})
}

func TestEveryTracerSeesBeginAndTheClaim(t *testing.T) {
	on(t, []backend{onNative}, func(t *testing.T, s *site) {
		var seen []string
		var failures error
		single := spyTracer(func(statement string) { seen = append(seen, statement) })
		batches := &tracelog.TraceLog{LogLevel: tracelog.LogLevelInfo, Logger: tracelog.LoggerFunc(
			func(_ context.Context, _ tracelog.LogLevel, event string, data map[string]any) {
				if err, ok := data["err"].(error); ok {
					failures = errors.Join(failures, err)
				}
				if event == "BatchQuery" {
					seen = append(seen, data["sql"].(string))
				}
			})}
		for _, tracer := range []pgx.QueryTracer{single, multitracer.New(single), batches, multitracer.New(batches)} {
			seen = nil
			pool := s.openPgx(s.dsn, func(c *pgxpool.Config) { c.ConnConfig.Tracer = tracer })
			require.NoError(t, fencesql.TxPgx(s.own(resource), s.store.Store, pool, natively(nothing)))
			require.Regexp(t, "^(?i)begin WITH ours", strings.Join(seen, " "), "%T has missed statements", tracer)
			require.NoError(t, failures)
		}
	})
}
