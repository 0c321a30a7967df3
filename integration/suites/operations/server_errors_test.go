package operations

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlock/redlock"
	. "github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/testkit/scenario"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Without a guard only the replies to requests tell.
func TestServerErrorsAreThatNodesReasonAndNoStorm(t *testing.T) {
	opts := breakable(t)
	for name, trouble := range troubles {
		t.Run(name, func(t *testing.T) {
			r := NewRigWith(t, opts)
			trouble.survive(t, r, r.WarmPool(redlock.WithRestartGuard(0)), name, 100*time.Millisecond)
		})
	}
}

func TestServerErrorsDoNoMoreWithAGuard(t *testing.T) {
	SkipIfShort(t)
	opts, rows := breakable(t), maps.Clone(troubles)
	rows["WRONGTYPE of our hash"] = foreignState
	rows["NOPERM of hset"] = denial(deniedInAScript, "-hset", "+@all")
	rows["NOPERM of info"] = denial("", "-info", "+@all")
	// Without a guard, the script needs no TIME.
	rows["NOPERM of time"] = denial("", "-time", "+@all")
	// INFO tells too.
	rows["READONLY"] = trouble{"READONLY|it is a slave, not a master|it takes no writes", rows["READONLY"].begin, rows["READONLY"].end}
	for name, trouble := range rows {
		t.Run(name, func(t *testing.T) {
			r := NewRigWith(t, opts, Processes)
			p := r.SteadyPool()
			trouble.survive(t, r, p, name, 50*time.Millisecond)
			AwaitVotes(t, p, All...)
		})
	}
}

// survive takes a pool through the trouble. While a majority has it, each node may get a pipeline
// once per interval.
func (tr trouble) survive(t *testing.T, r *Rig, p *redlock.Pool, name string, interval time.Duration) {
	if name == "NOREPLICAS" {
		r.Server(0).NeedsMinReplicas(t)
	}

	// 1. A minority has the trouble: a held lock stays, and others can be taken.
	held := MustAcquire(t, p, "held")
	endMinority := tr.on(t, r, Minority...)
	l := MustLock(t, p)
	Succeeds(t, l.Extend(bg))
	Succeeds(t, l.Unlock(bg))
	Succeeds(t, held.Err())
	Succeeds(t, held.Unlock(bg))
	awaitReleases(t, p)

	// 2. A majority has it: there is no quorum, the error names the reasons, and no request is
	// repeated all the time.
	endThird := tr.on(t, r, 0)
	if name == "NOPERM of info" { // checked every ten seconds, and with each connection
		Succeeds(t, MustLock(t, p).Unlock(bg))
	} else {
		err := RequireNoQuorum(t, p, "a")
		require.NotErrorIs(t, err, redlock.ErrHeld)
		for _, i := range []int{0, 3, 4} {
			require.Regexp(t, tr.word, scenario.NodeReasons(t, err)[r.Server(i).Addr()])
		}
	}
	quiet(t, p, interval, All...)

	// 3. The trouble is over.
	endMinority()
	endThird()
	Succeeds(t, MustLock(t, p).Unlock(bg))
}

func TestLocksAreKeptAndReleasedByServersOutOfMemory(t *testing.T) {
	r := NewRig(t)
	p, other := r.WarmPool(redlock.WithTTL(Guard)), r.WarmPool()
	writer := MustLock(t, p)
	reader, err := p.RLock(bg, "r")
	require.NoError(t, err)
	longReader, err := other.RLock(bg, "r")
	require.NoError(t, err)
	locks := []*redlock.Lock{writer, reader, longReader}
	for _, l := range locks {
		Until(t, "the lock is on all", func() bool { return l.Margin() == 2 })
	}
	defer oom.on(t, r, All...)()
	AwaitRenewals(t, p, 8)
	for _, try := range []func(context.Context, string, ...redlock.LockOption) (*redlock.Lock, error){other.TryLock, other.TryRLock} {
		_, err = try(bg, "b") // not p, which renews often: see awaitReleases
		require.ErrorContains(t, err, "OOM")
		awaitReleases(t, other)
	}
	for _, l := range locks {
		require.True(t, l.Valid())
		Succeeds(t, l.Unlock(bg))
	}
	r.Released()
}

