package operations

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	. "github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/testkit/scenario"
	"github.com/stretchr/testify/require"
)

var bg = context.Background()

func TestTheRuleOfTheDocumentsIsTheOneThatIsTested(t *testing.T) {
	text, err := os.ReadFile("../../../docs/setup.md")
	require.NoError(t, err)
	require.Contains(t, string(text), "ACL SETUSER redlock reset on >PASSWORD "+LeastKeys+" "+LeastChannels+" "+LeastCommands+"\n")
	require.Contains(t, string(text), "\nuser redlock reset on >PASSWORD "+LeastKeys+" "+LeastChannels+" "+LeastCommands+"\n", "for an ACL file")
}

func TestAUserWithTheLeastRightsCanDoEverything(t *testing.T) {
	r := NewRig(t, Processes)
	urls := r.LeastUser(LeastCommands)
	p, rival := r.Guarded(urls), r.Guarded(urls) // they write the markers themselves
	Warm(t, p)

	// 1. Lock one resource, then several, then a resource that another holds.
	l := MustLock(t, p)
	r.AwaitOwners(l, 5)
	RequireHeld(t, rival, "a")
	many, err := p.TryMultiLock(bg, []string{"b", "c", "d"})
	Succeeds(t, err)
	Succeeds(t, many.Extend(bg))
	_, err = rival.TryMultiLock(bg, []string{"d", "e"})
	require.ErrorIs(IfSlow(t, err), err, redlock.ErrHeld)
	Succeeds(t, many.Unlock(bg))
	AwaitRenewals(t, p, 2)

	// 2. The lock restores a lost key.
	require.EqualValues(t, 1, r.Server(1).Client().Del(bg, "lock:a").Val())
	r.AwaitOwners(l, 5)

	// 3. A majority is frozen: the failed acquire is undone, and forgotten scripts are loaded
	// again.
	r.Freeze(0, 1, 2)
	RequireNoQuorum(t, rival, "undone")
	r.Thaw(0, 1, 2)
	r.KeyReleased("lock:undone")
	r.Do(All, "SCRIPT", "FLUSH")
	_ = l.Unlock(bg) // it may be lost by now
	l = MustLock(t, p)
	Succeeds(t, l.Extend(bg))

	// 4. A node that comes back empty gets the others' counters, and votes again.
	r.Server(0).Restart()
	r.LeastUser(LeastCommands)
	Until(t, "it is known to be back", func() bool { return p.Stats().Nodes[0].NoVote != "" })
	Eventually(t, "it is healed", func() error {
		require.NotContains(t, p.Stats().Nodes[0].NoVote, "NOPERM")
		return Is(p.Stats().Nodes[0].Votes)
	})
	Succeeds(t, l.Unlock(bg))

	// 5. Waiting calls are woken, with and without WithFair.
	warnings := &scenario.Recorder{}
	waiting := r.WarmPoolOf(urls, redlock.WithTTL(Guard), redlock.WithRestartGuard(Guard), redlock.WithObserver(warnings.Observer()))
	for _, opts := range [][]redlock.LockOption{{Never}, {Never, redlock.WithFair()}} {
		l = MustLock(t, p)
		w := StartWaiter(t, waiting, opts...)
		r.AwaitSubscribers(1)
		w.Takes(l, Promptly)
	}
	require.Empty(t, warnings.Of("warning"))
	counters := r.Server(0).Client().HLen(bg, "lock:redlock:node").Val()
	require.GreaterOrEqual(t, counters, int64(5), "the marker, and a counter for each of a, b, c, d and warm")
}

// deniedByACL matches a server's refusal for missing rights, by itself or from within a script.
var deniedByACL = regexp.MustCompile(deniedInAScript)

