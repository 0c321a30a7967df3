package operations

import (
	"fmt"
	"sync"
	"testing"

	. "github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/integration/servers"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestEnvoyIsRefusedBeforeAnyWrite(t *testing.T) {
	for _, n := range []int{1, 3} {
		t.Run(fmt.Sprint(n, " shards"), func(t *testing.T) {
			var shards []*servers.Server
			for range n {
				shards = append(shards, oneProcess(t))
			}
			url := "redis://" + servers.ImitateEnvoy(t, shards)
			p, rival := bestEffort(t, url, patient), bestEffort(t, url, patient)

			errs := make([]error, 60)
			var calls sync.WaitGroup // concurrent calls share a script, which goes to one shard
			for i := range errs {
				calls.Go(func() { _, errs[i] = p.TryLock(bg, fmt.Sprint("account:", i)) })
			}
			calls.Wait()
			for i, err := range errs {
				assert.ErrorContains(t, err, "its TIME is malformed")
				assert.Error(t, Unlocked(rival.TryLock(bg, fmt.Sprint("account:", i))), "a second owner")
			}

			h, err := p.Check(bg)
			require.NoError(t, err)
			require.Contains(t, h.Nodes[0].Problem, "its TIME is malformed")
			for _, s := range shards {
				require.Equal(t, "0", Info(s.Client(), "persistence", "rdb_changes_since_last_save"))
			}
		})
	}
}
