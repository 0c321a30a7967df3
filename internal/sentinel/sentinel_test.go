package sentinel

import (
	"context"
	"fmt"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/dialtrace"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/stretchr/testify/require"
)

const (
	ms       = time.Millisecond
	patience = defaultDialTimeout / 2
	gone     = maxSilence + ms
)

type (
	fake     = peer.Sentinel
	silences = []time.Duration
)

var (
	dead   = fake{}
	frozen = stale(time.Hour)
	cutOff = hearing(stale(ms), silences{gone, gone}, silences{0, gone})
)

func stale(delay time.Duration) fake   { return fake{Master: "old:6379", Epoch: 1, Delay: delay} }
func current(delay time.Duration) fake { return fake{Master: "new:6379", Epoch: 2, Delay: delay} }

func hearing(f fake, others, replicas silences) fake {
	f.Others, f.Replicas = others, replicas
	return f
}

func replying(f fake, reply string, subcommands ...string) fake {
	f.Raw = map[string]string{}
	for _, name := range subcommands {
		f.Raw[name] = reply
	}
	return f
}

func restricted(f fake) fake {
	return replying(f, "-NOPERM denied\r\n", "master", "sentinels", "replicas")
}
func broken(reply string) fake { return replying(stale(0), reply, "get-master-addr-by-name") }

// watchedBy returns options for Sentinels s0, s1 and so on, and where they note the other address
// that was dialled last.
func watchedBy(sentinels ...fake) (o *redis.FailoverOptions, dialled *string) {
	o, dialled = &redis.FailoverOptions{MasterName: "locks"}, new(string)
	for i := range sentinels {
		o.SentinelAddrs = append(o.SentinelAddrs, fmt.Sprintf("s%d:26379", i))
	}
	o.Dialer = func(ctx context.Context, _, addr string) (net.Conn, error) {
		if i := slices.Index(o.SentinelAddrs, addr); i >= 0 {
			return peer.DialSentinel(ctx, func() fake { return sentinels[i] })
		}
		*dialled = addr
		near, _ := net.Pipe()
		return near, nil
	}
	return o, dialled
}

func TestADialReachesTheMasterThatMostSentinelsName(t *testing.T) {
	haunted := hearing(current(ms), silences{0, 0, gone, gone, gone, gone}, silences{0, gone})
	for name, c := range map[string]struct {
		sentinels []fake
		takes     time.Duration
	}{
		"one":                              {[]fake{current(ms)}, ms},
		"one that is very far":             {[]fake{current(patience + ms)}, patience + ms},
		"one that tells only the address":  {[]fake{restricted(current(ms))}, ms},
		"one frozen":                       {[]fake{frozen, current(ms), current(2 * ms)}, 2 * ms},
		"one speaks nonsense":              {[]fake{broken("*1\r\n$1\r\nx\r\n"), current(ms)}, ms},
		"two frozen":                       {[]fake{frozen, frozen, current(ms)}, patience},
		"two dead, but no replica":         {[]fake{dead, dead, hearing(current(ms), silences{gone, gone}, silences{0, 0})}, ms},
		"the nearest is stale":             {[]fake{stale(ms), current(61 * ms), current(2 * time.Second)}, 2 * time.Second},
		"one stale and one dead":           {[]fake{stale(ms), dead, current(61 * ms)}, 61 * ms},
		"one stale and one frozen":         {[]fake{stale(ms), frozen, current(61 * ms)}, patience},
		"a minority has a higher epoch":    {[]fake{{Master: "forced:6379", Epoch: 3}, current(ms), current(ms)}, ms},
		"no majority and no epochs":        {[]fake{restricted(stale(0)), restricted(current(ms)), restricted(current(ms)), dead, dead}, ms},
		"a pair disagrees":                 {[]fake{hearing(stale(ms), silences{0}, nil), current(61 * ms)}, 61 * ms},
		"a pair has lost a host":           {[]fake{dead, hearing(current(ms), silences{gone}, silences{gone})}, ms},
		"two of three listed, one frozen":  {[]fake{frozen, hearing(current(ms), silences{0, gone}, silences{gone})}, ms},
		"two of three listed, one cut off": {[]fake{cutOff, current(61 * ms)}, 61 * ms},
		"many former Sentinels":            {[]fake{haunted, haunted, frozen}, ms},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o, dialled := watchedBy(c.sentinels...)
				opts, start := Options(o), time.Now()
				_, err := opts.Dialer(t.Context(), opts.Network, opts.Addr)
				require.NoError(t, err)
				require.Equal(t, "new:6379", *dialled)
				require.Equal(t, c.takes, time.Since(start))
				require.Equal(t, "locks@s0:26379", opts.Addr)
			})
		})
	}
}

