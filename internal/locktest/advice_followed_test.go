package locktest

import (
	"context"
	"errors"
	"regexp"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/scenario"
	"github.com/stretchr/testify/require"
)

// Each test here provokes an error or a warning, and then does literally what its text says.

// advisedCtx returns the ctx that the last expression in the text of err makes of ctx.
func advisedCtx(t *testing.T, ctx context.Context, err error) context.Context {
	t.Helper()
	require.Error(t, err)
	named := regexp.MustCompile(`Outside\((ctx|context\.WithoutCancel\(ctx\))\)`).FindAllStringSubmatch(err.Error(), -1)
	switch {
	case named == nil:
		return ctx
	case named[len(named)-1][1] == "ctx":
		return Outside(ctx)
	}
	return Outside(context.WithoutCancel(ctx))
}

// advisedDuration returns the duration that follows these words in the text of err.
func advisedDuration(t *testing.T, err error, words string) time.Duration {
	t.Helper()
	require.Error(t, err)
	found := regexp.MustCompile(regexp.QuoteMeta(words) + `([\d.hmµns]*[hms])`).FindStringSubmatch(err.Error())
	require.NotNil(t, found, "%v", err)
	d, err := time.ParseDuration(found[1])
	require.NoError(t, err)
	return d
}

func TestBackgroundWorkThatIsStartedAsAdvisedRuns(t *testing.T) {
	inBubbles(t, map[string]LockOption{"a lock": nil, "a permit": WithPermits(2)}, func(t *testing.T, _ string, kind LockOption) {
		ps := NewPeers(t, 3)
		slowly(ps)
		p := testPool(t, ps)
		var followUp <-chan error
		require.NoError(t, p.Do(bg, "a", func(ctx context.Context) error {
			refusal := p.Do(ctx, "a", nothing, kind)
			require.ErrorContains(t, refusal, "in background work")
			background := advisedCtx(t, ctx, refusal)
			followUp = resultOf(t, func() error { return p.Do(background, "a", lasts(time.Second), kind) })
			return nil
		}, kind, WithRunToCompletion()))
		require.NoError(t, <-followUp)
	})
}

func TestALockIsTakenAnewAsAdvised(t *testing.T) {
	inBubbles(t, map[string]func(*testing.T, *Pool) *Lock{
		"after a loss": func(t *testing.T, p *Pool) *Lock {
			l := mustLock(t, p, WithMaxHold(time.Second))
			<-l.Lost()
			return l
		},
		"to write after reading": func(t *testing.T, p *Pool) *Lock { return mustRLock(t, p, "a") },
	}, func(t *testing.T, _ string, take func(*testing.T, *Pool) *Lock) {
		p := testPool(t, NewPeers(t, 3), WithLogger(nil))
		l := take(t, p)
		refusal := p.Do(l.Context(), "a", nothing)
		require.ErrorContains(t, refusal, "unlock it")
		_ = l.Unlock(bg)
		require.NoError(t, p.Do(advisedCtx(t, l.Context(), refusal), "a", nothing))
	})
}

func TestALockOfTheCtxIsSharedAsAdvised(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p := testPool(t, ps)
		permit := mustLock(t, p, WithPermits(2))
		require.ErrorContains(t, p.Do(permit.Context(), "a", nothing), "the same WithPermits and WithNested, or lock another name")
		require.NoError(t, p.Do(permit.Context(), "a", nothing, WithPermits(2), WithNested()))
		require.NoError(t, p.Do(permit.Context(), "b", nothing))
		require.ErrorContains(t, p.Do(permit.Context(), "a", nothing, WithPermits(2)), "Outside(ctx) for another")
		require.NoError(t, p.Do(Outside(permit.Context()), "a", nothing, WithPermits(2)))

		l := mustAcquire(t, p, "b")
		require.ErrorContains(t, p.Do(l.Context(), "b", nothing), "use WithNested")
		require.NoError(t, p.Do(l.Context(), "b", nothing, WithNested()))
	})
}