func TestALockRunsOutOnServersThatTakeNoWrites(t *testing.T) {
	r := NewRigWith(t, breakable(t), Timed)
	p := r.Pool(redlock.WithTTL(1500 * time.Millisecond))
	l := MustLock(t, p)
	r.AwaitOwners(l, 5)
	defer misconf.on(t, r, Majority...)()
	OnTime(t, AwaitLoss(t, l), Slack, "the report of the loss")
	scenario.RequireLost(t, l.Err(), redlock.LossSilence)
	for _, i := range Majority {
		require.Contains(t, scenario.NodeReasons(t, l.Err())[r.Server(i).Addr()], "MISCONF")
	}
}

// Without a guard only the replies to requests tell. TestALoadingServerSaysSoAndIsKeptOutForAGuard
// has one.
func TestALoadingServerSaysSo(t *testing.T) {
	r := NewRig(t, Timed) // with a longer node timeout, a call outlasts the loading
	// A call waits a second for its node, and one must end while the server loads.
	s := slowLoader(t, r, 3000)
	require.NoError(t, s.Client().Save(bg).Err())

	p := r.WarmPoolOf(append(r.URLs()[:4:4], s.URL()), redlock.WithRestartGuard(0))
	alone := r.WarmPoolOf([]string{s.URL()}, redlock.WithRestartGuard(0))
	restarted := make(chan struct{})
	go func() { // returns when all is loaded
		defer close(restarted)
		s.RestartKeeping()
	}()
	defer func() { <-restarted }()
	Eventually(t, "the reason is LOADING", func() error {
		// The first call may come before the restart.
		return Contains(fmt.Sprint(Unlocked(alone.TryLock(bg, "a"))), "LOADING")
	})
	l := MustLock(t, p)
	Succeeds(t, l.Unlock(bg))
	<-restarted
	l = MustLock(t, alone)
	Succeeds(t, l.Unlock(bg))
	Warm(t, p)
}

// Without a guard only the replies to requests tell.
// TestAClusterNodeAndOneThatAsksForAPasswordHaveNoVote has one.
func TestAClusterNodeSaysSo(t *testing.T) {
	r := NewRig(t)
	cluster := r.Another(servers.WithArgs("--cluster-enabled", "yes"))
	p := r.PoolOf([]string{r.Server(0).URL(), r.Server(1).URL(), cluster.URL()}, redlock.WithQuorum(redlock.All), redlock.WithRestartGuard(0))
	err := RequireNoQuorum(t, p, "a")
	require.Regexp(t, "CLUSTERDOWN|CROSSSLOT", scenario.NodeReasons(t, err)[cluster.Addr()])
}

func TestForeignDataUnderOurKeyStaysUntouched(t *testing.T) {
	r := NewRig(t)
	p := r.WarmPool()
	untouched := func(indices ...int) {
		for _, i := range indices {
			c := r.Server(i).Client()
			require.Equal(t, map[string]string{"field": "value"}, c.HGetAll(bg, "lock:a").Val())
			require.Equal(t, time.Duration(-1), c.PTTL(bg, "lock:a").Val())
		}
	}
	r.Do(Minority, "HSET", "lock:a", "field", "value")
	l := MustLock(t, p)
	Succeeds(t, l.Extend(bg))
	Succeeds(t, l.Unlock(bg))
	untouched(Minority...)

	r.Do(Minority, "DEL", "lock:a")
	r.Do(Majority, "HSET", "lock:a", "field", "value")
	err := RequireNoQuorum(t, p, "a")
	for _, i := range Majority {
		require.Contains(t, scenario.NodeReasons(t, err)[r.Server(i).Addr()], "WRONGTYPE")
	}
	Warm(t, p) // the undo has been there
	untouched(Majority...)
	r.Do(Majority, "DEL", "lock:a")
}

