package scripts

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/testkit/transcript"
	"github.com/stretchr/testify/require"
)

var bg = context.Background()

func TestTranscripts(t *testing.T) {
	c := servers.Start(t, 1).Server(0).Client()
	transcript.Run(t, "../../../internal/protocol/testdata", func(t *testing.T, play func(*testing.T, *redis.Client)) { play(t, c) })
}

func TestBulkCallsDoWhatTheirLongFormsDo(t *testing.T) {
	c := servers.Start(t, 1).Server(0).Client()
	require.Positive(t, transcript.CompareBulk(t, c, c, 300), "no call took the shortcut")
}

func TestBulkCallsFailAsTheirLongFormsDo(t *testing.T) {
	server := servers.Start(t, 1, servers.WithProvider(servers.NeedsProcesses(t))).Server(0)
	for _, refused := range []string{"-set", "-hmget", "-hset", "-getrange -mget", "-mget", "-exists", "-del"} {
		t.Run(refused, func(t *testing.T) {
			s := shell{transcript.NewSession(t, server.Client()), t, server, server.Client()}
			s.restrict("~* " + refused)
			transcript.CompareBulk(t, s.c, s.Caller, 40)
		})
	}
}

// shell is for what a transcript cannot say: large inputs, combinations, and settings of the
// server.
type shell struct {
	*transcript.Session
	t      *testing.T
	server *servers.Server
	c      *redis.Client
}

// inShell runs a claim with calls of each form.
func inShell(t *testing.T, claim func(*testing.T, shell)) {
	server := servers.Start(t, 1).Server(0)
	for _, form := range transcript.Forms {
		t.Run(string(form), func(t *testing.T) {
			s := shell{transcript.NewSession(t, server.Client()), t, server, server.Client()}
			defer s.Close()
			s.Form = form
			claim(t, s)
		})
	}
}

// expect sends a request, matches its whole reply against a regular expression, and returns the
// changes, each on a line.
func (s shell) expect(request, reply string) string {
	s.t.Helper()
	replies, changes := s.Do(request)
	require.Regexp(s.t, "^("+reply+")$", replies[0], request)
	return strings.Join(changes, "\n")
}

// restrict makes the shell call the scripts as a user with all commands and channels, and then the
// given ACL rules.
func (s shell) restrict(rules string) {
	if s.server.RedisVersion() >= 602 { // older ones have no rules for channels
		rules += " &*"
	}
	require.NoError(s.t, s.c.ACLSetUser(bg, "strict", strings.Fields("reset on >p +@all "+rules)...).Err())
	s.Caller = redis.NewClient(&redis.Options{Addr: s.server.Addr(), Username: "strict", Password: "p"})
	s.t.Cleanup(func() {
		_ = s.Caller.Close()
		require.NoError(s.t, s.c.ACLDelUser(bg, "strict").Err())
	})
}

var queueActions = []string{"", "=T1@ann", "-T1@ann", "+T1@ann", ">T1@ann"}

func TestScriptLeavesForeignValuesWhateverTheyLookLike(t *testing.T) {
	inShell(t, func(t *testing.T, s shell) {
		s.Subscribe("redlock:turn:@ann")
		untouched := func(denial string) {
			changes := s.expect("acquire a mine place=T1@ann", denial)
			for _, action := range queueActions {
				changes += "\n" + s.expect("release a mine action="+action, "0 released")
				changes += "\n" + s.expect(`release a "" action=`+action, "0 released")
			}
			require.NotRegexp(t, `(?m)^a\b`, changes, denial)
			require.NoError(t, s.c.Del(bg, "a").Err())
		}
		for value, shown := range map[string]string{
			"": `""`, "min": "min", "mine ": `"mine "`, "Mine": "Mine", "mine\x00": "mine\x00", "@ann": "@ann",
			"1797564678000002": "T2", "1797564678000002@bob": "T2@bob", "17975646780000022@ann": "T22@ann",
		} {
			for ttl, left := range map[time.Duration]string{0: "-1", time.Minute: `[56]\d\S*s`} {
				require.NoError(t, s.c.Set(bg, "a", value, ttl).Err())
				untouched(`\[1 ` + left + " " + shown + `\]`)
			}
		}
		require.NoError(t, s.c.HSet(bg, "a", "f", "v").Err())
		untouched("WRONGTYPE")
		require.NoError(t, s.c.RPush(bg, "a", "mine").Err())
		require.Empty(t, s.expect("renew a mine", "0 not ours"))
		untouched("WRONGTYPE")
	})
}

