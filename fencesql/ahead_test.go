package fencesql

import (
	"context"
	"database/sql"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/txscope"
	"github.com/stretchr/testify/require"
)

type fakeGate struct {
	fence       chan uint64
	done        chan struct{}
	isDismissed bool
}

func (g *fakeGate) AwaitFence() uint64    { return <-g.fence }
func (g *fakeGate) Done() <-chan struct{} { return g.done }
func (g *fakeGate) IsDismissed() bool     { return g.isDismissed }

func (g *fakeGate) open() { close(g.done) }

func (g *fakeGate) dismiss() {
	g.isDismissed = true
	close(g.done)
}

// relay is a holder, whose own transaction is left out, and its follower.
type relay struct {
	*fake
	store    *Store
	gate     *fakeGate
	turn     context.Context // of the holder
	held     *claim
	hangUp   func() // ends the follower's ctx
	follower *claim
}

// inRelay runs a test in virtual time, and checks that nothing stays behind.
func inRelay(t *testing.T, name string, test func(t *testing.T, r *relay)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			r := &relay{gate: &fakeGate{fence: make(chan uint64, 1), done: make(chan struct{})}, held: &claim{readsCommitted: true}}
			r.fake, r.store = newFake(t, Postgres)
			r.level = "read committed"
			r.gate.fence <- 7
			next := &txscope.Follower{Resources: []string{"a"}, Token: "next", TTL: 10 * time.Second, Gate: r.gate}
			next.Ctx, r.hangUp = context.WithCancel(t.Context())
			r.turn = &txscope.Turn{Context: t.Context(), Next: next}
			r.follower = &claim{resources: next.Resources, rows: []row{{digestOf("a"), 7, digestOf("next")}}}
			test(t, r)
			synctest.Wait()
			require.Zero(t, r.store.db.Stats().InUse, "a connection stays behind")
			require.Empty(t, claims.ahead)
			require.Empty(t, claims.pending)
		})
	})
}

// work starts the holder's function. The result ends it.
func (r *relay) work() (finish func()) {
	sendClaim := r.store.beginAhead(r.turn, sqlSource{r.store}, r.held)
	synctest.Wait()
	return func() {
		sendClaim()
		synctest.Wait()
	}
}

func (r *relay) adopt(ctx context.Context) *transaction {
	claims.Lock()
	a := claims.ahead["a"]
	a.removeLocked()
	claims.Unlock()
	return a.adopt(ctx, r.follower)
}

func (r *relay) statements() string {
	synctest.Wait()
	return strings.Join(r.sent, " ")
}

// delayClaim makes the claim take d, and returns where it notes a cancellation.
func (r *relay) delayClaim(d time.Duration) (cancelled *bool) {
	cancelled = new(bool)
	r.fail = func(ctx context.Context, statement string) error {
		if strings.HasPrefix(statement, "WITH") {
			select {
			case <-time.After(d):
			case <-ctx.Done():
				*cancelled = true
			}
		}
		return ctx.Err()
	}
	return cancelled
}

func TestTheFollowersClaimLeavesWhenTheHolderHasFinished(t *testing.T) {
	inRelay(t, "in order", func(t *testing.T, r *relay) {
		finish := r.work()
		require.Equal(t, "BEGIN", r.statements(), "the claim could deadlock with the holder")
		finish()
		require.Equal(t, "BEGIN WITH", r.statements())
		r.gate.open()
		time.Sleep(adoptionTime - 1)
		tx := r.adopt(t.Context())
		time.Sleep(time.Second)
		require.NoError(t, tx.commit())
		require.Equal(t, "BEGIN WITH SAVEPOINT COMMIT", r.statements())
	})
	inRelay(t, "or when the follower comes first", func(t *testing.T, r *relay) {
		r.work()
		require.NoError(t, r.adopt(t.Context()).commit())
	})
}

