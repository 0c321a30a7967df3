package operations

import (
	"crypto/tls"
	"strconv"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	. "github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/stretchr/testify/require"
)

func TestAShortLivedPoolCostsAServerThatHasTheScriptLittleTraffic(t *testing.T) {
	s := oneProcess(t)
	MarkCleared(t, []*redis.Client{s.Client()})
	traffic := func() (bytes int) {
		for _, field := range []string{"total_net_input_bytes", "total_net_output_bytes"} {
			n, err := strconv.Atoi(Info(s.Client(), "stats", field))
			require.NoError(t, err)
			bytes += n
		}
		return bytes
	}
	costOf := func(f func()) int {
		before := traffic()
		f()
		return traffic() - before
	}
	run := func() {
		p := guarded(t, s.URL())
		Succeeds(t, Unlocked(p.TryLock(bg, "a")))
		Succeeds(t, p.Close())
	}
	require.Greater(t, costOf(run), 24_000, "the first pool uploads the script")
	cost := costOf(run) - costOf(func() {})
	t.Logf("a new pool, one pair and Close: %d bytes", cost)
	info := len(s.Client().Info(bg).Val()) // 5 kB, and more with each version
	require.LessOrEqual(timing.Sensitive(t), cost-info, 2_500)
}

func TestACredentialThatLapsesIsReportedWhileItsConnectionLasts(t *testing.T) {
	SkipIfShort(t)
	lapses := map[string]func(*testing.T) (_ *redis.Options, lapse func()){
		"WRONGPASS": func(t *testing.T) (*redis.Options, func()) {
			s := oneProcess(t)
			require.NoError(t, s.Client().Do(bg, "ACL", "SETUSER", "u", "on", ">old", "~*", "+@all").Err())
			return &redis.Options{Addr: s.Addr(), Username: "u", Password: "old"}, func() {
				require.NoError(t, s.Client().Do(bg, "ACL", "SETUSER", "u", "<old", ">new").Err())
			}
		},
		"renew its certificate": func(t *testing.T) (*redis.Options, func()) {
			cert := servers.NewCertificateFor(t, 10*time.Second)
			_, addr := servers.StartTLS(t, cert)
			return &redis.Options{Addr: addr, TLSConfig: &tls.Config{RootCAs: cert.Roots}}, func() {}
		},
	}
	for cause, setUp := range lapses {
		t.Run(cause, func(t *testing.T) {
			t.Parallel()
			options, lapse := setUp(t)
			client, warnings := redis.NewClient(options), make(chan error, 16)
			defer client.Close()
			p, err := redlock.New([]*redis.Client{client}, redlock.WithBestEffort(), redlock.WithLogger(nil),
				redlock.WithObserver(redlock.Observer{Warning: func(e redlock.Event) { warnings <- e.Err }}))
			require.NoError(t, err)
			defer p.Close()
			l := MustLock(t, p)
			lapse()
			select {
			case warning := <-warnings:
				require.Regexp(t, "new connections fail.*"+cause, warning)
			case <-time.After(time.Minute):
				require.Fail(t, "nobody is told")
			}
			Succeeds(t, l.Unlock(bg))
		})
	}
}
