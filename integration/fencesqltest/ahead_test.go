package fencesqltest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/fencesql"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/redlock/redlock/internal/txscope"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// This file tests the transaction that Tx and TxPgx begin for a lock's follower. Most tests make
// the follower by hand, because a real one waits at its gate only for a moment.

var aheadBackends = []backend{onPgx, onPq, onWrapped, onPooled, onPooledPq, onNative, onPooledNative}

// handGate is a follower's gate that opens only when the test says so.
type handGate struct {
	fence    uint64
	wasAsked atomic.Bool // a transaction was begun ahead
	ctx      context.Context
	dismiss  func()
}

func (g *handGate) Done() <-chan struct{} { return g.ctx.Done() }
func (g *handGate) IsDismissed() bool     { return true }

func (g *handGate) AwaitFence() uint64 {
	g.wasAsked.Store(true)
	return g.fence
}

// pair is a holder and its follower.
type pair struct {
	*site
	store            store // on a pool of its own; the site's only watches
	holder, follower *txscope.Turn
	gate             *handGate
	begunBy          time.Time // by the database's clock; set by awaitAhead
}

// account returns a name that no parallel test has: claims of one process see each other by name.
func (s *site) account() string { return s.t.Name() }

// newPair returns a holder of the account, and a follower that also has further resources. The long
// idle limit lets the follower adopt its transaction however late a busy machine runs it.
func (s *site) newPair(db database, further ...string) *pair {
	p := &pair{site: s, store: s.newStore(db, fencesql.WithIdleLimit(time.Hour))}
	p.holder = &txscope.Turn{Context: s.own(s.account())}
	p.follower = &txscope.Turn{Context: s.own(append(further, s.account())...)}
	l := redlock.FromContext(p.follower)
	p.gate = &handGate{fence: l.Fence()}
	p.gate.ctx, p.gate.dismiss = context.WithCancel(s.t.Context())
	p.holder.Next = &txscope.Follower{Ctx: context.Background(), Resources: l.Resources(), Token: l.Token(), TTL: l.TTL(), Gate: p.gate}
	return p
}

const openTransactions = "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND backend_type = 'client backend' " +
	"AND xact_start IS NOT NULL AND pid <> pg_backend_pid()"

func (s *site) awaitNumber(want int64, query, complaint string) {
	s.t.Helper()
	require.Eventually(s.t, func() bool { return s.number(query) == want }, patience, 5*time.Millisecond, complaint)
}

// awaitAhead returns, inside the holder's function, once the follower's transaction has begun.
func (p *pair) awaitAhead() {
	p.awaitNumber(1, openTransactions+" AND state = 'idle in transaction' AND query ILIKE 'begin%'", "nothing was begun ahead")
	require.NoError(p.t, p.db.QueryRow("SELECT clock_timestamp()").Scan(&p.begunBy))
}

// hold adds 1 as the holder, and returns once the follower's transaction has made its claim.
func (p *pair) hold() {
	require.NoError(p.t, p.store.Tx(p.holder, then(add(1), p.awaitAhead)))
	p.awaitNumber(1, openTransactions+" AND state = 'idle in transaction' AND backend_xid IS NOT NULL", "nothing was claimed ahead")
}

// follow adds 10, and returns whether its transaction is the one that awaitAhead has seen.
func (p *pair) follow(ctx context.Context, store store) (adopted bool) {
	var began time.Time
	require.NoError(p.t, store.Tx(ctx, func(ctx context.Context, tx txn) error {
		return errors.Join(tx.queryRow(ctx, "SELECT now()").Scan(&began), add(10)(ctx, tx))
	}))
	return began.Before(p.begunBy)
}

// requireBooks also checks that no transaction or connection stays behind.
func (p *pair) requireBooks(balance int64) {
	p.t.Helper()
	require.Equal(p.t, balance, p.balance())
	require.Eventually(p.t, func() bool {
		inUse, _ := p.store.db.usage()
		return inUse == 0 && p.number(openTransactions) == 0
	}, patience, 5*time.Millisecond, "a transaction stays behind")
}

