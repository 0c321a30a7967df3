package roundtrips

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/fencesql"
	"github.com/redlock/redlock/internal/testkit/fakepool"
	"github.com/redlock/redlock/internal/testkit/relay"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	roundTrip   = 2 * time.Millisecond // to Redis and to PostgreSQL
	nodes       = 3
	connections = 16 // to PostgreSQL
)

// guard runs work under the locks of one instance.
type guard func(ctx context.Context, accounts []string, work func(context.Context) error) error

// work is what a call does under its locks: fenced for redlock, and unfenced for redsync.
type work func(*testing.T) (fenced, unfenced func(context.Context) error)

// shape is a load whose callers never pause.
type shape struct {
	instances, callers int // the callers of each instance
	accounts           func() []string
	work               work
	lasts              time.Duration

	mostTrips  float64 // for each of our calls
	leastRatio float64 // of our rate to redsync's
}

func hotAccount() []string { return []string{"shop"} }

func toHotAccount() []string { return []string{fmt.Sprint(rand.IntN(10_000)), "shop"} }

func betweenAny() []string {
	return []string{fmt.Sprint("a", rand.IntN(10_000)), fmt.Sprint("b", rand.IntN(10_000))}
}

// A payment keeps its account for three round trips: a read, a write and COMMIT. redsync pauses
// at random, so the ratios have more room than our own counts.
var shapes = map[string]shape{
	"a withdrawal from a hot account": {
		instances: 4, callers: 32, accounts: hotAccount, work: byTx, lasts: 4 * time.Second, mostTrips: 3.26, leastRatio: 1.72},
	"a transfer to a hot account": {
		instances: 4, callers: 32, accounts: toHotAccount, work: byTx, lasts: 4 * time.Second, mostTrips: 3.26, leastRatio: 1.72},
	"a transfer to a hot account by TxPgx": {
		instances: 4, callers: 32, accounts: toHotAccount, work: byTxPgx, lasts: 4 * time.Second, mostTrips: 3.2, leastRatio: 1.75},
	"1 ms of work": {
		instances: 4, callers: 32, accounts: hotAccount, work: oneMillisecond, lasts: 2 * time.Second, mostTrips: 1.1, leastRatio: 2},
	"transfers between many accounts by TxPgx": { // the connections set the rate
		instances: 4, callers: 32, accounts: betweenAny, work: byTxPgx, lasts: time.Second / 2, mostTrips: 4.05 / connections, leastRatio: 0.99},
	"a withdrawal with one caller in each instance": { // nobody can follow
		instances: 4, callers: 1, accounts: hotAccount, work: byTx, lasts: 4 * time.Second, mostTrips: 7.05, leastRatio: 0.7},
}

func TestOwnersFollowEachOtherWithinFewRoundTrips(t *testing.T) {
	for name, s := range shapes {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				t.Cleanup(func() { time.Sleep(time.Second) }) // for the relays to drain
				fenced, unfenced := s.work(t)
				ours, theirs := s.trips(t, redlockGuards(t, s.instances), fenced), s.trips(t, redsyncGuards(s.instances), unfenced)
				t.Logf("%.2f round trips for each call, and %.2f with redsync: %.2f times its rate", ours, theirs, theirs/ours)
				assert.LessOrEqual(t, ours, s.mostTrips, "too many round trips")
				assert.GreaterOrEqual(t, theirs/ours, s.leastRatio)
			})
		})
	}
}

// warmUp is long enough for the connections and subscriptions to be made.
const warmUp = 200 * time.Millisecond

// trips returns the mean time between the ends of two calls' work, in round trips.
func (s shape) trips(t *testing.T, instances []guard, work func(context.Context) error) float64 {
	var done atomic.Int64
	var isOver atomic.Bool
	var callers sync.WaitGroup
	for i := range s.instances * s.callers {
		callers.Go(func() {
			time.Sleep(rand.N(roundTrip))
			for !isOver.Load() && !t.Failed() {
				assert.NoError(t, instances[i%s.instances](t.Context(), s.accounts(), func(ctx context.Context) error {
					defer done.Add(1)
					return work(ctx)
				}))
			}
		})
	}
	// Every caller's first call arrives at once, and not in the order of a steady state.
	for begun := time.Now(); (done.Load() < int64(s.instances*s.callers) || time.Since(begun) < warmUp) && !t.Failed(); {
		time.Sleep(roundTrip)
	}
	done.Store(0)
	time.Sleep(s.lasts)
	trips := float64(s.lasts/roundTrip) / float64(done.Load())
	isOver.Store(true)
	callers.Wait()
	return trips
}

func redlockGuards(t *testing.T, instances int) (guards []guard) {
	servers := fakepool.NewPeers(t, nodes)
	for range instances {
		options := fakepool.ClientOptions(servers)
		for _, o := range options {
			o.Dialer = relay.Distant(o.Dialer, relay.Fixed(roundTrip/2))
		}
		pool := fakepool.StartPool(t, redlock.New, options, new(fakepool.Clock))
		require.NoError(t, pool.Ready(t.Context()))
		guards = append(guards, func(ctx context.Context, accounts []string, work func(context.Context) error) error {
			return pool.MultiDo(ctx, accounts, work)
		})
	}
	return guards
}

func oneMillisecond(*testing.T) (fenced, unfenced func(context.Context) error) {
	sleep := func(context.Context) error { time.Sleep(time.Millisecond); return nil }
	return sleep, sleep
}

func newStore(t *testing.T, config *pgxpool.Config) (*fencesql.Store, *sql.DB) {
	db := stdlib.OpenDB(*config.ConnConfig, stdlib.OptionShouldPing(func(context.Context, stdlib.ShouldPingParams) bool { return false }))
	t.Cleanup(func() { _ = db.Close() })
	db.SetMaxOpenConns(connections)
	db.SetMaxIdleConns(connections)
	store, err := fencesql.New(db, fencesql.Postgres)
	require.NoError(t, err)
	return store, db
}

func byTx(t *testing.T) (fenced, unfenced func(context.Context) error) {
	store, db := newStore(t, newPostgres(t))
	pay := func(ctx context.Context, tx *sql.Tx) error {
		_, read := tx.ExecContext(ctx, "SELECT balance")
		_, write := tx.ExecContext(ctx, "INSERT entry")
		return errors.Join(read, write)
	}
	return func(ctx context.Context) error { return store.Tx(ctx, pay) }, func(ctx context.Context) error {
		tx, err := db.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		return errors.Join(pay(ctx, tx), tx.Commit())
	}
}

func byTxPgx(t *testing.T) (fenced, unfenced func(context.Context) error) {
	config := newPostgres(t)
	store, _ := newStore(t, config)
	db, err := pgxpool.NewWithConfig(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(db.Close)
	pay := func(ctx context.Context, tx pgx.Tx) error {
		_, read := tx.Exec(ctx, "SELECT balance")
		_, write := tx.Exec(ctx, "INSERT entry")
		return errors.Join(read, write)
	}
	return func(ctx context.Context) error { return fencesql.TxPgx(ctx, store, db, pay) }, func(ctx context.Context) error {
		return pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error { return pay(ctx, tx) })
	}
}
