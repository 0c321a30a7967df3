package integration_test

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/locktest/scenario"
	"github.com/redlock/redlock/internal/timing"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// leastCommands are all commands that the library's user needs.
const leastCommands = "+time +info +evalsha +script|load " +
	"+getrange +set +del +pttl +pexpire +hget +hset +hmget " + waitingCommands

// waitingCommands are those that only waiting calls need: for the messages that announce a call's turn, and for the
// queues.
const (
	waitingCommands = "+subscribe +publish " + queueCommands
	queueCommands   = "+zadd +zrange +zrem"
)

// leastKeys and leastChannels are for the default prefix.
const (
	leastKeys     = "~lock:*"
	leastChannels = "&lock:redlock:turn:*"
)

const leastPassword = "a-long-random-password"

// grant sets the rights of the user redlock on each server, and changes no other user.
func (r *rig) grant(commands string) {
	rules := []any{"ACL", "SETUSER", "redlock", "reset", "on", ">" + leastPassword, leastKeys}
	if hasChannelRights(r.Server(0)) {
		rules = append(rules, leastChannels)
	}
	rules = append(rules, words(commands)...)
	r.do(r.t, all, rules...)
}

func words(s string) (ws []any) {
	for _, w := range strings.Fields(s) {
		ws = append(ws, w)
	}
	return ws
}

// leastUser gives each server a user with these rights and returns their URLs.
func (r *rig) leastUser(commands string) (urls []string) {
	r.grant(commands)
	r.last(func() {
		for i := range r.Len() {
			r.Server(i).Client().Do(bg, "ACL", "DELUSER", "redlock")
		}
	})
	for i := range r.Len() {
		urls = append(urls, "redis://redlock:"+leastPassword+"@"+r.Server(i).Addr())
	}
	return urls
}

func TestTheRuleOfTheDocumentsIsTheOneThatIsTested(t *testing.T) {
	text, err := os.ReadFile("../docs/operations.md")
	require.NoError(t, err)
	require.Contains(t, string(text), "ACL SETUSER redlock reset on >PASSWORD "+leastKeys+" "+leastChannels+" "+leastCommands+"\n")
	require.Contains(t, string(text), "\nuser redlock reset on >PASSWORD "+leastKeys+" "+leastChannels+" "+leastCommands+"\n", "for an ACL file")
}

