package integration_test

import (
	"fmt"
	"maps"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/locktest/scenario"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// How servers in trouble affect a pool that takes care of their markers.

// allSteady returns a pool with a short guard once each server has its vote.
func (r *rig) allSteady(opts ...redlock.Option) *redlock.Pool {
	r.t.Helper()
	p := r.pool(append([]redlock.Option{redlock.WithTTL(guard), redlock.WithRestartGuard(guard)}, opts...)...)
	r.awaitSteady(p, all...)
	return p
}

// awaitSteady waits until these nodes have their vote.
func (r *rig) awaitSteady(p *redlock.Pool, indices ...int) {
	r.t.Helper()
	eventually(r.t, patience, "steady", func() error {
		if l, err := p.TryLock(bg, "steady"); err == nil {
			defer func() { _ = l.Unlock(bg) }()
		}
		for _, i := range indices {
			if n := p.Stats().Nodes[i]; !n.Votes {
				return fmt.Errorf("%s: %s%s", n.Node, n.Down, n.NoVote)
			}
		}
		return nil
	})
}

// quiet fails the test if these nodes get too many requests for a while: more than undos, probes and readings of the
// clock explain.
func quiet(t *testing.T, p *redlock.Pool, indices ...int) {
	t.Helper()
	before := p.Stats().Nodes
	<-time.After(calm)
	after := p.Stats().Nodes
	for _, i := range indices {
		require.LessOrEqual(t, after[i].Pipelines-before[i].Pipelines, uint64(calm/(50*time.Millisecond)), "%+v", after[i])
		require.LessOrEqual(t, after[i].Reconnects-before[i].Reconnects, uint64(calm/nodeTimeout))
	}
}

// foreignState is another application's data under the name of the hash for marker and counters.
var foreignState = trouble{"WRONGTYPE",
	func(r *rig, s *servers.Server) {
		require.NoError(r.t, s.Client().Set(bg, "lock:"+stateKey, "another's", 0).Err())
	},
	func(r *rig, s *servers.Server) {
		require.Equal(r.t, "another's", s.Client().Get(bg, "lock:"+stateKey).Val(), "untouched")
		require.NoError(r.t, s.Client().Del(bg, "lock:"+stateKey).Err())
	}}

func TestServerErrorsDoNoMoreWithAGuard(t *testing.T) {
	rows := map[string]trouble{"WRONGTYPE of our hash": foreignState,
		"NOPERM of hset": command(deniedInAScript, []any{"ACL", "SETUSER", "default", "-hset"}, []any{"ACL", "SETUSER", "default", "+@all"}),
		"NOPERM of info": command("", []any{"ACL", "SETUSER", "default", "-info"}, []any{"ACL", "SETUSER", "default", "+@all"}),
	}
	maps.Copy(rows, troubles)
	for name, trouble := range rows {
		subtest(t, name, onProcesses, func(t *testing.T, r *rig) {
			if name == "NOREPLICAS" {
				r.Server(0).NeedsMinReplicas(t)
			}
			if name == "NOPERM of info" { // one that was a replica once has to show it behind each vote
				r.each(all, func(s *servers.Server) { s.Restart() })
			}
			p := r.allSteady()
			troubled := map[int]bool{}
			begin := func(i int) { trouble.begin(r, r.Server(i)); troubled[i] = true }
			end := func() {
				for i := range troubled {
					trouble.end(r, r.Server(i))
					delete(troubled, i)
				}
			}
			defer end()

			// 1. A minority has the trouble: a held lock stays, and others can be taken.
			held, err := p.TryLock(bg, "held")
			succeeds(t, err)
			for _, i := range minority {
				begin(i)
			}
			l := mustLock(t, p)
			succeeds(t, l.Extend(bg))
			succeeds(t, l.Unlock(bg))
			succeeds(t, held.Err())
			succeeds(t, held.Unlock(bg))
			awaitReleases(t, p)

			// 2. A majority has it: there is no quorum, the error names the reasons, and no request is repeated all
			// the time.
			begin(0)
			if name == "NOPERM of info" { // checked every ten seconds, and with each connection
				succeeds(t, mustLock(t, p).Unlock(bg))
			} else {
				_, err = p.TryLock(bg, "a")
				require.ErrorIs(t, err, redlock.ErrNoQuorum)
				why := scenario.NodeReasons(t, err)
				for _, i := range append(minority, 0) {
					if name == "READONLY" { // told by its INFO as well
						require.Regexp(t, "READONLY|it is a slave, not a master|it takes no writes", why[r.Server(i).Addr()])
						continue
					}
					require.Regexp(t, trouble.word, why[r.Server(i).Addr()])
				}
			}
			quiet(t, p, all...)

			// 3. The trouble is over.
			end()
			r.awaitSteady(p, all...)
			succeeds(t, mustLock(t, p).Unlock(bg))
		})
	}
}

func TestAMarkerThatCannotBeWrittenIsThatNodesReason(t *testing.T) {
	onProcesses(t, func(t *testing.T, r *rig) {
		p := r.allSteady()
		l := mustLock(t, p)
		for _, i := range minority {
			oom.begin(r, r.Server(i))
			defer oom.end(r, r.Server(i))
			require.NoError(t, r.Server(i).Client().FlushAll(bg).Err())
		}
		eventually(t, patience, "each says why", func() error {
			for _, i := range minority {
				if why := p.Stats().Nodes[i].NoVote; !strings.Contains(why, "its marker cannot be written: OOM") {
					return fmt.Errorf("%q", why)
				}
			}
			return nil
		})
		quiet(t, p, all...)
		succeeds(t, l.Err())
		succeeds(t, l.Unlock(bg))
		for _, i := range minority {
			oom.end(r, r.Server(i))
		}
		r.awaitSteady(p, all...)
	})
}

func TestAClusterNodeAndOneThatAsksForAPasswordHaveNoVote(t *testing.T) {
	onProcesses(t, func(t *testing.T, r *rig) {
		cluster := servers.Start(t, 1, servers.WithProvider(r.Provider()), servers.WithArgs("--cluster-enabled", "yes")).Server(0)
		closed := servers.Start(t, 1, servers.WithProvider(r.Provider()), servers.WithPassword("secret")).Server(0)
		p := r.poolOf(append(r.URLs()[:3:3], cluster.URL(), "redis://"+closed.Addr()),
			redlock.WithTTL(guard), redlock.WithRestartGuard(guard))
		r.awaitSteady(p, 0, 1, 2)
		succeeds(t, mustLock(t, p).Unlock(bg))
		nodes := p.Stats().Nodes
		require.Contains(t, nodes[3].NoVote, "it is a cluster node")
		eventually(t, patience, "the server has refused us", func() error { return is(strings.Contains(p.Stats().Nodes[4].Down, "NOAUTH")) })
		quiet(t, p, 3, 4)
		_ = p.Close() // the cluster node never accepts its undos
	})
}

func TestScriptsAndConnectionsMayVanishAtAnyMoment(t *testing.T) {
	onProcesses(t, func(t *testing.T, r *rig) {
		p := r.allSteady(redlock.WithTTL(guard))
		held, err := p.TryLock(bg, "held")
		succeeds(t, err)
		require.NoError(t, r.Server(0).Client().FlushAll(bg).Err()) // the pool must restore it meanwhile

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
			eventually(t, patience, "locks are taken", func() error { return is(done.Load() >= enough || len(failed) > 0) })
		}
		for range 60 {
			r.each(all, func(s *servers.Server) { s.Client().ScriptFlush(bg) })
			goOn()
			r.each(all, func(s *servers.Server) { s.Client().Do(bg, "CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes") })
			goOn()
		}
		over.Store(true)
		for range cap(failed) {
			err := <-failed
			assert.NoError(ifSlow(t, err), err)
		}
		require.Greater(t, done.Load(), int64(100))
		succeeds(t, held.Err())
		succeeds(t, held.Unlock(bg))
		r.awaitSteady(p, all...)
	})
}

