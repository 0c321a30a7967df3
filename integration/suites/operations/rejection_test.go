package operations

import (
	"crypto/tls"
	"os"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	. "github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/testkit/scenario"
	"github.com/stretchr/testify/require"
)

func TestAServerThatRestartsWithoutOurUserIsReportedAgain(t *testing.T) {
	server, _ := servers.StartTLS(t, servers.NewCertificate(t))
	require.NoError(t, server.Client().Do(bg, "ACL", "SETUSER", "app", "on", ">secret", "~*", "+@all").Err())
	requireSecondReport(t, server, &redis.Options{Addr: server.Addr(), Username: "app", Password: "secret"}, "WRONGPASS")
}

func TestAServerThatRestartsWithAnotherCAIsReportedAgain(t *testing.T) {
	old, next := servers.NewCertificate(t), servers.NewCertificate(t)
	server, addr := servers.StartTLS(t, old)
	require.NoError(t, os.Rename(next.File, old.File))
	require.NoError(t, os.Rename(next.KeyFile, old.KeyFile))
	requireSecondReport(t, server, &redis.Options{Addr: addr, TLSConfig: &tls.Config{RootCAs: old.Roots}}, "--cacert")
}

// requireSecondReport restarts a server under a pool, whose second report of that outage has to
// contain these words.
func requireSecondReport(t *testing.T, server *servers.Server, o *redis.Options, words string) {
	var events scenario.Recorder
	client := redis.NewClient(o)
	defer client.Close()
	p, err := redlock.New([]*redis.Client{client}, redlock.WithBestEffort(), redlock.WithLogger(nil), redlock.WithObserver(events.Observer()))
	require.NoError(t, err)
	defer p.Close()
	Eventually(t, "the first lock", func() error { return Unlocked(p.TryLock(bg, "a")) })
	earlier := len(events.Of("node_lost")) // on a busy machine

	server.Kill()
	Until(t, "the outage is reported", func() bool { return len(events.Of("node_lost")) > earlier })
	server.Restart()
	Until(t, "the new cause is reported", func() bool { return len(events.Of("node_lost")) > earlier+1 })
	require.ErrorContains(t, events.Of("node_lost")[earlier+1].Err, words)
}
