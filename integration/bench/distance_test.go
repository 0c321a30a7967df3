package bench

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/testkit/relay"
	"github.com/stretchr/testify/require"
)

// distance is the round-trip time to each node, in milliseconds. A single value stands for all
// nodes.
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

// far returns URLs that lead to the same servers over a distance. A separate process relays the
// bytes, so that the callers under test do not slow it down.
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
	// Threads that look for work would take processor time from the client and the servers.
	runtime.GOMAXPROCS(1)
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

// punctual returns a fixed latency that also wakes the process when the bytes are due, so that the
// relay's timers fire on time. Otherwise each direction would take up to 1 ms longer, depending on
// the traffic. Its goroutine ends with the benchmark.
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