func TestAFollowerAdoptsItsTransaction(t *testing.T) {
	onEach(t, aheadBackends, func(t *testing.T, s *site) {
		p := s.newPair(s.openAtMost(3, s.dsn), s.account()+" b", s.account()+" c")
		p.hold()
		require.True(t, p.follow(p.follower, p.store), "not adopted")
		require.ErrorIs(t, p.store.Tx(p.holder, forbidden(t)), fencesql.ErrStale)
		p.requireBooks(111)
	})
}

// Callers of two pools book by reading and writing, with functions of each kind. A slow Redis keeps
// the followers at their gates for longer.
func TestRealFollowersAdoptAndLoseNoUpdate(t *testing.T) {
	on(t, aheadBackends, func(t *testing.T, s *site) {
		p := &pair{site: s, store: s.newStore(s.open(s.dsn), fencesql.WithIdleLimit(time.Hour))}
		otherStore := s.newStore(p.store.db)
		var booked, adopted, lastWrite atomic.Int64
		book := func(ctx context.Context, store store) error {
			booked.Add(1)
			return store.Tx(ctx, func(ctx context.Context, tx txn) error {
				var began, now time.Time
				err := errors.Join(add(1)(ctx, tx), tx.queryRow(ctx, "SELECT now(), clock_timestamp() FROM pg_sleep(0.02)").Scan(&began, &now))
				if began.UnixMicro() < lastWrite.Swap(now.UnixMicro()) {
					adopted.Add(1)
				}
				return err
			})
		}
		once := func(ctx context.Context) error { return book(ctx, p.store) }
		functions := []func(context.Context) error{
			once, once, once, once, once,
			func(context.Context) error { return nil },
			func(ctx context.Context) error { return errors.Join(once(ctx), once(ctx)) },
			func(ctx context.Context) error { return book(ctx, otherStore) },
		}
		s.node.Delay(5 * time.Millisecond)
		var results []func() error
		for _, pool := range []*redlock.Pool{s.pool, s.newPool()} {
			for i, fn := range functions {
				resources := []string{s.account(), s.others()[i%3]}[:1+i%2]
				results = append(results, background(func() error {
					ctx := s.patient(t.Context())
					return errors.Join(pool.MultiDo(ctx, resources, fn), pool.MultiDo(ctx, resources, fn))
				}))
			}
		}
		for _, result := range results {
			assert.NoError(t, result())
		}
		p.requireBooks(100 + booked.Load())
		t.Logf("%d of %d transactions were adopted", adopted.Load(), booked.Load())
		require.Positive(timing.Sensitive(t), adopted.Load())
	})
}

func TestAFollowerAdoptsItsTransactionAfterARollback(t *testing.T) {
	on(t, aheadBackends, func(t *testing.T, s *site) {
		p := s.newPair(s.open(s.dsn))
		require.Equal(t, errRefused, p.store.Tx(p.holder, func(ctx context.Context, tx txn) error {
			require.NoError(t, then(add(1), p.awaitAhead)(ctx, tx))
			return errRefused
		}))
		require.True(t, p.follow(p.follower, p.store), "not adopted")
		p.requireBooks(110)
	})
}

func TestTheFollowersClaimWaitsForTheCommit(t *testing.T) {
	on(t, []backend{onPgx, onPooledPq, onNative, onPooledNative}, func(t *testing.T, s *site) {
		g := s.newGate()
		p := s.newPair(g.db)
		commit, held := g.hold(func() error { return p.store.Tx(p.holder, then(add(1), p.awaitAhead)) })
		s.awaitWaiters(1)
		followed := background(func() error { return p.store.Tx(p.follower, add(10)) })
		commit.deliver()
		require.NoError(t, errors.Join(held(), followed()))
		p.requireBooks(111)
	})
}