func TestNothingIsBegunAheadInVain(t *testing.T) {
	outer := locked(t.Context(), t, "outer")
	for name, change := range map[string]func(*relay){
		"a derived ctx":          func(r *relay) { r.turn = context.WithoutCancel(r.turn) },
		"no follower":            func(r *relay) { r.turn.(*txscope.Turn).Next = nil },
		"a follower with a lock": func(r *relay) { r.turn.(*txscope.Turn).Next.Ctx = context.WithoutCancel(outer) },
		"a dismissed follower":   func(r *relay) { r.gate.dismiss() },
		"another level":          func(r *relay) { r.held.readsCommitted = false },
		"the last connection":    func(r *relay) { r.store.db.SetMaxOpenConns(1) },
		"no idle connections": func(r *relay) {
			r.store.db.SetMaxIdleConns(0)
			_ = r.store.db.Ping()
		},
	} {
		inRelay(t, name, func(t *testing.T, r *relay) {
			change(r)
			r.work()()
			require.Empty(t, r.statements(), "begun ahead")
		})
	}
	inRelay(t, "a claim under way", func(t *testing.T, r *relay) {
		_, done := r.store.announce(t.Context(), nil, &claim{resources: []string{"b", "a"}})
		defer done()
		r.work()()
		require.Empty(t, r.statements(), "begun ahead")
	})
}

func TestAnUnwantedTransactionIsRolledBack(t *testing.T) {
	for name, end := range map[string]func(*relay){
		"dismissed": func(r *relay) { r.gate.dismiss() },
		"cancelled": func(r *relay) { r.hangUp() },
		"no Tx": func(r *relay) {
			r.gate.open()
			time.Sleep(adoptionTime)
		},
		"another claim": func(r *relay) {
			_, done := r.store.announce(context.Background(), nil, &claim{resources: []string{"a"}})
			done()
		},
	} {
		inRelay(t, name+" before the claim", func(t *testing.T, r *relay) {
			finish := r.work()
			end(r)
			require.Equal(t, "BEGIN ROLLBACK", r.statements(), "it stays open")
			finish()
		})
		inRelay(t, name+" after the claim", func(t *testing.T, r *relay) {
			r.work()()
			end(r)
			require.Equal(t, "BEGIN WITH ROLLBACK", r.statements(), "it stays open")
		})
	}
	inRelay(t, "during a slow acquire", func(t *testing.T, r *relay) {
		<-r.gate.fence
		defer close(r.gate.fence)
		r.work()()
		r.gate.dismiss()
		require.Equal(t, "BEGIN ROLLBACK", r.statements(), "it stays open")
	})
}

func TestOnlyASlowClaimIsCancelled(t *testing.T) {
	for name, takes := range map[string]time.Duration{"quick": cancelDelay - 1, "slow": time.Hour} {
		inRelay(t, name, func(t *testing.T, r *relay) {
			r.turn.(*txscope.Turn).Next.Resources = []string{"a", "b"}
			cancelled := r.delayClaim(takes)
			r.work()()
			r.gate.dismiss()
			time.Sleep(cancelDelay)
			require.Equal(t, "BEGIN WITH ROLLBACK", r.statements(), "it keeps its rows")
			require.Equal(t, takes > cancelDelay, *cancelled)

			r.gate.done, r.gate.isDismissed = make(chan struct{}), false
			r.gate.fence <- 7
			r.work()
			require.Equal(t, *cancelled, r.store.db.Stats().InUse == 0, "each slow commit costs a connection")
			r.gate.dismiss()
		})
	}
}

func TestAClaimOfOneRowIsCancelledOnlyMuchLater(t *testing.T) {
	const limit = cancelDelay + longCancelDelay
	for name, takes := range map[string]time.Duration{"slow": limit - 1, "hung": time.Hour} {
		inRelay(t, name, func(t *testing.T, r *relay) {
			cancelled := r.delayClaim(takes)
			r.work()()
			r.gate.dismiss()
			time.Sleep(limit)
			require.Equal(t, "BEGIN WITH ROLLBACK", r.statements())
			require.Equal(t, takes > limit, *cancelled, "a slow commit costs a connection")
		})
	}
}

func TestAFaultyTransactionIsNotAdopted(t *testing.T) {
	for name, fault := range map[string]func(*relay){
		"a failed login":   func(r *relay) { r.refusal = io.EOF },
		"a failed BEGIN":   func(r *relay) { r.failAt("BEGIN", io.EOF) },
		"a failed claim":   func(r *relay) { r.failAt("WITH", postgresError(postgresDeadlock)) },
		"another level":    func(r *relay) { r.level = "repeatable read" },
		"another token":    func(r *relay) { r.follower.rows[0].fence++ },
		"a failed acquire": func(r *relay) { <-r.gate.fence; close(r.gate.fence) },
		"the last connection": func(r *relay) {
			r.fail = func(context.Context, string) error {
				r.store.db.SetMaxOpenConns(1)
				return nil
			}
		},
	} {
		inRelay(t, name, func(t *testing.T, r *relay) {
			fault(r)
			r.work()()
			require.Nil(t, r.adopt(t.Context()), "adopted")
		})
	}
	inRelay(t, "idle for too long", func(t *testing.T, r *relay) {
		r.work()()
		time.Sleep(101 * time.Millisecond)
		require.Nil(t, r.adopt(t.Context()), "adopted")
	})
}

