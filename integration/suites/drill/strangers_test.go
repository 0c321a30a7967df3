//go:build linux || darwin

package drill

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/stretchr/testify/require"
)

// The drills beside services that they cannot look after.

// stored returns what makes server i vote under a key prefix; nil if it has nothing there.
func (g *team) stored(i int, prefix string) []any {
	c := g.client(i)
	defer c.Close()
	fields, err := c.HMGet(g.t.Context(), prefix+"redlock:node", "marker", "roster", "guard", "since", "claimed", "ready").Result()
	require.NoError(g.t, err)
	if !slices.ContainsFunc(fields, func(value any) bool { return value != nil }) {
		return nil
	}
	return fields
}

func TestADrillWritesNothingUnderThePrefixOfOtherServices(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		servers, ofService, ofDrill int // the service has the first ones, and the drill the last
		guard                       time.Duration
		marker                      string // replaces the service's
		user, prefix, says          string
	}{
		"a wrong prefix": {servers: 3, ofService: 3, ofDrill: 3, guard: briefGuard, prefix: "lock:typo:",
			says: "nothing shows that a service uses it"},
		"some of the nodes": {servers: 5, ofService: 5, ofDrill: 3, guard: briefGuard,
			says: "the number of their nodes is 5, and that of the drill's 3"},
		"one wrong address": {servers: 4, ofService: 3, ofDrill: 3, guard: briefGuard,
			says: "is one of their nodes"},
		"an ACL": {servers: 3, ofService: 3, ofDrill: 3, guard: briefGuard, user: "driller",
			says: "an ACL does not let the drill's user lock there"},
		"the first format": {servers: 3, ofService: 3, ofDrill: 3, guard: briefGuard, marker: "redlock/1 n=3 k=2 guard=3000 stripes=1024 run=a steady",
			says: "its data has the format redlock/1"},
		"best effort": {servers: 3, ofService: 3, ofDrill: 3,
			says: "the result does not hold for your services, because they use best effort"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := newTeam(t, c.servers)
			newService(t, g.urls("")[:c.ofService], c.guard)
			prefix, last := cmp.Or(c.prefix, cli.DefaultPrefix), c.servers-1
			var before [][]any
			for i := range last {
				if c.marker != "" {
					client := g.client(i)
					require.NoError(t, client.HSet(t.Context(), prefix+"redlock:node", "marker", c.marker).Err())
					require.NoError(t, client.Close())
				}
				before = append(before, g.stored(i, prefix))
			}

			files := newFiles(t)
			list := clitest.TempFile(t, g.urls(c.user)[c.servers-c.ofDrill:]...)
			r := clitest.Launch(t, nil, g.arguments("one-node --prefix "+prefix+files.flags(), list, ""))
			r.RequireExit(cli.ExitOK)
			files.requireBesideTheVerdict(r, c.says)
			beforehand, _, _ := strings.Cut(oneLine(r.Stdout.String()), "1 of 1: one-node")
			require.Contains(t, beforehand, c.says)
			require.NotRegexp(t, "grant it|most servers have no AOF", r.Stdout.String())
			require.Equal(t, c.guard == 0, strings.Contains(beforehand, "a drill of a minority can stop their locks"))
			if c.ofDrill < c.ofService {
				require.Contains(t, beforehand, "pauses for 5s between two faults; their restart delay is 5s")
			}
			require.Equal(t, c.guard > 0 && c.marker == "", strings.Contains(oneLine(r.Stdout.String()), "run redlock ready --wait"),
				"redlock ready shuts out clients with best effort, and those of the first format")

			for i := range last {
				require.Equal(t, before[i], g.stored(i, prefix), "server %d", i)
			}
			require.Nil(t, g.stored(last, prefix), "on the restarted server")
		})
	}
}

func TestADrillThatStopsNoServerWritesNothingForTheServices(t *testing.T) {
	t.Parallel()
	g := newTeam(t, 3)
	newService(t, g.urls(""), briefGuard)
	last := g.client(2)
	defer last.Close()
	require.NoError(t, last.Del(t.Context(), "lock:redlock:node").Err())
	files := newFiles(t)
	r := g.drill("lost-reply"+files.flags(), "")
	r.RequireExit(cli.ExitOK)
	require.Nil(t, g.stored(2, "lock:"))
	files.requireBesideTheVerdict(r, "they use these nodes", "it had no vote for your services", "the drill has caused none")
}

// The server's file of settings may differ from those that it ran with.
func TestRollingEndsAtANodeThatGetsNoVoteBack(t *testing.T) {
	t.Parallel()
	g, files := newTeam(t, 3), newFiles(t)
	r := g.drill("rolling"+files.flags(), "", "--start-cmd", g.script()+" start {port} '--maxmemory 100mb --maxmemory-policy allkeys-lru'")
	r.RequireExit(cli.ExitFailed)
	require.Contains(t, r.Stdout.String(), "FAILED  vote-back")
	require.Len(t, g.stops(), 1)
	files.requireBesideTheVerdict(r, "most servers have no AOF")
}

// The servers may have been restarted by the last drill.
func TestSettleCountsFromTheStartOfAServer(t *testing.T) {
	t.Parallel()
	const settle = 8 * time.Second // longer than the drill's own restart delay
	began := time.Now()
	g := newTeam(t, 3)
	g.drill("one-node --settle "+settle.String(), "").RequireExit(cli.ExitOK)
	stop, err := os.Stat(filepath.Join(g.dir, "done"))
	require.NoError(t, err)
	require.Greater(t, stop.ModTime().Sub(began), settle)
}