func TestForgottenScriptsAreLoadedAgain(t *testing.T) { // NOSCRIPT
	r := NewRig(t)
	p := r.WarmPool(redlock.WithTTL(Guard))
	r.Do(All, "SCRIPT", "FLUSH")
	l, err := p.TryLock(bg, "a")
	Succeeds(t, err)
	r.AwaitOwners(l, 5)
	r.Do(All, "SCRIPT", "FLUSH")
	AwaitRenewals(t, p, 1)
	r.Do(All, "SCRIPT", "FLUSH")
	Succeeds(t, l.Extend(bg))
	Until(t, "all have confirmed it", func() bool { return l.Margin() == 2 })
	r.Do(All, "SCRIPT", "FLUSH")
	Succeeds(t, l.Unlock(bg))
	r.Released()
	require.Zero(t, p.Stats().RenewalsFailed)
}

func TestKilledConnectionsRefuseNobody(t *testing.T) {
	r := NewRig(t)
	p := r.WarmPool()
	held := MustAcquire(t, p, "held")
	for range 50 {
		r.KillConnections()
		Succeeds(t, Unlocked(p.TryLock(bg, "a")))
	}
	Succeeds(t, held.Extend(bg))
	Succeeds(t, held.Unlock(bg))
}

func TestAMarkerThatCannotBeWrittenIsThatNodesReason(t *testing.T) {
	r := NewRig(t, Slow, Processes)
	p := r.SteadyPool()
	l := MustLock(t, p)
	end := oom.on(t, r, Minority...)
	r.Do(Minority, "FLUSHALL")
	for _, i := range Minority {
		Eventually(t, "it says why", func() error { return Contains(p.Stats().Nodes[i].NoVote, "the library's state cannot be written: OOM") })
	}
	quiet(t, p, 50*time.Millisecond, All...)
	Succeeds(t, l.Err())
	Succeeds(t, l.Unlock(bg))
	end()
	AwaitVotes(t, p, All...)
}

func TestAClusterNodeAndOneThatAsksForAPasswordHaveNoVote(t *testing.T) {
	r := NewRig(t, Slow, Processes)
	cluster := r.Another(servers.WithArgs("--cluster-enabled", "yes"))
	closed := r.Another(servers.WithPassword("secret"))
	p := r.PoolOf(append(r.URLs()[:3:3], cluster.URL(), "redis://"+closed.Addr()),
		redlock.WithTTL(Guard), redlock.WithRestartGuard(Guard))
	AwaitVotes(t, p, 0, 1, 2)
	Succeeds(t, MustLock(t, p).Unlock(bg))
	nodes := p.Stats().Nodes
	require.Contains(t, nodes[3].NoVote, "it is a cluster node")
	Until(t, "the server has refused us", func() bool { return strings.Contains(p.Stats().Nodes[4].Down, "NOAUTH") })
	quiet(t, p, 50*time.Millisecond, 3, 4)
	_ = p.Close() // the cluster node never accepts its undos
}

func TestScriptsAndConnectionsMayVanishAtAnyMoment(t *testing.T) {
	r := NewRig(t, Slow, Processes)
	p := r.SteadyPool()
	held, err := p.TryLock(bg, "held")
	Succeeds(t, err)
	// The pool must restore this server meanwhile.
	require.NoError(t, r.Server(0).Client().FlushAll(bg).Err())

	var inside, done atomic.Int64
	var over atomic.Bool
	defer over.Store(true)
	failed := make(chan error, 8)
	for range cap(failed) {
		go func() {
			for !over.Load() {
				l, err := p.Lock(bg, "a", redlock.WithRetry(time.Millisecond, 5*time.Millisecond))
				if err == nil {
					if inside.Add(1) != 1 {
						t.Error("two holders of a")
					}
					time.Sleep(time.Millisecond)
					inside.Add(-1)
					done.Add(1)
					err = l.Unlock(bg)
				}
				if err != nil {
					failed <- err
					return
				}
			}
			failed <- nil
		}()
	}
	// A request is repeated only once, so let other locks be taken before the next fault.
	goOn := func() {
		enough := done.Load() + int64(2*cap(failed))
		Until(t, "locks are taken", func() bool { return done.Load() >= enough || len(failed) > 0 })
	}
	for range 60 {
		r.Each(All, func(s *servers.Server) { s.Client().ScriptFlush(bg) })
		goOn()
		r.KillConnections()
		goOn()
	}
	over.Store(true)
	for range cap(failed) {
		err := <-failed
		assert.NoError(IfSlow(t, err), err)
	}
	require.Greater(t, done.Load(), int64(100))
	Succeeds(t, held.Err())
	Succeeds(t, held.Unlock(bg))
	AwaitVotes(t, p, All...)
}