// The pool has the option as a default, so to leave it out of the call is not enough.
func TestALimitIsLiftedAsAdvised(t *testing.T) {
	type row struct{ byDefault, none LockOption }
	inBubbles(t, map[string]row{
		"WithMaxHold": {WithMaxHold(time.Second), WithMaxHold(0)},
		"WithMinHold": {WithMinHold(time.Hour), WithMinHold(0)},
		"WithMaxWait": {WithMaxWait(time.Second), WithMaxWait(-1)},
	}, func(t *testing.T, _ string, r row) {
		refusal := testPool(t, NewPeers(t, 3), r.byDefault).Do(bg, "a", nothing, r.none)
		require.ErrorContains(t, refusal, "leave it out (in Go, also of the pool's options)")

		p := testPool(t, NewPeers(t, 3))
		first := resultOf(t, func() error { return p.Do(bg, "a", lasts(time.Minute)) })
		time.Sleep(time.Second)
		require.NoError(t, p.Do(timeout(t, time.Minute), "a", nothing))
		require.NoError(t, <-first)
	})
}

func TestAnAdvisedDurationIsAccepted(t *testing.T) {
	type row struct {
		option func(time.Duration) LockOption
		wrong  time.Duration
		words  string
	}
	inBubbles(t, map[string]row{
		"a long TTL":    {WithTTL, time.Hour, "set WithTTL("},
		"a short TTL":   {WithTTL, time.Millisecond, "the smallest that works is "},
		"a short lease": {WithLease, time.Millisecond, "the smallest that works is "},
		"a long grace":  {WithGrace, defaultTTL, "set at most "},
	}, func(t *testing.T, _ string, r row) {
		p := warmPool(t, NewPeers(t, 3))
		d := advisedDuration(t, p.Do(bg, "a", nothing, r.option(r.wrong)), r.words)
		require.NoError(t, p.Do(bg, "a", nothing, r.option(d)))
	})
	runOnPeers(t, "ExtendFor", 3, func(t *testing.T, ps Peers) {
		p := warmPool(t, ps, WithLogger(nil))
		l := mustLock(t, p, WithLease(guard), WithGrace(20*time.Second))
		require.NoError(t, l.ExtendFor(bg, advisedDuration(t, l.ExtendFor(bg, time.Hour), "extend by at most ")))
		l = mustAcquire(t, p, "b", WithLease(guard))
		require.NoError(t, l.ExtendFor(bg, advisedDuration(t, l.ExtendFor(bg, 1), "the smallest that works is ")))
	})
	runOnPeers(t, "WithNodeTimeout", 3, func(t *testing.T, ps Peers) {
		_, refusal := Open([]string{"127.0.0.1:1"}, WithNodeTimeout(time.Hour))
		lockAndUnlock(t, testPool(t, ps, WithNodeTimeout(advisedDuration(t, refusal, "set at most "))), "a")
	})
}

func TestAdvisedOptionsOfACallAreAccepted(t *testing.T) {
	type row struct {
		byDefault      LockOption
		wrong, advised []LockOption
		says           string
	}
	once, lease, maxHold := WithOnce(time.Hour), WithLease(time.Second), WithMaxHold(time.Second)
	inBubbles(t, map[string]row{
		"once and a lease":         {nil, []LockOption{once, lease}, []LockOption{once, maxHold}, "use WithMaxHold"},
		"once and a default lease": {lease, []LockOption{once}, []LockOption{once, maxHold}, "use WithMaxHold"},
		"a hold above the lease": {lease, []LockOption{WithMinHold(time.Hour)}, []LockOption{WithMinHold(time.Hour), maxHold},
			"use WithMaxHold"},
		"a grace above the limit": {maxHold, []LockOption{WithGrace(2 * time.Second)},
			[]LockOption{WithGrace(2 * time.Second), WithMaxHold(time.Minute)}, "raise WithMaxHold"},
	}, func(t *testing.T, _ string, r row) {
		p := testPool(t, NewPeers(t, 3), r.byDefault)
		require.ErrorContains(t, p.Do(bg, "a", nothing, r.wrong...), r.says)
		require.NoError(t, p.Do(bg, "a", nothing, r.advised...))
	})
}

