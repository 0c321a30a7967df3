//go:build linux || darwin

package command

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/manage"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

const stateKey = "lock:redlock:node"

func markerOf(t *testing.T, n *redlocktest.Node) string {
	t.Helper()
	marker, err := n.Client().HGet(t.Context(), stateKey, "marker").Result()
	require.NoError(t, err)
	return marker
}

func TestDoctorNeverSaysThatLocksWorkWhileNodesDisagree(t *testing.T) {
	for first, want := range map[string]struct {
		code int
		says string
	}{
		"n=1 k=1 guard=30000": {cli.ExitIncomplete, "nobody gets a new lock"},
		"n=3 k=2 guard=60000": {cli.ExitFailed, "2 of 3 nodes vote, but the nodes disagree"},
	} {
		ns := redlocktest.Start(t, 3)
		for i, settings := range []string{first, "n=3 k=2 guard=30000", "n=3 k=2 guard=30000"} {
			marker := strings.Replace(markerOf(t, ns.Node(i)), "cleared", settings+" failover=15000 stripes=1024", 1) + " votes"
			require.NoError(t, ns.Node(i).Client().HSet(t.Context(), stateKey, "marker", marker).Err())
		}
		out, _ := look(t, ns, nil, want.code, "doctor")
		require.NotContains(t, out, "locks work")
		require.Contains(t, out, want.says)
		require.Contains(t, out, "NO VOTE: its clients have")
		require.Contains(t, markerOf(t, ns.Node(0)), first, "doctor changes nothing")
	}
}

func TestDoctorSaysForEachNodeWhatToDo(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	out, _ := look(t, ns, nil, cli.ExitOK, "doctor")
	require.Contains(t, out, "all 3 nodes vote")

	ns.Node(0).FlushAll()
	out, _ = look(t, ns, nil, cli.ExitFailed, "doctor")
	require.Contains(t, out, "Run redlock init only if it never had a lock, and replaces no other server")
	require.Contains(t, out, "2 of 3 nodes vote, and 2 are needed: locks work")

	ns.Node(1).Stop()
	out, _ = look(t, ns, nil, cli.ExitIncomplete, "doctor")
	require.Contains(t, out, "connection refused")
	require.Contains(t, out, "nobody gets a new lock")
	require.Equal(t, 5, strings.Count(out, "\n"), "a line for the prefix, one for each node, and one for all")
}

func TestDoctorNoticesNodesThatAnswerAndRefuseLocks(t *testing.T) {
	for _, c := range []struct{ says, want, command string }{
		{"MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to disk.", "MISCONF", "hset"},
		{redlocktest.OOM, "OOM", "hset"},
		{redlocktest.NOREPLICAS, "NOREPLICAS", "hset"},
		{"NOPERM this user has no permissions to run the 'evalsha' command", "grant it +evalsha", "evalsha"},
	} {
		ns := redlocktest.Start(t, 3)
		look(t, ns, nil, cli.ExitOK, "ready", "--wait", "30")
		ns.Node(0).Fail(c.says, c.command)
		ns.Node(1).Fail(c.says, c.command)
		out, _ := look(t, ns, nil, cli.ExitIncomplete, "doctor")
		require.Equal(t, 2, strings.Count(out, "NO VOTE: "), out)
		require.Contains(t, out, c.want)
	}
}

func TestDoctorKnowsServicesThatAllowEviction(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	for _, n := range ns.All() {
		n.SetInfo("maxmemory", "1000000000")
		n.SetInfo("maxmemory_policy", "allkeys-lru")
	}
	look(t, ns, nil, cli.ExitIncomplete, "doctor")
	look(t, ns, nil, cli.ExitOK, "doctor", "--eviction-allowed")
}

func TestDoctorSaysWhichWayAClockIsWrong(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	ns.Node(0).StepClock(-10 * time.Second)
	out, _ := look(t, ns, nil, cli.ExitOK, "doctor")
	// A reading is as exact as its round trip.
	require.Regexp(t, `its clock is (9|10)(\.\d)?s behind most nodes' clocks`, out)
}