func TestSlowDNSDoesNotLetTheNearestSentinelDecide(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, dialled := watchedBy(stale(ms), current(61*ms), current(61*ms))
		dial := o.Dialer
		o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if err := peer.Resolve(ctx, 6*time.Second); err != nil {
				return nil, err
			}
			return dial(ctx, network, addr)
		}
		ctx, cancel := dialtrace.WithTimeout(t.Context(), defaultDialTimeout)
		defer cancel()
		trace := dialtrace.Trace{Patience: time.Hour, OnConnect: func() {}}
		_, err := Options(o).Dialer(trace.Attach(ctx), "", "")
		require.NoError(t, err)
		require.Equal(t, "new:6379", *dialled, "a stale Sentinel has decided alone")
	})
}

func TestSentinelsThatAreCutOffLeadNowhere(t *testing.T) {
	for name, sentinels := range map[string][]fake{
		"one listed":             {cutOff},
		"two listed":             {cutOff, cutOff},
		"the others refuse":      {cutOff, dead, dead},
		"the others are silent":  {cutOff, frozen, frozen},
		"a replica was promoted": {replying(cutOff, "*1\r\n*2\r\n+role-reported\r\n+master\r\n", "replicas")},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o, _ := watchedBy(sentinels...)
				_, err := Options(o).Dialer(t.Context(), "", "")
				require.ErrorContains(t, err, "may have missed a failover")
			})
		})
	}
}

// A node makes short tries beside its first one.
func TestAShortDialDoesNotSettleForTheNearestSentinel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, dialled := watchedBy(stale(ms), current(time.Second), current(time.Second))
		ctx, cancel := context.WithTimeout(t.Context(), 250*ms)
		defer cancel()
		_, err := Options(o).Dialer(ctx, "", "")
		require.Empty(t, *dialled)
		require.ErrorContains(t, err, "s0:26379: it names old:6379; s1:26379: no answer in time")
	})
}

func TestASentinelThatIsListedTwiceVotesOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, dialled := watchedBy(stale(0), current(ms))
		o.SentinelAddrs = append(o.SentinelAddrs, o.SentinelAddrs[0])
		_, err := Options(o).Dialer(t.Context(), "", "")
		require.NoError(t, err)
		require.Equal(t, "new:6379", *dialled)
	})
}

func TestAFailedDialSaysWhatIsWrongWithEachSentinel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, _ := watchedBy(dead, frozen, broken("*-1\r\n"), broken("-ERR unknown command 'sentinel'\r\n"), fake{Master: "new:6379", Password: "x"})
		_, err := Options(o).Dialer(t.Context(), "", "")
		for _, part := range []string{`master "locks"`, "s0:26379: connection refused", "s1:26379: no answer in time", "s2:26379: it watches no master",
			"s3:26379: it is not a Sentinel", "s4:26379: it refuses the login"} {
			require.ErrorContains(t, err, part)
		}
	})
}

func TestSentinelsGetTheirOwnPassword(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, _ := watchedBy(fake{Master: "new:6379", Password: "theirs"})
		o.SentinelPassword, o.Password = "theirs", "the master's"
		_, err := Options(o).Dialer(t.Context(), "", "")
		require.NoError(t, err)

		o.SentinelPassword, o.Password = o.Password, o.SentinelPassword
		_, err = Options(o).Dialer(t.Context(), "", "")
		require.ErrorContains(t, err, "it refuses the login")
	})
}