func TestOnlyTheCommitAndTheClaimAreSentBetweenTwoFunctions(t *testing.T) {
	onEach(t, []backend{onPgx, onPq, onPooled, onPooledPq, onNative, onPooledNative}, func(t *testing.T, s *site) {
		w := s.newWire()
		db := s.open(w.dsn)
		var before, after int
		for range 2 { // the first prepares the claim on both connections
			p := s.newPair(db)
			require.NoError(t, p.store.Tx(p.holder, then(nothing, func() {
				p.awaitAhead()
				before = w.roundTrips()
			})))
			require.NoError(t, p.store.Tx(p.follower, then(nothing, func() { after = w.roundTrips() })))
		}
		require.Equal(t, 2, after-before, "round trips")
	})
}

func TestAStaleFollowerIsRefused(t *testing.T) {
	on(t, aheadBackends, func(t *testing.T, s *site) {
		other := s.account() + " b"
		p := s.newPair(s.open(s.dsn), other)
		require.NoError(t, s.store.Tx(s.own(other), nothing))
		require.NoError(t, p.store.Tx(p.holder, then(add(1), p.awaitAhead)))
		require.ErrorIs(t, p.store.Tx(p.follower, forbidden(t)), fencesql.ErrStale)
		p.requireBooks(101)
	})
}

func TestAFollowerThatHasLostItsLockIsRefused(t *testing.T) {
	on(t, aheadBackends, func(t *testing.T, s *site) {
		p := s.newPair(s.open(s.dsn))
		p.hold()
		s.lose(p.follower)
		require.ErrorIs(t, p.store.Tx(p.follower, forbidden(t)), redlock.ErrLost)
		p.requireBooks(101)
	})
}

func TestACancelledFollowerRunsNothing(t *testing.T) {
	on(t, aheadBackends, func(t *testing.T, s *site) {
		p := s.newPair(s.open(s.dsn))
		p.hold()
		ctx, cancel := context.WithCancel(p.follower)
		cancel()
		require.ErrorIs(t, p.store.Tx(&txscope.Turn{Context: ctx}, forbidden(t)), context.Canceled)
		p.requireBooks(101)
	})
}

// The gate stays shut and the follower stays away, as in a frozen process.
func TestTheIdleLimitEndsTheTransactionOfAFrozenFollower(t *testing.T) {
	on(t, aheadBackends, func(t *testing.T, s *site) {
		p := s.newPair(s.open(s.dsn))
		p.store = s.newStore(p.store.db, fencesql.WithIdleLimit(time.Second))
		require.NoError(timing.Sensitive(t), p.store.Tx(p.holder, then(add(1), p.awaitAhead)))
		s.awaitNumber(0, openTransactions, "the frozen follower blocks")
		require.False(t, p.follow(p.follower, p.store))
		p.requireBooks(111)
	})
}

func TestAnAdopterHasAllOfItsIdleLimit(t *testing.T) {
	on(t, aheadBackends, func(t *testing.T, s *site) {
		p := s.newPair(s.open(s.dsn))
		p.hold()
		var limit string
		require.NoError(t, p.store.Tx(p.follower, func(ctx context.Context, tx txn) error {
			return tx.queryRow(ctx, "SHOW idle_in_transaction_session_timeout").Scan(&limit)
		}))
		require.Equal(t, "3636s", limit)
	})
}

func TestAFollowerWithoutATransactionCostsNoConnection(t *testing.T) {
	onEach(t, aheadBackends, func(t *testing.T, s *site) {
		p := s.newPair(s.open(s.dsn))
		p.hold()
		p.gate.dismiss()
		p.requireBooks(101)
		_, idle := p.store.db.usage()
		require.Equal(timing.Sensitive(t), 2, idle, "a connection was closed")
		require.NoError(t, p.store.Tx(p.holder, add(1)), "the follower's claim was committed")
	})
}

// The gate stays shut, so only the second claim can end the follower's transaction.
func TestASecondClaimDoesNotWaitForTheFollower(t *testing.T) {
	on(t, aheadBackends, func(t *testing.T, s *site) {
		p := s.newPair(s.open(s.dsn))
		p.hold()
		require.NoError(t, unfenced(p.holder, s.db, claimed(s.store, add(1))), "Claim has waited")
		p.requireBooks(102)
		p.hold()
		require.NoError(t, s.store.Tx(p.holder.Context, add(1)), "Tx has waited")
		p.requireBooks(104)
		p.hold()
		p.hold()
		require.True(t, p.follow(p.follower, p.store), "not adopted after the holder's last Tx")
		p.requireBooks(116)
	})
}

