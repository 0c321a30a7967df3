package sentinel

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/resp"
	"github.com/stretchr/testify/require"
)

// fake is a Sentinel with one reply to SENTINEL. The zero value is dead.
type fake struct {
	reply    string
	after    time.Duration
	password string
}

var frozen = fake{reply: "-ERR too late\r\n", after: time.Hour}

func naming(host string, after time.Duration) fake {
	return fake{reply: fmt.Sprintf("*2\r\n$%d\r\n%s\r\n$4\r\n6379\r\n", len(host), host), after: after}
}

func (f fake) serve(ctx context.Context, c net.Conn) {
	defer c.Close()
	in, loggedIn := bufio.NewReader(c), f.password == ""
	for {
		args, err := resp.ReadCommand(in)
		if err != nil {
			return
		}
		reply := "-ERR unknown command\r\n"
		switch name := strings.ToLower(args[0]); {
		case name == "auth" && args[len(args)-1] == f.password:
			reply, loggedIn = "+OK\r\n", true
		case name == "auth":
			reply = "-WRONGPASS invalid username-password pair\r\n"
		case !loggedIn:
			reply = "-NOAUTH Authentication required.\r\n"
		case name == "sentinel":
			reply = f.reply
			select {
			case <-time.After(f.after):
			case <-ctx.Done():
			}
		}
		_, _ = io.WriteString(c, reply)
	}
}

// watchedBy returns options for Sentinels s0, s1 and so on, and where they note the other address that was dialled last.
func watchedBy(t *testing.T, sentinels ...fake) (o *redis.FailoverOptions, dialled *string) {
	o, dialled = &redis.FailoverOptions{MasterName: "locks"}, new(string)
	byAddr := map[string]fake{}
	for i, f := range sentinels {
		addr := fmt.Sprintf("s%d:26379", i)
		o.SentinelAddrs, byAddr[addr] = append(o.SentinelAddrs, addr), f
	}
	o.Dialer = func(_ context.Context, _, addr string) (net.Conn, error) {
		near, far := net.Pipe()
		switch f, isSentinel := byAddr[addr]; {
		case !isSentinel:
			*dialled = addr
		case f.reply == "":
			return nil, errors.New("connection refused")
		default:
			go f.serve(t.Context(), far)
		}
		return near, nil
	}
	return o, dialled
}

func TestADialReachesTheMasterThatMostSentinelsName(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		sentinels []fake
		takes     time.Duration
	}{
		"one":                  {[]fake{naming("new", ms)}, ms},
		"one frozen":           {[]fake{frozen, naming("new", ms), naming("new", 2*ms)}, 2 * ms},
		"two frozen":           {[]fake{frozen, frozen, naming("new", ms)}, ms + stragglerWait},
		"two dead":             {[]fake{{}, {}, naming("new", ms)}, ms},
		"the fastest is stale": {[]fake{naming("old", ms), naming("new", 5*ms), naming("new", 9*ms)}, 9 * ms},
		"one speaks nonsense":  {[]fake{{reply: "*1\r\n$1\r\nx\r\n"}, naming("new", ms)}, ms},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o, dialled := watchedBy(t, c.sentinels...)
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

func TestAFailedDialSaysWhatIsWrongWithEachSentinel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, _ := watchedBy(t, fake{}, frozen, fake{reply: "*-1\r\n"}, fake{reply: "-ERR unknown command 'sentinel'\r\n"}, fake{reply: "+\r\n", password: "x"})
		_, err := Options(o).Dialer(t.Context(), "", "")
		for _, part := range []string{`master "locks"`, "s0:26379: connection refused", "s1:26379: no answer in time", "s2:26379: it watches no master",
			"s3:26379: it is not a Sentinel", "s4:26379: it refuses the login"} {
			require.ErrorContains(t, err, part)
		}
	})
}

func TestSentinelsGetTheirOwnPassword(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := naming("new", 0)
		f.password = "theirs"
		o, _ := watchedBy(t, f)
		o.SentinelPassword, o.Password = "theirs", "the master's"
		_, err := Options(o).Dialer(t.Context(), "", "")
		require.NoError(t, err)
	})
}