func TestOtherAdvisedCallsWork(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p, two := testPool(t, ps), []string{"b", "c"}
		require.ErrorContains(t, p.MultiDo(bg, two, nothing, WithPermits(2)), "take the permit with Lock or Do, and the other resources within it")
		require.NoError(t, p.Do(bg, "a", func(ctx context.Context) error { return p.MultiDo(ctx, two, nothing) }, WithPermits(2)))

		require.ErrorContains(t, mustAcquire(t, p, "d").ExtendFor(bg, time.Minute), "take it with WithLease")
		require.NoError(t, mustAcquire(t, p, "e", WithLease(time.Second)).ExtendFor(bg, time.Minute))

		_, err := mustAcquire(t, p, "f", WithOnce(time.Hour)).Handoff(bg, time.Minute)
		require.ErrorContains(t, err, "use WithMinHold in its place, also for Adopt")
		text := mustHandOff(t, mustAcquire(t, p, "g", WithMinHold(time.Hour)), time.Minute)
		require.NoError(t, unlocked(p.Adopt(bg, text, WithMinHold(time.Hour))))
		requireHeld(t, p, "g")
	})
}

func TestAdvisedOptionsOfAPoolAreAccepted(t *testing.T) {
	type row struct {
		urls           string
		wrong, advised []Option
		says           string
	}
	const server, cluster = "127.0.0.1:1", "redis+cluster://127.0.0.1:1"
	for name, r := range map[string]row{
		"polling and fair":     {server, []Option{polling, WithFair()}, []Option{WithFair()}, "replace WithPolling by WithFair"},
		"polling on a cluster": {cluster, []Option{polling}, nil, "leave it out"},
		"a guard and none":     {server, []Option{WithBestEffort(), WithRestartGuard(guard)}, []Option{WithBestEffort()}, "leave one out"},
		"votes and no guard":   {cluster, []Option{WithBestEffort(), WithClusterVotes(3)}, []Option{WithBestEffort()}, "in Go, WithClusterVotes"},
		"votes on a server":    {server, []Option{WithClusterVotes(3)}, nil, "in Go, WithClusterVotes"},
		"a short guard": {server, []Option{WithRestartGuard(time.Second)}, []Option{WithRestartGuard(time.Second), WithTTL(time.Second)},
			"set WithTTL(1s)"},
		"a large quorum": {server, []Option{WithQuorum(AtLeast(2))}, []Option{WithQuorum(AtLeast(1))}, "use at most 1"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := Open([]string{r.urls}, r.wrong...)
			require.ErrorContains(t, err, r.says)
			// The pool connects with its first call.
			p, err := Open([]string{r.urls}, append(r.advised, WithLogger(nil))...)
			require.NoError(t, err)
			require.NoError(t, p.Close())
		})
	}
}

func TestAServerThatIsRefusedLocksWithTheAdvisedOption(t *testing.T) {
	type row struct {
		info    map[string]string
		refusal string
		says    string
		advised Option
	}
	inBubbles(t, map[string]row{
		"no run_id":           {info: map[string]string{"run_id": ""}, says: "WithBestEffort", advised: WithBestEffort()},
		"no run_id, no guard": {info: map[string]string{"run_id": ""}, says: "WithRestartGuard(0)", advised: WithRestartGuard(0)},
		"no INFO":             {refusal: "NOPERM", says: "WithBestEffort", advised: WithBestEffort()},
		"eviction": {info: map[string]string{"maxmemory": "1", "maxmemory_policy": "volatile-lru"}, says: "WithEvictionAllowed",
			advised: WithEvictionAllowed()},
	}, func(t *testing.T, _ string, r row) {
		ps := NewPeers(t, 1)
		ps[0].Info, ps[0].Errs["info"] = r.info, r.refusal
		refused := foundingPool(t, ps, WithLogger(nil))
		_, err := refused.TryLock(bg, "a")
		health, _ := refused.Check(bg)
		require.Contains(t, err.Error()+health.Nodes[0].Problem, r.says)
		require.NoError(t, refused.Close())
		require.NoError(t, oneShot(foundingPool(t, ps, WithLogger(nil), r.advised)))
	})
}