func TestAnotherStoreOrCtxGetsItsOwnTransaction(t *testing.T) {
	on(t, aheadBackends, func(t *testing.T, s *site) {
		db := s.open(s.dsn)
		p := s.newPair(db)
		p.hold()
		require.False(t, p.follow(p.follower, s.newStore(db, fencesql.WithIdleLimit(time.Hour))), "another store")
		p.requireBooks(111)

		p = s.newPair(db)
		p.hold()
		require.False(t, p.follow(s.patient(p.follower), p.store), "a derived ctx")
		p.requireBooks(122)

		if s.api == viaPgxpool {
			p = s.newPair(db)
			p.hold()
			require.False(t, p.follow(p.follower, store{p.store.Store, s.db}), "another db")
			p.requireBooks(133)
		}
	})
}

// others returns so many resources that some are almost certainly claimed before the account.
func (s *site) others() (names []string) {
	for i := range 20 {
		names = append(names, fmt.Sprint(s.account(), i))
	}
	return names
}

func TestTheHolderCanClaimTheFollowersOtherResources(t *testing.T) {
	on(t, aheadBackends, func(t *testing.T, s *site) {
		p := s.newPair(s.open(s.dsn), s.others()...)
		require.NoError(t, s.store.Tx(s.own(s.others()...), nothing))
		require.NoError(t, p.store.Tx(p.holder, func(ctx context.Context, tx txn) error {
			p.awaitAhead()
			require.EqualValues(t, 20, s.number("SELECT count(*) FROM (SELECT FROM redlock_fence FOR UPDATE NOWAIT) free"))
			for _, name := range s.others() {
				require.NoError(t, s.node.Client().Del(ctx, "lock:"+name).Err())
			}
			return s.pool.MultiDo(ctx, s.others(), func(ctx context.Context) error { return claimed(p.store, add(1))(ctx, tx) })
		}))
		p.requireBooks(101)
	})
}

func TestADismissedClaimFreesItsRowsWhileTheCommitHangs(t *testing.T) {
	onEach(t, []backend{onPgx, onPq, onPooled, onPooledPq, onNative, onPooledNative}, func(t *testing.T, s *site) {
		g := s.newGate()
		p := s.newPair(g.db, s.others()...)
		commit, held := g.hold(func() error { return p.store.Tx(p.holder, then(add(1), p.awaitAhead)) })
		s.awaitWaiters(1)
		p.gate.dismiss()
		s.awaitNumber(0, "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'", "the claim still waits")
		require.NoError(t, s.store.Tx(s.own(s.others()...), nothing))
		commit.deliver()
		require.NoError(t, held())
		p.requireBooks(101)
	})
}

// requireOrdinary checks that both transactions succeed, and that none is begun ahead.
func (p *pair) requireOrdinary() {
	before := p.balance()
	require.NoError(p.t, errors.Join(p.store.Tx(p.holder, add(1)), p.store.Tx(p.follower, add(10))))
	require.False(p.t, p.gate.wasAsked.Load(), "begun ahead")
	require.Equal(p.t, before+11, p.balance())
}

func TestASmallPoolBeginsNothingAhead(t *testing.T) {
	on(t, aheadBackends, func(t *testing.T, s *site) {
		for _, conns := range []int{1, 2} {
			s.newPair(s.openAtMost(conns, s.dsn)).requireOrdinary()
		}
	})
}

func TestAnUnfitDBBeginsNothingAhead(t *testing.T) {
	onEach(t, []backend{onBun, onNativeConn, onNative, onMariaDB}, func(t *testing.T, s *site) {
		db := s.open(s.dsn)
		if s.api == viaPgxpool { // Tx cannot see the limit of the pool below
			db = database{DB: s.openAtMost(2, s.dsn).DB}
			require.NoError(t, db.Ping())
		}
		s.newPair(db).requireOrdinary()
	})
}