func TestANodeThatFailsUnderTheDoctorDoesNotVote(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	ns.Node(0).DropReplies(1, "HSET")
	out, _ := look(t, ns, nil, cli.ExitFailed, "doctor")
	require.Contains(t, out, "2 of 3 nodes vote")
}

// As in --nodes-file <(a command that prints secrets).
func TestDoctorReadsItsNodesFromAPipe(t *testing.T) {
	urls := strings.NewReader(strings.Join(redlocktest.Start(t, 3).URLs(), "\n"))
	clitest.Launch(t, nil, []string{"doctor", "--nodes-file", "/dev/stdin"}, clitest.Stdin(urls)).RequireExit(cli.ExitOK)
}

func TestDoctorNamesThePolicyThatEvictsBestEffortLocks(t *testing.T) {
	for policy, evicts := range map[string]bool{"allkeys-lru": true, "volatile-lru": true, "volatile-ttl": true, "noeviction": false} {
		ns := redlocktest.Start(t, 1)
		ns.Node(0).SetInfo("maxmemory", "1000000000")
		ns.Node(0).SetInfo("maxmemory_policy", policy)
		out, _ := look(t, ns, nil, cli.ExitOK, "doctor", "--best-effort")
		require.Equal(t, evicts, regexp.MustCompile("advice: .*"+policy).MatchString(out), out)
	}
}

// aclRule matches what ACL SETUSER would take for a command, keys or channels.
var aclRule = regexp.MustCompile(`^[+~&][a-z{]`)

// Each user gets what one run of doctor names, and nothing else.
func TestGrantingWhatDoctorNamesMakesLocksWork(t *testing.T) {
	if p := servers.Preferred(t); p != servers.Processes {
		t.Skipf("not for the provider %s", p)
	}
	const forKeys, forQueues = "+hset +hmget +pexpire +pttl +del +set +getrange", "+zadd +zrange +zrem +publish +subscribe"
	for name, user := range map[string]struct{ has, prefix, lacks, lacksWithGuard string }{
		"for redsync": {"~* resetchannels +@read +@write +eval +evalsha", "lock:",
			"+time +script|load +info +publish +subscribe &lock:redlock:turn:*", ""},
		"an empty prefix": {"~app:* &* +@all", "", "~redlock:*", ""},
		"another prefix":  {"~app:* resetchannels +@all", "lock:", "~lock:* &lock:redlock:turn:*", ""},
		"a prefix that is no pattern": {"~app:* resetchannels +@all", "my [locks]:",
			`~my?\[locks\]:* &my?\[locks\]:redlock:turn:*`, ""},
		"nothing": {"resetchannels", "lock:",
			"+time +script|load +info +evalsha ~lock:* &lock:redlock:turn:* " + forKeys + " " + forQueues, "+hget"},
	} {
		for mode, guard := range map[string]time.Duration{"best effort": 0, "guarded": cli.DefaultGuard} {
			t.Run(name+"/"+mode, func(t *testing.T) {
				s := servers.Start(t, 1, servers.WithAOF()).Server(0)
				if s.RedisVersion() < 602 {
					servers.Differs(t, "ACLs have no channel permissions")
				}
				want := user.lacks
				if guard > 0 {
					want += " " + user.lacksWithGuard
					require.NoError(t, manage.Init(t.Context(), []*redis.Client{s.Client()}, user.prefix))
				}
				grant := func(rules []string) { require.NoError(t, s.Client().ACLSetUser(t.Context(), "app", rules...).Err()) }
				grant(strings.Fields("on >a-long-password " + user.has))
				url := "redis://app:a-long-password@" + s.Addr()
				file := filepath.Join(t.TempDir(), "nodes")
				require.NoError(t, os.WriteFile(file, []byte(url), 0o600))
				doctor := []string{"doctor", "--nodes-file", file, "--prefix", user.prefix, "--guard", guard.String()}

				out, _ := clitest.Execute(t, cli.ExitIncomplete, doctor...)
				named := slices.DeleteFunc(strings.Fields(out), func(word string) bool { return !aclRule.MatchString(word) })
				require.ElementsMatch(t, strings.Fields(want), named, out)
				grant(named)

				out, _ = clitest.Execute(t, cli.ExitOK, doctor...)
				require.NotContains(t, out, "advice")
				require.NoError(t, s.Client().ACLLogReset(t.Context()).Err())
				lockAndWait(t, url, redlock.WithKeyPrefix(user.prefix), redlock.WithRestartGuard(guard))
				for _, refusal := range s.Client().ACLLog(t.Context(), 100).Val() {
					t.Errorf("still refused: %s %s", refusal.Reason, refusal.Object)
				}
			})
		}
	}
}

