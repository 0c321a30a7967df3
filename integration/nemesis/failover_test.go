package nemesis

import (
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/timing"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestAFailoverLosesTheLastWritesAndIsMended(t *testing.T) {
	for _, kind := range []string{"failover-killed", "failover-frozen", "failover-cut-off"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			g := StartGroup(t, servers.WithProvider(servers.NeedsProcesses(t)))
			old := g.Master()
			_, err := old.Client().Pipelined(bg, func(p redis.Pipeliner) error {
				p.Set(bg, "replicated", 1, 0)
				return p.Do(bg, "WAIT", 2, 0).Err()
			})
			require.NoError(timing.Sensitive(t), err)
			old.CutOff()
			require.NoError(timing.Sensitive(t), old.Client().Set(bg, "last", 1, 0).Err())

			w := World{Keeps: make([]Keeps, 3), Groups: map[int]*Group{0: g}}
			var last Step
			require.NoError(t, New(w, func(s Step, _ Phase, err error) {
				assert.NoError(t, err)
				last = s
			}).Run(bg, now(Step{Kind: kind, Nodes: []int{0}})))

			require.EqualValues(t, 1, last.Lossy)
			info, err := old.Replication()
			require.NoError(t, err)
			require.Equal(t, "slave", info["role"])
			client := redis.NewClient(&redis.Options{Addr: g.Addr()})
			defer client.Close()
			require.Equal(t, []string{"replicated"}, client.Keys(bg, "*").Val())
			require.NoError(t, client.Set(bg, "next", 1, 0).Err())
		})
	}
}