func TestServersWithTooManyClientsRefuseNewPoolsOnly(t *testing.T) {
	onProcesses(t, func(t *testing.T, r *rig) {
		p := r.allSteady()
		l := mustLock(t, p)
		r.owned(l, 5, guard)
		full := setting("max number of clients reached", "maxclients", "1", "10000")
		for _, i := range majority {
			full.begin(r, r.Server(i))
			defer full.end(r, r.Server(i))
		}
		late := r.pool(redlock.WithTTL(guard), redlock.WithRestartGuard(guard))
		eventually(t, patience, "each says why", func() error {
			requireNoQuorum(t, late, "b")
			for _, i := range majority {
				if down := late.Stats().Nodes[i].Down; !strings.Contains(down, full.word) {
					return fmt.Errorf("%q", down)
				}
			}
			return nil
		})
		quiet(t, late, all...)
		renewals(t, p, 2) // existing connections stay
		succeeds(t, l.Unlock(bg))
		for _, i := range majority {
			full.end(r, r.Server(i))
		}
		r.awaitSteady(late, all...)
	})
}

func TestALoadingServerSaysSoAndIsKeptOutForAGuard(t *testing.T) {
	onProcesses(t, func(t *testing.T, r *rig) {
		s := r.slowLoader(4000) // for longer than quiet looks
		p := r.poolOf(append(r.URLs()[:4:4], s.URL()), redlock.WithTTL(guard), redlock.WithRestartGuard(guard))
		r.awaitSteady(p, all...)
		require.NoError(t, s.Client().Save(bg).Err()) // with a marker that says steady

		restarted := make(chan struct{})
		go func() { // returns when all is loaded
			defer close(restarted)
			s.RestartKeeping()
		}()
		eventually(t, patience, "the reason is LOADING", func() error {
			l, err := p.TryLock(bg, "a")
			require.NoError(t, err, "the others decide")
			succeeds(t, l.Unlock(bg))
			return contains(p.Stats().Nodes[4].Down, "LOADING")
		})
		quiet(t, p, 4)
		<-restarted
		eventually(t, patience, "it is kept out", func() error {
			return is(strings.Contains(p.Stats().Nodes[4].NoVote, "it restarted"))
		})
		r.awaitSteady(p, all...)
	})
}
