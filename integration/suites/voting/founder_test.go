package voting

import (
	"net/url"
	"testing"

	. "github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/voters"
	"github.com/stretchr/testify/require"
)

func TestAClientThatListsOneServerThreeTimesChangesNothing(t *testing.T) {
	r := NewRigWith(t, []servers.Option{servers.WithUnixSocket()}, Processes)
	s := r.Server(0)
	at, err := url.Parse(s.URL())
	require.NoError(t, err)
	require.NoError(t, voters.Init(bg, r.Clients()[:1], "lock:"))
	before := s.Client().HGetAll(bg, StateKey).Val()

	wrong := r.Open([]string{s.URL(), "redis://localhost:" + at.Port(), s.SocketURL()})
	RequireNoQuorum(t, wrong, "a")
	Succeeds(t, wrong.Close())
	require.Equal(t, before, s.Client().HGetAll(bg, StateKey).Val())
	Succeeds(t, Unlocked(r.Open([]string{s.URL()}).TryLock(bg, "a")))
}