func TestNothingIsBegunAheadAboveReadCommitted(t *testing.T) {
	backends := slices.Concat([]backend{onPgx.at(sql.LevelSerializable), onNative.at(sql.LevelRepeatableRead)}, aheadBackends)
	on(t, backends, func(t *testing.T, s *site) {
		if s.isolation == sql.LevelDefault {
			s.exec("ALTER DATABASE %s SET default_transaction_isolation = 'repeatable read'", s.server.Name)
			kept, err := s.db.Begin() // PgBouncer must not lend its one connection from before
			require.NoError(t, err)
			defer kept.Rollback()
		}
		s.newPair(s.open(s.dsn)).requireOrdinary()
	})
}

// settingKey is for a statement that a pool's hook runs on each connection that it lends.
type settingKey struct{}

func (s *site) openWithHook() database {
	hook := func(ctx context.Context, conn *pgx.Conn) error {
		setting, _ := ctx.Value(settingKey{}).(string)
		_, err := conn.Exec(ctx, "RESET ALL;"+setting)
		return err
	}
	db, err := openNative(s.api, s.dsn, func(c *pgxpool.Config) {
		c.PrepareConn = func(ctx context.Context, conn *pgx.Conn) (bool, error) { return true, hook(ctx, conn) }
	})
	require.NoError(s.t, err)
	if s.api == viaSQL {
		config := db.native.Config().ConnConfig
		require.NoError(s.t, db.Close())
		db = database{DB: stdlib.OpenDB(*config, stdlib.OptionAfterConnect(hook), stdlib.OptionResetSession(hook))}
	}
	s.t.Cleanup(func() { _ = db.Close() })
	return db
}

// set gives the holder's and the follower's call a setting each.
func (p *pair) set(ofHolder, ofFollower string) {
	p.holder.Context = context.WithValue(p.holder.Context, settingKey{}, ofHolder)
	p.holder.Next.Ctx = context.WithValue(p.holder.Next.Ctx, settingKey{}, ofFollower)
	p.follower.Context = context.WithValue(p.follower.Context, settingKey{}, ofFollower)
}

func TestHooksSeeTheFollowersCtx(t *testing.T) {
	on(t, []backend{onPgx, onNative}, func(t *testing.T, s *site) {
		db := s.openWithHook()
		for _, want := range []string{"follower", "derived"} {
			p := s.newPair(db)
			p.set("SET app.tenant = 'holder'", "SET app.tenant = 'follower'")
			p.hold()
			var ctx context.Context = p.follower
			if want == "derived" {
				ctx = context.WithValue(ctx, settingKey{}, "SET app.tenant = 'derived'")
			}
			var tenant string
			require.NoError(t, p.store.Tx(ctx, func(ctx context.Context, tx txn) error {
				return tx.queryRow(ctx, "SHOW app.tenant").Scan(&tenant)
			}))
			require.Equal(t, want, tenant)
			s.awaitNumber(0, openTransactions, "a transaction stays behind")
		}
	})
}

// The claim succeeds at any level, because the holder rolls back.
func TestAFollowerAboveReadCommittedAdoptsNothing(t *testing.T) {
	on(t, []backend{onPgx, onNative}, func(t *testing.T, s *site) {
		p := s.newPair(s.openWithHook())
		p.set("", "SET default_transaction_isolation = 'repeatable read'")
		require.Equal(t, errRefused, p.store.Tx(p.holder, func(context.Context, txn) error {
			p.awaitAhead()
			return errRefused
		}))
		require.False(t, p.follow(p.follower, p.store), "adopted")
		p.requireBooks(110)
	})
}

func TestAFollowerWhoseConnectionHasDiedSeesNoError(t *testing.T) {
	on(t, aheadBackends, func(t *testing.T, s *site) {
		p := s.newPair(s.open(s.dsn))
		require.NoError(t, p.store.Tx(p.holder, then(add(1), func() {
			p.awaitAhead()
			s.exec("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = current_database() AND query ILIKE 'begin%%'")
			s.awaitNumber(1, openTransactions, "the connection stays")
		})))
		require.False(t, p.follow(p.follower, p.store))
		p.requireBooks(111)
	})
}