func TestDoctorSaysWhatFailsWithoutACommand(t *testing.T) {
	t.Parallel()
	if p := servers.Preferred(t); p != servers.Processes {
		t.Skipf("not for the provider %s", p)
	}
	for command, want := range map[string]struct {
		code int
		says string
	}{
		"set":      {cli.ExitIncomplete, "NO VOTE"},
		"pexpire":  {cli.ExitIncomplete, "but minimum holds and renewals fail"},
		"del":      {cli.ExitIncomplete, "but releases fail"},
		"getrange": {cli.ExitIncomplete, "releases and renewals fail"},
		"pttl":     {cli.ExitIncomplete, "shared acquires and minimum holds fail"},
		"zadd":     {cli.ExitOK, "read locks fail"},
		"publish":  {cli.ExitOK, "readers can starve a writer"},
	} {
		check := func(t *testing.T, addr string) {
			out, _ := clitest.Execute(t, want.code, "doctor", "--best-effort", "--nodes", addr)
			require.Contains(t, out, want.says)
			pool, err := redlock.Open([]string{addr}, redlock.WithBestEffort(), redlock.WithNodeTimeout(2*time.Second), redlock.WithLogger(nil))
			require.NoError(t, err)
			defer pool.Close()
			lock, err := pool.TryLock(t.Context(), "k")
			require.Equal(t, err != nil, strings.Contains(out, "nobody gets a new lock"), "%v\n%s", err, out)
			if err == nil {
				require.Equal(t, lock.Extend(t.Context()) != nil, strings.Contains(out, "renewals"), out)
				require.Equal(t, lock.Unlock(t.Context()) != nil, strings.Contains(out, "releases"), out)
				_, err = pool.TryLock(t.Context(), "daily", redlock.WithOnce(time.Minute))
				require.Equal(t, err != nil, strings.Contains(out, "minimum holds"), "%v\n%s", err, out)
			}
		}
		t.Run(command+" is renamed", func(t *testing.T) {
			t.Parallel()
			check(t, servers.Start(t, 1, servers.WithArgs("--rename-command", command, "other")).Server(0).Addr())
		})
		t.Run(command+" is denied", func(t *testing.T) {
			t.Parallel()
			s := servers.Start(t, 1).Server(0)
			require.NoError(t, s.Client().ACLSetUser(t.Context(), "default", "-"+command).Err())
			check(t, s.Addr())
		})
	}
}

// lockAndWait has a writer wait for a reader, and then takes a permit.
func lockAndWait(t *testing.T, url string, opts ...redlock.Option) {
	var pools [2]*redlock.Pool
	for i := range pools {
		p, err := redlock.Open([]string{url}, append(opts, redlock.WithNodeTimeout(2*time.Second), redlock.WithLogger(nil))...)
		require.NoError(t, err)
		defer p.Close()
		pools[i] = p
	}
	ctx, cancel := context.WithTimeout(t.Context(), clitest.Patience)
	defer cancel()
	nothing := func(context.Context) error { return nil }
	reader, err := pools[0].RLock(ctx, "app:a")
	require.NoError(t, err)
	wrote := make(chan error, 1)
	go func() { wrote <- pools[1].Do(ctx, "app:a", nothing) }()
	require.Eventually(t, func() bool {
		h, err := pools[0].Inspect(ctx, "app:a")
		return err == nil && len(h.Waiting) == 1
	}, clitest.Patience, time.Millisecond)
	require.NoError(t, reader.Unlock(ctx))
	require.NoError(t, <-wrote)
	require.NoError(t, pools[0].Do(ctx, "app:b", nothing, redlock.WithPermits(2)))
}