// warningsOf returns what a pool warns of while it is used.
func warningsOf(t *testing.T, byDefault Option, use func(*Pool)) (texts []string) {
	var r scenario.Recorder
	p := testPool(t, NewPeers(t, 3), byDefault, WithObserver(r.Observer()), WithLogger(nil))
	use(p)
	require.NoError(t, p.Close())
	for _, e := range r.Of("warning") {
		if len(e.Resources) > 0 { // tests make several pools for one keyspace
			texts = append(texts, e.Err.Error())
		}
	}
	return texts
}

func TestAWarningEndsWhenItsAdviceIsFollowed(t *testing.T) {
	type row struct {
		use  func(t *testing.T, p *Pool, follow bool)
		says string
	}
	inBubbles(t, map[string]row{
		"Close before Unlock": {func(t *testing.T, p *Pool, follow bool) {
			if l := mustLock(t, p); follow {
				require.NoError(t, l.Unlock(bg))
			}
		}, "Unlock them first"},
		"work ignores its ctx": {func(t *testing.T, p *Pool, follow bool) {
			_ = p.Do(timeout(t, time.Second), "a", func(ctx context.Context) error {
				_ = lasts(time.Minute)(map[bool]context.Context{false: bg, true: ctx}[follow])
				return nil
			})
		}, "pass that ctx"},
		"Close under work": {func(t *testing.T, p *Pool, follow bool) {
			resultOf(t, func() error { return p.Do(bg, "a", func(context.Context) error { return lasts(time.Second)(bg) }) })
			synctest.Wait()
			if follow {
				require.NoError(t, p.Shutdown(timeout(t, time.Minute)))
			}
		}, "give Shutdown time"},
	}, func(t *testing.T, _ string, r row) {
		warnings := warningsOf(t, nil, func(p *Pool) { r.use(t, p, false) })
		require.Len(t, warnings, 1)
		require.Contains(t, warnings[0], r.says)
		require.Empty(t, warningsOf(t, nil, func(p *Pool) { r.use(t, p, true) }))
	})
}

func TestWorkThatThePoolsMaxHoldEndsIsWarnedOfOnce(t *testing.T) {
	type caller = func(*Pool, context.Context, string, workFunc, ...LockOption) error
	inBubbles(t, map[string]caller{"Lead": (*Pool).Lead, "Do": (*Pool).Do}, func(t *testing.T, _ string, call caller) {
		limit, runs := WithMaxHold(10*time.Second), 0
		work := func(opts ...LockOption) func(*Pool) {
			return func(p *Pool) {
				runs = 0
				for range 2 {
					err := call(p, timeout(t, time.Minute), "a", func(ctx context.Context) error { runs++; return lasts(30 * time.Second)(ctx) }, opts...)
					require.True(t, err == nil || errors.Is(err, ErrLost) || errors.Is(err, context.DeadlineExceeded), "%v", err)
				}
			}
		}
		warnings := warningsOf(t, limit, work())
		require.Len(t, warnings, 1)
		require.Contains(t, warnings[0], "the pool's WithMaxHold(10s)")
		require.Contains(t, warnings[0], "give it to the calls that need it instead")

		require.Empty(t, warningsOf(t, limit, work(limit)), "the call has asked for the limit")
		require.Empty(t, warningsOf(t, WithMaxHold(time.Hour), work()), "the limit is not reached")
		require.Empty(t, warningsOf(t, nil, work()))
		require.Equal(t, 2, runs)
	})
}
