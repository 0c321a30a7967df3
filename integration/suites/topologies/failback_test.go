package topologies

import (
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/harness"
	"github.com/stretchr/testify/require"
)

// Each call comes from a new pool, so only the servers can tell what has happened.
func TestAMasterThatReturnsWaitsButNotForOneResyncedReplica(t *testing.T) {
	t.Parallel()
	long(t)
	g := healthy(t, 2)
	master, first, second := g.Members[0], g.Members[1], g.Members[2]
	open := func(addr string) *redlock.Pool {
		p, err := redlock.Open([]string{"redis://" + addr}, redlock.WithNodeTimeout(2*time.Second), redlock.WithLogger(nil))
		require.NoError(t, err)
		t.Cleanup(func() { _ = p.Close() })
		return p
	}
	try := func() error {
		p := open(master.Addr())
		defer p.Close()
		_, err := p.TryLock(t.Context(), "a")
		return err
	}
	require.NoError(t, try())
	for _, replica := range g.Replicas() {
		require.NoError(t, replica.Promote())
		require.NoError(t, g.AwaitWhole())
		require.NoError(t, harness.Poll(10*time.Second, try), "one replica of two costs a wait")
	}

	require.NoError(t, first.Promote())
	require.NoError(t, second.Follow(first))
	l, err := open(first.Addr()).Lock(t.Context(), "a")
	require.NoError(t, err)
	require.NoError(t, g.AwaitWhole())
	require.True(t, l.Valid())
	require.ErrorIs(t, try(), redlock.ErrNoQuorum, "two owners")
	require.NoError(t, harness.Poll(time.Minute, try))
	require.False(t, l.Valid(), "two owners")
}
