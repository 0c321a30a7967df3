package serverinfo

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/stretchr/testify/require"
)

// onRecordedServers runs a test on the INFO of each server in testdata, by role; see capture.sh
// there.
func onRecordedServers(t *testing.T, test func(t *testing.T, info map[string]string)) {
	files, _ := filepath.Glob("testdata/*.txt")
	require.NotEmpty(t, files)
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		info := map[string]string{}
		for _, part := range strings.Split(string(text), "== ")[1:] {
			role, lines, _ := strings.Cut(part, "\n")
			info[role] = strings.ReplaceAll(lines, "\n", "\r\n")
		}
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) { test(t, info) })
	}
}

func TestRealMastersAreReadInFull(t *testing.T) {
	type read struct {
		replicated, required bool
		connected, online    int
	}
	onRecordedServers(t, func(t *testing.T, info map[string]string) {
		for role, want := range map[string]read{
			"alone":     {},
			"copying":   {replicated: true, connected: 1},
			"unbounded": {replicated: true, connected: 2, online: 2},
			"master":    {replicated: true, required: true, connected: 2, online: 2},
			"silent":    {replicated: true, required: true, connected: 1, online: 1},
			"promoted":  {replicated: true},
		} {
			s := Parse(info[role], protocol.Slot{}, false)
			r := s.Replicas
			require.NoError(t, s.Fault, role)
			require.Equal(t, want, read{s.Replicated, r.Required, int(r.Connected), len(r.Online)}, role)
			require.False(t, r.Garbled, role)
			require.Regexp(t, `^[0-9a-f]{40}-[0-9a-f]{40}$`, s.Run, role)
			require.Equal(t, role == "promoted", s.Promoted != NoPromotion, role)
			require.Equal(t, role == "silent", s.SilentReplicas(3*time.Second) != nil, "the lag of %s", role)
			require.Equal(t, want.online > 0, passed(r, 0), role)
			require.False(t, passed(r, r.Offset), "%s: an old acknowledgement counts", role)
		}
		require.Equal(t, strings.Replace(filepath.Base(t.Name()), "-", " ", 1), Summarize(info["master"]).Version)
	})
}

func TestRealServersInOtherRolesAreRefused(t *testing.T) {
	onRecordedServers(t, func(t *testing.T, info map[string]string) {
		for role, want := range map[string]string{"replica": "it is a slave", "sentinel": "give redis+sentinel://", "cluster": "it is a cluster node"} {
			require.ErrorContains(t, Parse(info[role], protocol.Slot{}, false).Fault, want)
		}
	})
}

func TestAdviceIsSafeToFollow(t *testing.T) {
	const usual = 15 * time.Second
	onRecordedServers(t, func(t *testing.T, info map[string]string) {
		advice := func(text string, f time.Duration) error {
			return errors.Join(Parse(text, protocol.Slot{}, false).Advice(f, false)...)
		}
		without := func(role, field string) string { return strings.Replace(info[role], field+":", "other:", 1) }
		require.NoError(t, advice(info["alone"], usual))
		require.NoError(t, advice(without("alone", "master_replid2"), usual))
		require.NoError(t, advice(info["promoted"], 0))
		for _, role := range []string{"promoted", "copying"} {
			require.ErrorContains(t, advice(info[role], usual), "change nothing")
			require.NotContains(t, advice(info[role], usual).Error(), "set min-replicas")
		}
		require.ErrorContains(t, advice(info["unbounded"], usual), "set min-replicas-max-lag 10 and min-replicas-to-write 1")
		require.ErrorContains(t, advice(info["unbounded"], 5*time.Second), "set min-replicas-max-lag 3 ")
		require.ErrorContains(t, advice(info["unbounded"], time.Second), "WithFailover must be at least 3s, which all clients have to change together")
		require.NotContains(t, advice(info["unbounded"], usual).Error(), "repair")
		require.Regexp(t, "repair the replicas that lag.*then set min-replicas", advice(strings.ReplaceAll(info["unbounded"], ",lag=", ",lag=4"), 5*time.Second))
		require.ErrorContains(t, advice(without("silent", "min_slaves_good_slaves"), usual), "add a second replica")
		require.ErrorContains(t, advice(without("master", "master_replid2"), usual), "a proxy may hide a failover")
		require.ErrorContains(t, advice(without("alone", "connected_slaves"), usual), "does not show")
		require.Equal(t, strings.Contains(t.Name(), "redis-6"), advice(info["master"], usual) != nil)
	})
}