func TestEachRightIsNeeded(t *testing.T) {
	for _, right := range append(strings.Fields(strings.TrimSuffix(LeastCommands, WaitingCommands)), LeastKeys, "") {
		t.Run("without "+right, func(t *testing.T) {
			r := NewRig(t, Processes, Slow)
			urls := r.LeastUser(strings.Replace(LeastCommands, right, "", 1))
			if right == LeastKeys {
				r.Do(All, "ACL", "SETUSER", "redlock", "resetkeys", "~other:*")
			}
			// The pool has to write the markers.
			p := r.Open(urls, redlock.WithTTL(time.Second/2), redlock.WithRestartGuard(time.Second/2))
			if right == "" {
				Until(t, "nothing is refused", func() bool { return len(complaint(t, p)) == 0 })
				return
			}
			refusal := deniedByACL
			if right == "+info" { // best effort needs no INFO, so this reason has words of its own
				refusal = regexp.MustCompile(`may not call INFO: grant its user \+info`)
			}
			told, refused := complaint(t, p), 0
			for _, why := range told { // some may not have answered when that was decided
				require.NotContains(t, why, LeastPassword)
				if refusal.MatchString(why) {
					refused++
				}
			}
			require.GreaterOrEqual(t, refused, len(Majority), "reasons: %q", told)
			_ = p.Close()
			r.Do(All, "FLUSHALL") // what it may not release
		})
	}
}