func TestServersWithTooManyClientsRefuseNewPoolsOnly(t *testing.T) {
	r := NewRig(t, Slow, Processes)
	p := r.SteadyPool()
	l := MustLock(t, p)
	r.AwaitOwners(l, 5)
	full := setting("max number of clients reached", "maxclients", "1", "10000")
	end := full.on(t, r, Majority...)
	late := r.Pool(redlock.WithTTL(Guard), redlock.WithRestartGuard(Guard))
	for _, i := range Majority {
		Eventually(t, "it says why", func() error {
			RequireNoQuorum(t, late, "b")
			return Contains(late.Stats().Nodes[i].Down, full.word)
		})
	}
	quiet(t, late, 50*time.Millisecond, All...)
	AwaitRenewals(t, p, 2) // existing connections stay
	Succeeds(t, l.Unlock(bg))
	end()
	AwaitVotes(t, late, All...)
}

func TestALoadingServerSaysSoAndIsKeptOutForAGuard(t *testing.T) {
	r := NewRig(t, Slow, Processes)
	s := slowLoader(t, r, 4000) // for longer than quiet looks
	p := r.PoolOf(append(r.URLs()[:4:4], s.URL()), redlock.WithTTL(Guard), redlock.WithRestartGuard(Guard))
	AwaitVotes(t, p, All...)
	require.NoError(t, s.Client().Save(bg).Err()) // with a marker that says steady

	restarted := make(chan struct{})
	go func() { // returns when all is loaded
		defer close(restarted)
		s.RestartKeeping()
	}()
	Eventually(t, "the reason is LOADING", func() error {
		l, err := p.TryLock(bg, "a")
		require.NoError(t, err, "the others decide")
		Succeeds(t, l.Unlock(bg))
		return Contains(p.Stats().Nodes[4].Down, "LOADING")
	})
	quiet(t, p, 50*time.Millisecond, 4)
	<-restarted
	Until(t, "it is kept out", func() bool {
		return strings.Contains(p.Stats().Nodes[4].NoVote, "it restarted")
	})
	AwaitVotes(t, p, All...)
}

func TestAServerThatRefusesLocksIsReportedUntilItTakesThemAgain(t *testing.T) {
	for _, name := range []string{"OOM", "MISCONF", "NOPERM", "NOPERM within"} {
		t.Run(name, func(t *testing.T) {
			r := NewRigWith(t, breakable(t))
			var events scenario.Recorder
			p, tr := r.WarmPool(redlock.WithObserver(events.Observer())), troubles[name]
			AwaitVotes(t, p, All...)
			marker := r.Server(0).Client().HGet(bg, StateKey, "marker").Val()
			end := tr.on(t, r, 0)
			defer end()
			Until(t, "it is reported", func() bool {
				Succeeds(t, Unlocked(p.TryLock(bg, "a")))
				return len(events.Of("vote_lost")) > 0
			})
			require.False(t, p.Stats().Nodes[0].Votes)
			require.Regexp(t, tr.word, events.Of("vote_lost")[0].Err)

			end()
			Until(t, "it is back, with no lock taken", func() bool {
				return len(events.Of("vote_back")) > 0 && p.Stats().Nodes[0].Votes
			})
			require.Equal(t, marker, r.Server(0).Client().HGet(bg, StateKey, "marker").Val(), "a restart delay")
		})
	}
}