func TestAUserWithTheLeastRightsCanDoEverything(t *testing.T) {
	onProcesses(t, func(t *testing.T, r *rig) {
		own := servers.Start(t, 5, servers.WithProvider(r.Provider())) // for restarts, which forget users
		guarded := &rig{Set: own, t: t}
		urls := guarded.leastUser(leastCommands)
		const ttl = 900 * time.Millisecond
		p := r.poolOf(urls, redlock.WithTTL(ttl), redlock.WithRestartGuard(time.Second))
		rival := r.poolOf(urls, redlock.WithTTL(ttl), redlock.WithRestartGuard(time.Second))
		eventually(t, patience, "the servers are old enough", func() error { return connect(p) })

		// 1. Lock one resource, then several, then a resource that another holds.
		l := mustLock(t, p)
		guarded.owned(l, 5, nodeTimeout+slack)
		requireHeld(t, rival, "a")
		many, err := p.TryMultiLock(bg, []string{"b", "c", "d"})
		require.NoError(t, err)
		require.NoError(t, many.Extend(bg))
		_, err = rival.TryMultiLock(bg, []string{"d", "e"})
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.NoError(t, many.Unlock(bg))
		renewals(t, p, 2)

		// 2. The lock restores a lost key.
		require.EqualValues(t, 1, own.Server(1).Client().Del(bg, "lock:a").Val())
		guarded.owned(l, 5, ttl)

		// 3. A majority is frozen: the failed acquire is undone, and forgotten scripts are loaded again.
		guarded.freeze(0, 1, 2)
		requireNoQuorum(t, rival, "undone")
		guarded.thaw(0, 1, 2)
		eventually(t, undoBound+slack, "it is undone", func() error {
			for i := range own.Len() {
				if own.Server(i).Client().Exists(bg, "lock:undone").Val() != 0 {
					return fmt.Errorf("not on server %d", i)
				}
			}
			return nil
		})
		guarded.do(t, all, "SCRIPT", "FLUSH")
		_ = l.Unlock(bg) // it may be lost by now
		l = mustLock(t, p)
		require.NoError(t, l.Extend(bg))

		// 4. A node that comes back empty gets the others' counters, and votes again.
		own.Server(0).Restart()
		guarded.grant(leastCommands)
		eventually(t, patience, "it is known to be back", func() error { return is(p.Stats().Nodes[0].NoVote != "") })
		eventually(t, patience, "it is healed", func() error {
			require.NotContains(t, p.Stats().Nodes[0].NoVote, "NOPERM")
			return is(p.Stats().Nodes[0].Votes)
		})
		succeeds(t, l.Unlock(bg))

		// 5. Waiting calls are woken, with and without WithFair.
		warnings := &scenario.Recorder{}
		waiting := r.warmPoolOf(urls, redlock.WithTTL(ttl), redlock.WithRestartGuard(time.Second), redlock.WithObserver(warnings.Observer()))
		for _, opts := range [][]redlock.LockOption{{never}, {never, redlock.WithFair()}} {
			l = mustLock(t, p)
			w := awaits(t, waiting, opts...)
			guarded.eachHears(1)
			assert.Less(timing.Sensitive(t), w.takes(l), promptly)
		}
		require.Empty(t, warnings.Of("warning"))
		counters := own.Server(0).Client().HLen(bg, "lock:redlock:node").Val()
		require.GreaterOrEqual(t, counters, int64(5), "the marker, and a counter for each of a, b, c, d and warm")
		eventually(t, slack+nodeTimeout, "released", func() error { return none(guarded.keys()) })
		for _, pool := range []*redlock.Pool{p, rival, waiting} {
			_ = pool.Close() // may return an error about an undo whose second is not over
		}
	})
}

// deniedByACL matches a server's refusal for missing rights, by itself or from within a script.
var deniedByACL = regexp.MustCompile("NOPERM|" + deniedInAScript)

func TestEachRightIsNeeded(t *testing.T) {
	onProcesses(t, func(t *testing.T, r *rig) {
		urls := r.leastUser(leastCommands)
		for _, right := range append(strings.Fields(strings.TrimSuffix(leastCommands, waitingCommands)), leastKeys) {
			t.Run(right, func(t *testing.T) {
				r.do(t, all, "FLUSHALL") // an empty keyspace: the marker has to be written
				r.grant(strings.Replace(leastCommands, right, "", 1))
				if right == leastKeys {
					r.do(t, all, "ACL", "SETUSER", "redlock", "resetkeys", "~other:*")
				}
				p, err := redlock.Open(urls, redlock.WithTTL(time.Second/2), redlock.WithRestartGuard(time.Second/2), redlock.WithFailover(0))
				require.NoError(t, err)
				defer p.Close()
				told := complaint(t, p)
				refused := 0
				for _, why := range told { // some may not have answered when that was decided
					require.NotContains(t, why, leastPassword)
					if deniedByACL.MatchString(why) {
						refused++
					}
				}
				require.GreaterOrEqual(t, refused, len(majority), "reasons: %q", told)
			})
		}
		r.grant(leastCommands)
		p, err := redlock.Open(urls, redlock.WithTTL(time.Second/2), redlock.WithRestartGuard(time.Second/2), redlock.WithFailover(0))
		require.NoError(t, err)
		eventually(t, patience, "with all of them nothing is refused", func() error {
			return is(len(complaint(t, p)) == 0)
		})
		_ = p.Close()
		r.do(t, all, "FLUSHALL")
	})
}

