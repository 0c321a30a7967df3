package operations

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	. "github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/integration/servers"
	"github.com/stretchr/testify/require"
)

// trouble is a state in which a server answers errors.
type trouble struct {
	word       string // a pattern that matches its error
	begin, end func(t *testing.T, s *servers.Server)
}

// on begins the trouble on some of the servers, and returns a function that ends it, once.
func (tr trouble) on(t *testing.T, r *Rig, indices ...int) (end func()) {
	for _, i := range indices {
		tr.begin(t, r.Server(i))
	}
	return sync.OnceFunc(func() {
		for _, i := range indices {
			tr.end(t, r.Server(i))
		}
	})
}

// setting returns a trouble that begins and ends with a change of a setting.
func setting(word, name, bad, good string) trouble {
	return command(word, []any{"CONFIG", "SET", name, bad}, []any{"CONFIG", "SET", name, good})
}

// denial returns a trouble that begins and ends with a change of the default user's permissions.
func denial(word, bad, good string) trouble {
	return command(word, []any{"ACL", "SETUSER", "default", bad}, []any{"ACL", "SETUSER", "default", good})
}

// command returns a trouble that begins and ends with a command.
func command(word string, bad, good []any) trouble {
	do := func(args []any) func(*testing.T, *servers.Server) {
		return func(t *testing.T, s *servers.Server) { require.NoError(t, s.Client().Do(bg, args...).Err()) }
	}
	return trouble{word, do(bad), do(good)}
}

var (
	oom      = setting("OOM", "maxmemory", "1", "0")
	misconf  = trouble{"MISCONF", breakDisk, repairDisk}
	troubles = map[string]trouble{
		"OOM":           oom,
		"MISCONF":       misconf,
		"NOREPLICAS":    setting("NOREPLICAS", "min-replicas-to-write", "1", "0"),
		"READONLY":      command("READONLY", []any{"REPLICAOF", "127.0.0.1", "1"}, []any{"REPLICAOF", "NO", "ONE"}),
		"NOPERM":        denial("NOPERM", "-evalsha", "+@all"),
		"NOPERM within": denial(deniedInAScript, "-set", "+@all"),
		"NOPERM of key": denial("NOPERM", "resetkeys", "allkeys"),
		"BUSY":          {"BUSY", makeBusy, endBusy},
	}
)

// foreignState is another application's data under the name of the hash for marker and counters.
var foreignState = trouble{"WRONGTYPE",
	func(t *testing.T, s *servers.Server) {
		require.NoError(t, s.Client().Set(bg, StateKey, "another's", 0).Err())
	},
	func(t *testing.T, s *servers.Server) {
		require.Equal(t, "another's", s.Client().Get(bg, StateKey).Val(), "untouched")
		require.NoError(t, s.Client().Del(bg, StateKey).Err())
	}}

// breakable returns the options of servers on which breakDisk works.
func breakable(t *testing.T) []servers.Option {
	if servers.Start(t, 1).Server(0).RedisVersion() < 700 { // these protect nothing
		return nil
	}
	return []servers.Option{servers.WithArgs("--enable-protected-configs", "yes")}
}

// breakDisk makes a snapshot fail. After that the server accepts no writes.
func breakDisk(t *testing.T, s *servers.Server) {
	c := s.Client()
	home := c.ConfigGet(bg, "dir").Val()["dir"]
	require.NoError(t, c.ConfigSet(bg, "dir", "/proc").Err())
	require.NoError(t, c.ConfigSet(bg, "save", "3600 1000000").Err())
	require.NoError(t, c.BgSave(bg).Err())
	Until(t, "the snapshot has failed", func() bool {
		return strings.Contains(c.Info(bg, "persistence").Val(), "rdb_last_bgsave_status:err")
	})
	require.NoError(t, c.ConfigSet(bg, "dir", home).Err())
}

// repairDisk makes a snapshot succeed.
func repairDisk(t *testing.T, s *servers.Server) {
	c := s.Client()
	require.NoError(t, c.BgSave(bg).Err())
	Until(t, "the snapshot has succeeded", func() bool {
		return strings.Contains(c.Info(bg, "persistence").Val(), "rdb_last_bgsave_status:ok")
	})
	require.NoError(t, c.ConfigSet(bg, "save", "").Err())
}

// makeBusy runs a script that does not end.
func makeBusy(t *testing.T, s *servers.Server) {
	require.NoError(t, s.Client().ConfigSet(bg, "lua-time-limit", "5").Err())
	c := redis.NewClient(&redis.Options{Addr: s.Addr(), ReadTimeout: -1, MaxRetries: -1})
	go func() { // ends with endBusy
		defer c.Close()
		c.Eval(bg, "while true do end", nil)
	}()
	Until(t, "it is busy", func() bool {
		return strings.Contains(fmt.Sprint(s.Client().Get(bg, "x").Err()), "BUSY")
	})
}

func endBusy(t *testing.T, s *servers.Server) {
	Eventually(t, "it is not busy any more", func() error { return Contains(fmt.Sprint(s.Client().ScriptKill(bg).Err()), "NOTBUSY") })
}

// calm is how long the tests leave servers in trouble alone, to see that they get hardly any
// requests. It is longer than the pause between two readings of an idle node's clock.
const calm = 1500 * time.Millisecond

// quiet fails the test if these nodes get more than a pipeline per interval for a while. Undos,
// probes and readings of the clock need less.
func quiet(t *testing.T, p *redlock.Pool, interval time.Duration, indices ...int) {
	t.Helper()
	before := p.Stats().Nodes
	<-time.After(calm)
	after := p.Stats().Nodes
	for _, i := range indices {
		require.LessOrEqual(t, after[i].Pipelines-before[i].Pipelines, uint64(calm/interval), "%+v", after[i])
		require.LessOrEqual(t, after[i].Reconnects-before[i].Reconnects, uint64(calm/NodeTimeout))
	}
}

// awaitReleases waits until the pool has sent all that it has queued. A script that has written
// once may write more on a full server, so that may grant an acquire that leaves in the same call
// as a release or a renewal.
func awaitReleases(t *testing.T, p *redlock.Pool) {
	t.Helper()
	Until(t, "the releases have left", func() bool {
		return !slices.ContainsFunc(p.Stats().Nodes, func(n redlock.NodeStats) bool { return n.Queued > 0 })
	})
}

// slowLoader starts a server with so many keys. It loads a thousand of them a second, and answers
// meanwhile.
func slowLoader(t *testing.T, r *Rig, keys int) *servers.Server {
	t.Helper()
	if r.Server(0).RedisVersion() < 700 {
		servers.Differs(t, "it does not answer while it loads a small dump")
	}
	slowly := servers.WithArgs("--key-load-delay", "1000", "--loading-process-events-interval-bytes", "1024")
	s := r.Another(servers.WithRDB(), slowly)
	pipe := s.Client().Pipeline()
	for i := range keys {
		pipe.Set(bg, fmt.Sprint("k", i), strings.Repeat("x", 200), 0)
	}
	_, err := pipe.Exec(bg)
	require.NoError(t, err)
	return s
}
