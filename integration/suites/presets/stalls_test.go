//go:build linux

package presets

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/harness"
	"github.com/redlock/redlock/integration/harness/judge"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/testkit/relay"
	"github.com/stretchr/testify/require"
)

// A stall of a little more than the node timeout makes a server execute a request just after its
// pool has given up on it. At a random moment a stall meets few kinds of call, and hardly ever the
// one request of a command. So here each kind in turn sets it off.
func TestAStallThatMeetsAnyKindOfCallCausesNoFalseRefusal(t *testing.T) {
	t.Parallel()
	long(t)
	for name, nodes := range map[string]int{"best effort": 1, "one server": 1, "three servers": 3} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			workload := &harness.Everyday{Command: command(t), BestEffort: name == "best effort"}
			site := harness.Standalone{Timing: harness.Defaults, Nodes: nodes, Fresh: workload.BestEffort, Provider: servers.NeedsProcesses(t),
				Options: []servers.Option{harness.WithAccount(), servers.WithAOF()}}.Start(t)
			wire := newTripwire(t, site)
			var steps []harness.Step
			for _, d := range []time.Duration{280 * ms, 330 * ms, 400 * ms} {
				for _, resource := range workload.Resources() {
					steps = append(steps, harness.Step{Fault: wire.stall(resource, d)})
				}
			}
			ours, _ := harness.Record(t, site, harness.InOrder(steps...), workload).Split(harness.Redsync)
			harness.Judge(t, ours, judge.Complete())
		})
	}
}

// tripwire stands between the clients and the servers of a site, and reads the requests.
type tripwire struct {
	armed atomic.Pointer[trap] // nil: requests pass
}

// trap holds back the requests for a resource until the servers stand still.
type trap struct {
	resource []byte
	sprung   context.CancelFunc
	frozen   chan struct{}
}

// newTripwire changes the site's URLs.
func newTripwire(t *testing.T, site *harness.Site) *tripwire {
	wire := new(tripwire)
	for i, n := range site.Nodes {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		t.Cleanup(relay.Serve(tappedListener{l, wire}, relay.To(n.Server().Addr), nil))
		site.URLs[i] = "redis://" + l.Addr().String()
	}
	return wire
}

// stall returns a fault that waits for a request for a resource whose name begins like that, and
// freezes all servers before it arrives.
func (wire *tripwire) stall(resource string, d time.Duration) *harness.Fault {
	freeze := harness.Find("freeze")
	return &harness.Fault{Name: fmt.Sprintf("stall of %v at %s", d, resource), Effect: freeze.Effect,
		Inject: func(w *harness.World, s harness.Step) (func() error, error) {
			waiting, sprung := context.WithTimeout(w.T.Context(), time.Minute)
			defer sprung()
			trap := &trap{[]byte("lock:" + resource), sprung, make(chan struct{})}
			wire.armed.Store(trap)
			<-waiting.Done()
			thaw, err := freeze.Inject(w, s)
			wire.armed.Store(nil)
			close(trap.frozen)
			if errors.Is(waiting.Err(), context.DeadlineExceeded) {
				return thaw, errors.New("no such request came")
			}
			time.Sleep(d)
			return thaw, err
		}}
}

type tappedListener struct {
	net.Listener
	wire *tripwire
}

func (l tappedListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return tappedConn{c, l.wire}, err
}

type tappedConn struct {
	net.Conn
	wire *tripwire
}

func (c tappedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if trap := c.wire.armed.Load(); trap != nil && bytes.Contains(p[:n], trap.resource) {
		trap.sprung()
		<-trap.frozen
	}
	return n, err
}
