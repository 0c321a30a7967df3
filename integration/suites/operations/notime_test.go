package operations

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock"
	. "github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/integration/servers"
	"github.com/stretchr/testify/require"
)

func TestWithoutTimeTheLeastUserGetsRisingTokensAndLeavesNoKey(t *testing.T) {
	for prefix, keys := range map[string]string{"": "~a ~redlock:*", "{lock}:": "~{lock}:*"} {
		server := oneProcess(t)
		rules := strings.Fields("on >" + LeastPassword + " " + keys + " " + LeastCommands)
		require.NoError(t, server.Client().ACLSetUser(bg, "app", rules...).Err())
		url := "redis://app:" + LeastPassword + "@" + server.Imitate(servers.NoTimeInScripts)
		opts := []redlock.Option{redlock.WithKeyPrefix(prefix), patient}
		pools := []*redlock.Pool{bestEffort(t, url, opts...), bestEffort(t, url, opts...)}
		var last uint64
		for i := range 200 { // several in each millisecond
			l, err := pools[i%2].TryLock(bg, "a")
			require.NoError(t, err)
			require.Greater(t, l.Fence(), last)
			last = l.Fence()
			require.NoError(t, l.Unlock(bg))
		}
		require.WithinDuration(t, time.Now(), time.UnixMicro(int64(last)), time.Minute)
		require.Equal(t, []string{prefix + "redlock:node"}, server.Client().Keys(bg, "*").Val())
	}
}

func TestWithoutTimeAFullServerRenewsAndReleasesButGrantsNothing(t *testing.T) {
	s := services["ElastiCache Serverless"]
	server, addr := s.start(t)
	p := s.open(t, addr, patient)
	l, err := p.TryLock(bg, "a")
	require.NoError(t, err)
	require.NoError(t, server.Client().ConfigSet(bg, "maxmemory", "1").Err())

	require.ErrorContains(t, Unlocked(p.TryLock(bg, "b")), "OOM", "a full server grants locks")
	h, err := p.Check(bg)
	require.NoError(t, err)
	require.Contains(t, h.Nodes[0].Problem, "OOM")
	require.NoError(t, l.Extend(bg))
	require.NoError(t, l.Unlock(bg))
	require.Equal(t, []string{"{lock}:redlock:node"}, server.Client().Keys(bg, "*").Val())
}

func TestWithoutTimeTheRestartGuardIsRefusedAndWritesNothing(t *testing.T) {
	const advice = "cannot read the clock with TIME: use WithBestEffort"
	for _, quirk := range []servers.Quirk{servers.NoTimeInScripts, servers.ZeroTimeInScripts} {
		server := oneProcess(t)
		p, err := redlock.Open([]string{"redis://" + server.Imitate(quirk)}, redlock.WithLogger(nil))
		require.NoError(t, err)
		t.Cleanup(func() { _ = p.Close() })
		Eventually(t, "a call and Check say what to do", func() error {
			_, err := p.TryLock(bg, "a")
			require.Error(t, err)
			h, unchecked := p.Check(bg)
			require.NoError(t, unchecked)
			return errors.Join(Contains(err.Error(), advice), Contains(h.Nodes[0].Problem, advice))
		})
		require.Empty(t, server.Client().Keys(bg, "*").Val())
	}
}