func TestScriptShowsOneByteMoreThanATokenMayHave(t *testing.T) {
	inShell(t, func(t *testing.T, s shell) {
		long := "mine" + strings.Repeat("x", 10<<20)
		require.NoError(t, s.c.Set(bg, "a", long, 0).Err())
		for _, token := range []string{"mine", long[:101]} {
			require.Empty(t, s.expect("acquire a "+token, `\[1 -1 `+long[:102]+`\]`))
		}
		require.EqualValues(t, len(long), s.c.StrLen(bg, "a").Val())
	})
}

// One MultiLock may need all stripes. Lua's stack has room for them.
func TestScriptTakesAsManyStripesAsThereMayBe(t *testing.T) {
	inShell(t, func(t *testing.T, s shell) {
		all := "0"
		for i := 1; i < 1024; i++ {
			all += "," + strconv.Itoa(i)
		}
		require.NoError(t, s.c.HSet(bg, stateName, "1023", "0000000000000700").Err())
		request := fmt.Sprintf("%s mine ttl=600000 stripes=%[1]s", all)
		require.Equal(t, 1024, strings.Count(s.expect("acquire "+request+" fence=#10", "701"), "] = #701"))
		require.Equal(t, 1024, strings.Count(s.expect("renew "+request+" fence=#702", "1 ours"), "] = #702"))
	})
}

func TestScriptRefillsAKeyOnAFullServer(t *testing.T) {
	inShell(t, func(t *testing.T, s shell) {
		s.expect("acquire b mine", "1 granted")
		require.NoError(t, s.c.ConfigSet(bg, "maxmemory", "1").Err())
		defer s.c.ConfigSet(bg, "maxmemory", "0")
		require.Regexp(t, `^a = mine (1[5-9]\S*|20)s\nb = mine (1[5-9]\S*|20)s$`, s.expect("renew a,b mine", "2 refilled"))
	})
}

func TestScriptPassesAKeyOnAFullServer(t *testing.T) {
	inShell(t, func(t *testing.T, s shell) {
		s.expect("acquire a mine", "1 granted")
		require.NoError(t, s.c.ConfigSet(bg, "maxmemory", "1").Err())
		defer s.c.ConfigSet(bg, "maxmemory", "0")
		require.Regexp(t, `^a = next \S+s$`, s.expect("unlock a mine action=^1next", "0 released"))
	})
}

func TestScriptStoresARosterOnAFullServer(t *testing.T) {
	inShell(t, func(t *testing.T, s shell) {
		s.expect(`mark redlock:node "" m roster "" r1`, "1")
		require.NoError(t, s.c.ConfigSet(bg, "maxmemory", "1").Err())
		defer s.c.ConfigSet(bg, "maxmemory", "0")
		require.Contains(t, s.expect("mark redlock:node m m roster r1 r2", "1"), "= r2")
	})
}

// A server may refuse the commands that queues need. It then has no queues, but grants and releases
// as usual.
func TestScriptNeedsNoQueues(t *testing.T) {
	for _, refused := range []string{"-zadd", "-zrange", "-zrem", "-publish", "-pexpire", "-zadd -zrange -zrem -publish"} {
		denial := `\[1 \S+s mine\]`
		if strings.Contains(refused, "zadd") {
			denial = `\[1 \S+s mine ".+"\]`
		}
		t.Run(refused, func(t *testing.T) {
			inShell(t, func(t *testing.T, s shell) {
				s.restrict("~* " + refused)
				s.Subscribe("redlock:turn:@bob")
				for _, action := range queueActions {
					require.NoError(t, s.c.Del(bg, "a", stateName).Err())
					s.expect("acquire a mine place=T1@ann", "1 granted")
					s.expect("acquire a theirs place=T2@bob", denial)
					// Another user may do more.
					require.NoError(t, s.c.Do(bg, "ZADD", "redlock:queue:a", "1797564678000002", "@bob").Err())
					for range 2 {
						s.expect("release a mine action="+action, "0 released|-1 no queues")
						require.NotEqual(t, "mine", s.c.Get(bg, "a").Val())
					}
				}
			})
		})
	}
}

func TestScriptGivesAKeyBackWhereTheACLAllowsNoRecordOfTries(t *testing.T) {
	inShell(t, func(t *testing.T, s shell) {
		s.restrict("~a ~nothing ~" + stateName)
		require.NoError(t, s.c.Set(bg, "a", "kept", time.Minute).Err())
		require.Contains(t, s.expect("adopt a mine from=kept", "1 granted"), "a = mine")
		require.Contains(t, s.expect("release a mine action=<kept", "0 released"), "a = kept")
	})
}
