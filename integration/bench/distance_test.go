package bench

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/testkit/relay"
	"github.com/stretchr/testify/require"
)

// distance is the round-trip time to each node, in milliseconds. A single value stands for all nodes.
type distance []int

// unequal has a quorum in the client's region, one node in the next region, and one overseas.
var unequal = distance{1, 2, 2, 20, 160}

func (d distance) to(node int) time.Duration { return time.Duration(d[node%len(d)]) * time.Millisecond }

func (d distance) longest() time.Duration { return time.Duration(slices.Max(d)) * time.Millisecond }

// String returns a name for a sub-benchmark.
func (d distance) String() string {
	if len(d) > 1 {
		return "unequal"
	}
	return fmt.Sprintf("%dms", d[0])
}

// route is a server behind the relay.
type route struct {
	Addr      string
	RoundTrip time.Duration
}

// far returns URLs that lead to the same servers over a distance. A separate process relays the bytes, so that the callers under test do
// not slow it down.
func far(b testing.TB, urls []string, d distance) []string {
	if d.longest() == 0 {
		return urls
	}
	var routes []route
	for i, u := range urls {
		routes = append(routes, route{hostPort(b, u), d.to(i)})
	}
	there := strings.Fields(start(b, contender{Routes: routes}).hear())
	require.Len(b, there, len(urls))
	for i, u := range urls {
		there[i] = strings.Replace(u, routes[i].Addr, there[i], 1)
	}
	return there
}

// relay carries connections to the servers until its input ends.
func (c contender) relay(b testing.TB) {
	runtime.GOMAXPROCS(1) // threads that look for work would take processor time from the client and the servers
	latencies := map[time.Duration]relay.Latency{}
	var addrs []string
	for _, r := range c.Routes {
		if latencies[r.RoundTrip] == nil {
			latencies[r.RoundTrip] = punctual(b, r.RoundTrip/2)
		}
		l, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(b, err)
		b.Cleanup(relay.Serve(l, relay.To(func() string { return r.Addr }), latencies[r.RoundTrip]))
		addrs = append(addrs, l.Addr().String())
	}
	fmt.Println(strings.Join(addrs, " "))
	_, _ = bufio.NewReader(os.Stdin).ReadString('\n')
}

// punctual returns a fixed latency that also wakes the process when the bytes are due, so that the relay's timers fire on time. Otherwise
// each direction would take up to 1 ms longer, depending on the traffic. Its goroutine ends with the benchmark.
func punctual(b testing.TB, oneWay time.Duration) relay.Latency {
	sleepUntil := newAlarm(b)
	due := make(chan time.Time, 1<<14)
	var waking sync.WaitGroup
	waking.Go(func() {
		for t := range due {
			sleepUntil(t)
		}
	})
	b.Cleanup(func() { close(due); waking.Wait() })
	return func() time.Duration {
		select {
		case due <- time.Now().Add(oneWay):
		default: // with so many bytes under way, the process does not sleep
		}
		return oneWay
	}
}

// BenchmarkDistance shows that the relay adds the round-trip time that it should, and is no bottleneck. It sends PINGs as long as our
// requests: first one at a time, then without waiting for their answers.
func BenchmarkDistance(b *testing.B) {
	const size, batch, batches = 300, 100, 2000
	ping := fmt.Appendf(nil, "*2\r\n$4\r\nPING\r\n$%d\r\n%s\r\n", size, strings.Repeat("x", size))
	answer := make([]byte, len("$300\r\n\r\n")+size)
	urls := servers.Start(b, 1).URLs()
	t := newTable("distance", "PING p50", "PING p90", "pipelined PINGs/s")
	for _, d := range []distance{{0}, {2}, {20}, {160}} {
		c, err := net.Dial("tcp", hostPort(b, far(b, urls, d)[0]))
		require.NoError(b, err)
		require.NoError(b, c.SetDeadline(time.Now().Add(time.Minute)))
		var took []time.Duration
		for end := time.Now().Add(time.Second); time.Now().Before(end); {
			began := time.Now()
			_, err = c.Write(ping)
			require.NoError(b, err)
			_, err = io.ReadFull(c, answer)
			require.NoError(b, err)
			took = append(took, time.Since(began))
		}

		began := time.Now()
		var writing sync.WaitGroup
		writing.Go(func() {
			many := bytes.Repeat(ping, batch)
			for range batches {
				_, _ = c.Write(many) // the reader notices a failure
			}
		})
		_, err = io.CopyN(io.Discard, c, int64(batches*batch*len(answer)))
		writing.Wait()
		require.NoError(b, err)
		t.add(d, quantile(took, 0.5), quantile(took, 0.9), batches*batch/(time.Since(began)-d.longest()).Seconds())
		require.NoError(b, c.Close())
	}
	t.print()
}