// One replica may have stayed with an old master, while the acknowledgements of the others only
// look new.
func TestAProbeNeedsAllReplicasButOne(t *testing.T) {
	for _, row := range []struct {
		offsets []int
		good    string
		passed  bool
	}{
		{nil, "0", false},
		{[]int{5}, "0", false},
		{[]int{6}, "1", true},
		{[]int{5, 6}, "2", true},
		{[]int{5, 5, 6}, "3", false},
		{[]int{5, 5, 6}, "?", false},
		{[]int{5, 6, 6}, "3", true},
		{[]int{5, 5, 6}, "1", true},
	} {
		info := fmt.Sprintf("connected_slaves:%d\nmin_slaves_good_slaves:%s\nmaster_repl_offset:6\n", len(row.offsets), row.good)
		for i, offset := range row.offsets {
			info += fmt.Sprintf("slave%d:lag=0,new=field,offset=%d,state=online\n", i, offset)
		}
		require.Equal(t, row.passed, passed(ParseReplication(info).Replicas, 5), "replicas that acknowledge: %v", row)
	}
}

// passed returns whether a probe at this offset has enough witnesses.
func passed(r Replicas, offset int64) bool {
	return len(r.Witnesses([]ReplicaProbe{{Offset: offset}})) >= r.Needed()
}

// redis-cli --rdb shows as a replica that never acknowledges anything.
func TestTheConnectionOfABackupCostsNoProbe(t *testing.T) {
	for state, good := range map[string]int{"wait_bgsave": 1, "send_bulk": 1, "online": 2} {
		s := ParseReplication(fmt.Sprintf("connected_slaves:2\nmin_slaves_good_slaves:%d\nmaster_repl_offset:6\n"+
			"slave0:state=online,offset=6,lag=-1\nslave1:state=%s,offset=0,lag=60\n", good, state))
		require.True(t, passed(s.Replicas, 5), state)
		require.NoError(t, s.SilentReplicas(15*time.Second), state)
	}
}

func TestEveryCopyCountsAsDeniedIfINFOHidesTheDenials(t *testing.T) {
	require.Equal(t, protocol.Resyncs{Process: "a", Full: 3, Denied: 1}, ParseReplication("run_id:a\nsync_full:3\nsync_partial_err:1").Resyncs)
	require.Equal(t, protocol.Resyncs{Process: "a", Full: 3, Denied: 3}, ParseReplication("run_id:a\nsync_full:3").Resyncs)
}

func TestOnlyTheFieldsOfMiniredisLookLikeIt(t *testing.T) {
	const two = "# Clients\r\nconnected_clients:1\r\ntotal_connections_received:1\r\n"
	for info, want := range map[string]bool{
		two:                                false,
		two + "total_commands_processed:1": true,
		two + "total_commands_processed:1\r\nhz:10": false,
		two + "total_commands_processed:1\r\nrole:": false,
	} {
		require.Equal(t, want, Parse(info, protocol.Slot{}, false).Fault == Miniredis, info)
	}
}

func TestAFaultIsShortEnoughForTheErrorOfACall(t *testing.T) {
	const fit = "run_id:a\nmaster_replid2:b\nrole:master\nmaxmemory:0\nredis_version:7.0.0\n"
	for _, field := range []string{"run_id:", "role:", "role:slave", "garnet_version:1", "cluster_enabled:1", "maxmemory:1",
		"maxmemory:1\nmaxmemory_policy:volatile-random"} {
		require.LessOrEqual(t, len(Parse(fit+field, protocol.Slot{}, false).Fault.Error()), 105, field)
	}
	for _, field := range []string{"run_id:0", "redis_version:6.2.0"} {
		require.LessOrEqual(t, len(Parse(fit+field, protocol.SlotOf("", 0, 1), false).Fault.Error()), 105, field)
	}
}

// A cache that gets noeviction refuses writes when it is full, and a cache is always full.
func TestACacheIsNotToldToStopEvictingOrThatItIsFull(t *testing.T) {
	const cache = "run_id:a\nrole:master\nmaxmemory:100\nused_memory:99\nmaxmemory_policy:allkeys-lru"
	for _, text := range []string{reason.InDetail(Parse(cache, protocol.Slot{}, false).Fault), Summarize(cache).MemoryAdvice().Error()} {
		require.Regexp(t, "allkeys-lru.*only if the server is no cache", text)
	}
	require.ErrorContains(t, Summarize(cache+"\nmaxmemory_policy:noeviction").MemoryAdvice(), "99 % of its maxmemory")
	require.NoError(t, Summarize(cache+"\nmaxmemory:0").MemoryAdvice())
	require.NoError(t, Summarize("").MemoryAdvice(), "a server that does not say")
}
