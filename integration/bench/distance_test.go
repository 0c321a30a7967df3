package bench

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/relay"
	"github.com/stretchr/testify/require"
)

// far returns URLs that lead to the same servers over a longer distance. A separate process relays the bytes, so that
// the callers under test do not slow it down.
func far(b testing.TB, urls []string, roundTrip time.Duration) []string {
	if roundTrip == 0 {
		return urls
	}
	var there []string
	for addr := range strings.FieldsSeq(start(b, contender{URLs: urls, RoundTrip: roundTrip}).hear()) {
		there = append(there, "redis://"+addr)
	}
	return there
}

// relay carries connections to the servers until its input ends.
func (c contender) relay(b testing.TB) {
	var addrs []string
	for _, u := range c.URLs {
		settings, err := redis.ParseURL(u)
		require.NoError(b, err)
		l, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(b, err)
		b.Cleanup(relay.Serve(l, relay.To(func() string { return settings.Addr }), relay.Fixed(c.RoundTrip/2)))
		addrs = append(addrs, l.Addr().String())
	}
	fmt.Println(strings.Join(addrs, " "))
	_, _ = bufio.NewReader(os.Stdin).ReadString('\n')
}

// BenchmarkDistance shows that the distance is no bottleneck: PINGs as long as our requests, sent without waiting for
// their answers.
func BenchmarkDistance(b *testing.B) {
	const n = 500_000
	urls := servers.Start(b, 1).URLs()
	ping := []byte("*2\r\n$4\r\nPING\r\n$300\r\n" + strings.Repeat("x", 300) + "\r\n")
	for _, roundTrip := range []time.Duration{0, 20 * time.Millisecond, 160 * time.Millisecond} {
		c, err := net.Dial("tcp", strings.TrimPrefix(far(b, urls, roundTrip)[0], "redis://"))
		require.NoError(b, err)
		began := time.Now()
		go func() {
			many := bytes.Repeat(ping, 100)
			for range n / 100 {
				_, _ = c.Write(many)
			}
		}()
		_, err = io.CopyN(io.Discard, c, int64(n*len("$300\r\n\r\n")+n*300))
		require.NoError(b, err)
		fmt.Printf("%v away: %.0f PINGs/s\n", roundTrip, n/time.Since(began).Seconds())
		require.NoError(b, c.Close())
	}
}
