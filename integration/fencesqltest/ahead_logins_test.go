package fencesqltest

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// openDialing returns a pool with one warm connection. before runs ahead of each further dial.
func (s *site) openDialing(before func(context.Context) error) database {
	var warm atomic.Bool
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		if warm.Load() {
			if err := before(ctx); err != nil {
				return nil, err
			}
		}
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
	var db database
	if s.api == viaSQL {
		config, err := pgx.ParseConfig(s.dsn)
		require.NoError(s.t, err)
		config.DialFunc = dial
		db = database{DB: stdlib.OpenDB(*config)}
	} else {
		var err error
		db, err = openNative(s.api, s.dsn, func(c *pgxpool.Config) { c.ConnConfig.DialFunc = dial })
		require.NoError(s.t, err)
	}
	s.t.Cleanup(func() { _ = db.Close() })
	require.NoError(s.t, db.PingContext(s.t.Context()))
	warm.Store(true)
	return db
}

// payInRun lets n calls wait behind another pool, so that they follow each other.
func (s *site) payInRun(n int, st store, fn work) {
	first, err := s.newPool().Lock(s.t.Context(), s.account())
	require.NoError(s.t, err)
	var calls sync.WaitGroup
	for range n {
		calls.Go(func() {
			pay := func(ctx context.Context) error { return st.Tx(ctx, fn) }
			assert.NoError(s.t, s.pool.Do(s.t.Context(), s.account(), pay, redlock.WithMaxWait(6*patience), redlock.WithMaxHold(patience)))
		})
	}
	assert.Eventually(s.t, func() bool { return s.pool.Stats().Waiting == n }, patience, time.Millisecond)
	assert.NoError(s.t, first.Unlock(s.t.Context()))
	calls.Wait()
}

// New connections hang, as while DNS is down. The pool's present connection works.
func TestAFollowerDoesNotWaitForALogin(t *testing.T) {
	onEach(t, []backend{onPgx, onNative}, func(t *testing.T, s *site) {
		var isDialing atomic.Bool
		p := s.newPair(s.openDialing(func(ctx context.Context) error {
			isDialing.Store(true)
			select {
			case <-ctx.Done():
			case <-t.Context().Done():
			}
			return context.Canceled
		}))
		awaitDial := func() { require.Eventually(t, isDialing.Load, patience, time.Millisecond) }
		require.NoError(t, p.store.Tx(p.holder, then(add(1), awaitDial)))
		require.NoError(t, p.store.Tx(p.follower, add(1)))
	})
}

// Each COMMIT takes 100 ms, as with a slow disk or a far standby.
func TestSlowCommitsCostNoConnections(t *testing.T) {
	onEach(t, []backend{onPgx, onNative}, func(t *testing.T, s *site) {
		var dials atomic.Int64
		st := s.newStore(s.openDialing(func(context.Context) error { dials.Add(1); return nil }))
		s.exec("CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(0.1); RETURN NULL; END'")
		s.exec("CREATE CONSTRAINT TRIGGER slow AFTER UPDATE ON wallet INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION slow()")
		s.payInRun(12, st, add(1))
		require.LessOrEqual(timing.Sensitive(t), dials.Load(), int64(2), "at most one transaction is ahead, and one is being rolled back")
	})
}