// panickingSource is a pool whose hook panics.
type panickingSource struct{ sqlSource }

func (panickingSource) newLink(context.Context, time.Duration) (link, error) { panic("no tenant") }

func TestAPanicOfAHookDoesNotEndTheProcess(t *testing.T) {
	inRelay(t, "at the login", func(t *testing.T, r *relay) {
		r.store.beginAhead(r.turn, panickingSource{sqlSource{r.store}}, r.held)
		require.Nil(t, r.adopt(t.Context()))
	})
}

func TestAFollowerWaitsForItsClaimOnlyUntilItsCtxEnds(t *testing.T) {
	inRelay(t, "a slow claim", func(t *testing.T, r *relay) {
		r.delayClaim(time.Hour)
		r.work()()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		require.Nil(t, r.adopt(ctx))
		require.Equal(t, time.Second, time.Since(began))
		time.Sleep(cancelDelay + longCancelDelay)
	})
}

func TestOnlyTheFollowersOwnTxGetsItsTransaction(t *testing.T) {
	_, s := newFake(t, Postgres)
	_, otherDB := newFake(t, Postgres)
	otherStore, err := New(s.db, Postgres, WithIsolation(sql.LevelSerializable))
	require.NoError(t, err)
	pool := newPool(t)
	l, err := pool.Lock(t.Context(), "a")
	require.NoError(t, err)
	reentrant, err := pool.Lock(l.Context(), "a", redlock.WithNested())
	require.NoError(t, err)
	turn := &txscope.Turn{Context: l.Context()}
	gets := func(ctx context.Context, store *Store, from source) bool {
		a := &ahead{store: s, from: sqlSource{s}, cancel: func() {},
			next:    &txscope.Follower{Resources: []string{"a"}, Token: l.Token()},
			removed: make(chan struct{}), discarded: make(chan struct{}), prepared: make(chan struct{})}
		close(a.prepared)
		require.True(t, a.register())
		c, err := store.newClaim(ctx)
		require.NoError(t, err)
		own, done := store.announce(ctx, from, c)
		done()
		return own == a
	}
	require.True(t, gets(turn, s, sqlSource{s}))
	require.False(t, gets(context.WithoutCancel(turn), s, sqlSource{s}), "a derived ctx")
	require.False(t, gets(&txscope.Turn{Context: reentrant.Context()}, s, sqlSource{s}), "a reentrant lock")
	require.False(t, gets(&txscope.Turn{Context: locked(t.Context(), t, "a")}, s, sqlSource{s}), "another owner")
	require.False(t, gets(turn, otherStore, sqlSource{otherStore}), "another store")
	require.False(t, gets(turn, s, sqlSource{otherDB}), "another db")
	require.False(t, gets(turn, s, nil), "a Claim")
}

func TestAFollowerHardlyWaitsForAConnection(t *testing.T) {
	inRelay(t, "that hangs", func(t *testing.T, r *relay) {
		r.fail = func(ctx context.Context, _ string) error {
			<-ctx.Done()
			return ctx.Err()
		}
		r.work()()
		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		require.Nil(t, r.adopt(ctx))
		require.Equal(t, adoptionTime, time.Since(began), "the follower waits for a connection")

		for _, pause := range []time.Duration{0, cancelDelay + longCancelDelay - 1} {
			time.Sleep(pause)
			synctest.Wait()
			r.work()
			require.Equal(t, "BEGIN", r.statements(), "hung logins pile up")
		}
		require.Equal(t, 1, r.store.db.Stats().InUse, "a slow login is cancelled")
		time.Sleep(1 + stallPause)
		synctest.Wait()
		r.fail = nil
		r.gate.fence <- 7
		r.work()
		require.NoError(t, r.adopt(t.Context()).commit())
	})
}