// Without the rights that only waiting needs, locks are still released, and waiting calls poll now and then. One
// warning per server names the missing right. The servers log each refusal: the library tries each missing right, and
// nothing else.
func TestEachRightIsNeededByThoseWhoWait(t *testing.T) {
	onProcesses(t, func(t *testing.T, r *rig) {
		urls := r.leastUser(leastCommands)
		denied := func(i int) (what []string) {
			entries, err := r.Server(i).Client().ACLLog(bg, 100).Result()
			require.NoError(t, err)
			for _, e := range entries {
				if e.Username == "redlock" {
					what = append(what, e.Reason+" "+e.Object)
				}
			}
			return what
		}
		for _, right := range append(strings.Fields(waitingCommands), leastChannels, queueCommands, "") {
			t.Run("without "+right, func(t *testing.T) {
				if right == leastChannels && !hasChannelRights(r.Server(0)) {
					servers.Differs(t, "users have no rights for channels")
				}
				r.grant(strings.Replace(leastCommands, right, "", 1))
				if right == leastChannels {
					r.grant(leastCommands + " resetchannels")
				}
				r.do(t, all, "ACL", "LOG", "RESET")
				events := &scenario.Recorder{}
				p, waiting := r.poolOf(urls, redlock.WithObserver(events.Observer())), r.poolOf(urls, redlock.WithObserver(events.Observer()))
				warm(t, p)
				warm(t, waiting)
				for _, opts := range [][]redlock.LockOption{{never}, {never, redlock.WithFair()}} {
					l := mustLock(t, p)
					w := awaits(t, waiting, opts...)
					if right != "+subscribe" && right != leastChannels {
						r.eachHears(1)
					} else { // a call that finds the lock free does not subscribe
						for i := range r.Len() {
							eventually(t, patience, "it has tried to subscribe", func() error { return is(len(denied(i)) > 0) })
						}
					}
					bound := onePoll
					if right == "" {
						bound = promptly
					}
					assert.LessOrEqual(timing.Sensitive(t), w.takes(l), bound+slack)
				}
				for _, pool := range []*redlock.Pool{p, waiting} {
					require.NoError(t, pool.Close()) // waits for the last releases and events
				}
				for i := range r.Len() {
					for _, what := range denied(i) {
						if right == leastChannels {
							require.Contains(t, what, "channel lock:redlock:turn:@")
						} else {
							require.Contains(t, strings.Fields(right), "+"+strings.TrimPrefix(what, "command "))
						}
					}
					require.Equal(t, right == "", len(denied(i)) == 0)
				}
				told := map[string]int{}
				for _, e := range events.Of("warning") {
					if e.Node == "" {
						continue // that the rig makes several pools
					}
					require.ErrorContains(t, e.Err, "see docs/operations.md")
					require.NotContains(t, e.Err.Error(), leastPassword)
					told[e.Node]++
				}
				if right == "" {
					require.Empty(t, told)
				} else {
					require.Len(t, told, r.Len(), "each server is named")
				}
				for node, n := range told {
					require.LessOrEqual(t, n, 2, "%s: once by each pool", node)
				}
				r.do(t, all, "FLUSHALL") // a call that may not leave a queue stays there for a while
				r.startOver()
			})
		}
	})
}

// complaint uses all functions of a pool in turn. At the first error of a server it returns each node's reason.
func complaint(t *testing.T, p *redlock.Pool) map[string]string {
	var l *redlock.Lock
	for _, step := range []func() error{
		func() (err error) { l, err = p.TryLock(bg, rand.Text()); return err }, // without +del an earlier try leaves its keys
		func() error { return l.Extend(bg) },
		func() error { // another's key
			_, err := p.TryLock(bg, l.Resources()[0])
			if errors.Is(err, redlock.ErrHeld) {
				return nil
			}
			return err
		},
		func() error { return l.Unlock(bg) },
	} {
		for {
			err := step()
			if err == nil {
				break
			}
			why := scenario.NodeReasons(t, err)
			waiting := false
			for _, w := range why {
				waiting = waiting || strings.Contains(w, "no vote")
			}
			if !waiting {
				return why
			}
			<-time.After(20 * time.Millisecond)
		}
	}
	return nil
}