// Without the rights that only waiting needs, locks are still released, and waiting calls poll now
// and then. One warning per server names the missing right. The servers log each refusal: the
// library tries each missing right, and nothing else.
func TestEachRightIsNeededByThoseWhoWait(t *testing.T) {
	for _, right := range append(strings.Fields(WaitingCommands), LeastChannels, QueueCommands, "") {
		t.Run("without "+right, func(t *testing.T) {
			r := NewRig(t, Processes, Timed)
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
			if right == LeastChannels && !r.HasChannelRights() {
				servers.Differs(t, "ACLs have no channel permissions")
			}
			urls := r.LeastUser(strings.Replace(LeastCommands, right, "", 1))
			if right == LeastChannels {
				r.LeastUser(LeastCommands + " resetchannels")
			}
			events := &scenario.Recorder{}
			observe := redlock.WithObserver(events.Observer())
			p, waiting := r.WarmPoolOf(urls, observe), r.WarmPoolOf(urls, observe)
			for _, opts := range [][]redlock.LockOption{{Never}, {Never, redlock.WithFair()}} {
				l := MustLock(t, p)
				w := StartWaiter(t, waiting, opts...)
				if right != "+subscribe" && right != LeastChannels {
					r.AwaitSubscribers(1)
				} else { // a call that finds the lock free does not subscribe
					for i := range r.Len() {
						Until(t, "it has tried to subscribe", func() bool { return len(denied(i)) > 0 })
					}
				}
				bound := OnePoll
				if right == "" {
					bound = Promptly
				}
				w.Takes(l, bound+Slack)
			}
			for _, pool := range []*redlock.Pool{p, waiting} {
				require.NoError(t, pool.Close()) // waits for the last releases and events
			}
			for i := range r.Len() {
				for _, what := range denied(i) {
					if right == LeastChannels {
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
				require.Regexp(t, "docs/operations.md|redlock doctor", e.Err.Error())
				require.NotContains(t, e.Err.Error(), LeastPassword)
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
			r.Do(All, "FLUSHALL") // a call that may not leave a queue stays there for a while
		})
	}
}

// complaint uses all functions of a pool in turn. At the first error of a server it returns each
// node's reason.
func complaint(t *testing.T, p *redlock.Pool) map[string]string {
	var l *redlock.Lock
	for _, step := range []func() error{
		// Without +del an earlier try leaves its keys.
		func() (err error) { l, err = p.TryLock(bg, rand.Text()); return err },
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
		var why map[string]string
		Until(t, "the guard is over", func() bool {
			why = nil
			if err := step(); err != nil {
				why = scenario.NodeReasons(t, err)
			}
			return !awaitsItsVote.MatchString(fmt.Sprint(why))
		})
		if why != nil {
			return why
		}
	}
	return nil
}

// awaitsItsVote matches the reason of a node during its wait, and in the moment after it.
var awaitsItsVote = regexp.MustCompile("no vote|about to vote")

// deniedInAScript matches the refusal of a command within a script: as we word it, as Redis up to
// 7.0 does, and as later ones and Valkey do.
const deniedInAScript = "NOPERM|can't run this command|ACL failure in script"

func TestADatabaseAndAClientNameNeedARightMore(t *testing.T) {
	r := NewRig(t, Processes)
	for right, options := range map[string]redis.Options{
		"+select": {DB: 1}, "+client|setname": {ClientName: "payments"},
	} {
		r.LeastUser(LeastCommands)
		clients := r.NewClients(func(int) redis.Options {
			o := options
			o.Username, o.Password = "redlock", LeastPassword
			return o
		})
		MarkCleared(t, r.NewClients(func(int) redis.Options { return redis.Options{DB: options.DB} }))
		p := r.PoolOn(clients)
		_, err := p.TryLock(bg, "a")
		require.ErrorContains(t, err, "NOPERM", right)
		h, err := p.Check(bg)
		require.NoError(t, err)
		require.True(t, strings.HasSuffix(h.Nodes[0].Problem, "grant it "+right), h.Nodes[0].Problem)
		r.LeastUser(LeastCommands + " " + right)
		Warm(t, p)
	}
}

func TestALockErrorForAMissingPermissionIsShortAndPointsToDoctor(t *testing.T) {
	server := oneProcess(t)
	for _, rules := range []string{"~* +@all -time", "~* +@all -script", "~* +@all -evalsha", "~* +@all -set", "~* +@all -hset", "~app:* +@all"} {
		require.NoError(t, server.Client().ACLSetUser(bg, "app", strings.Fields("reset on >"+LeastPassword+" "+rules)...).Err())
		p := bestEffort(t, "redis://app:"+LeastPassword+"@"+server.Addr(), redlock.WithNodeTimeout(NodeTimeout))
		var node *redlock.NodeError
		Eventually(t, "the server has answered", func() error {
			_, err := p.TryLock(bg, rand.Text())
			require.ErrorAs(t, err, &node, rules)
			return Contains(node.Err.Error(), "NOPERM")
		})
		require.Contains(t, node.Err.Error(), "redlock doctor", rules)
		require.LessOrEqual(t, len(node.Err.Error()), 100, node.Err)
		require.ErrorAs(t, node, new(redis.Error), "the server's own error stays")
		server.Client().ACLSetUser(bg, "app", "~*", "+@all") // or Close would wait for the undo
		_ = p.Close()
	}
}

// A command that is refused within a script fails EVALSHA, too, which is no reason to name that.
func TestCheckNamesOnlyThePermissionThatIsMissing(t *testing.T) {
	server := oneProcess(t)
	for _, right := range strings.Fields(LeastCommands) {
		rules := "reset on >" + LeastPassword + " ~* " + strings.Replace(LeastCommands, right, "", 1)
		if server.RedisVersion() >= 602 {
			rules += " &*"
		}
		require.NoError(t, server.Client().ACLSetUser(bg, "app", strings.Fields(rules)...).Err())
		p, err := redlock.Open([]string{"redis://app:" + LeastPassword + "@" + server.Addr()}, patient, redlock.WithLogger(nil))
		require.NoError(t, err)
		h, err := p.Check(bg)
		require.NoError(t, errors.Join(err, p.Close()))
		said := strings.Join(append(h.Nodes[0].Advice, h.Nodes[0].Problem), " ")
		require.Equal(t, []string{" " + right}, regexp.MustCompile(` [+~&]\S+`).FindAllString(said, -1), said)
	}
}

func TestBulkCallsNeedNoFurtherRight(t *testing.T) {
	r := NewRig(t, Processes)
	p := r.Guarded(r.LeastUser(LeastCommands))
	Warm(t, p)
	pairs := LockManyAtOnce(t, p)
	for _, s := range r.All() {
		require.Empty(t, s.Client().ACLLog(bg, 10).Val(), "the ACL log")
		var deletions int
		_, err := fmt.Sscanf(s.Client().InfoMap(bg, "commandstats").Item("Commandstats", "cmdstat_del"), "calls=%d", &deletions)
		require.NoError(t, err)
		require.Less(t, deletions, pairs/2, "unlocks share a DEL")
	}
}
