package locktest

import (
	"context"
	"crypto/tls"
	"net"
	"sync/atomic"
	"testing"
	"time"

	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/stretchr/testify/require"
)

// stoppable is a node behind a proxy that outlives it, such as a container's published port. Once
// the node is stopped, the proxy accepts connections and hangs up.
type stoppable struct {
	ps      Peers
	pool    *Pool
	stopped atomic.Bool
}

// onStoppables runs a test for each kind of node, with and without TLS. advice is what a hang-up
// can suggest.
func onStoppables(t *testing.T, f func(t *testing.T, s *stoppable, advice string)) {
	for _, kind := range []string{"plain", "cluster", "Sentinel URL", "replaced our failover"} {
		for advice, config := range map[string]*tls.Config{"wants TLS": nil, "wants a client certificate": {}} {
			runInBubble(t, kind+"/"+advice, func(t *testing.T) {
				s, k := &stoppable{ps: NewPeers(t, 1)}, clientKinds[kind]
				addr, dial := s.ps[0].Name, s.ps[0].Dial
				if k.inCluster {
					c := newShards(t, 3, 1)
					s.ps, addr, dial = c.peers(), c.Addrs()[0], c.Dial
				}
				options := k.options(addr)
				fields{"Dialer": s.proxy(dial), "TLSConfig": config}.set(options)
				var err error
				s.pool, err = k.pool(t, options, WithLogger(nil))
				require.NoError(t, err)
				defer s.pool.Close()
				f(t, s, advice)
			})
		}
	}
}

func (s *stoppable) proxy(dial target) target {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		switch {
		case s.stopped.Load():
			near, far := net.Pipe()
			return near, far.Close()
		case addr == sentinelAddr:
			return peer.DialSentinel(ctx, func() peer.Sentinel { return peer.Sentinel{Master: s.ps[0].Name} })
		}
		return dial(ctx, network, addr)
	}
}

// stop returns the reasons that a call and Check give for the stopped node.
func (s *stoppable) stop(t *testing.T) []string {
	s.stopped.Store(true)
	s.ps.cut()
	_, err := lockWithin(s.pool, 10*time.Second)
	require.ErrorIs(t, err, ErrNoQuorum)
	return []string{err.Error(), s.problem(t)}
}

func (s *stoppable) problem(t *testing.T) string {
	health, _ := s.pool.Check(bg)
	require.NotNil(t, health)
	return health.Nodes[0].Problem
}

func TestANodeThatHasOnlyEverHungUpGetsAdviceOnTLS(t *testing.T) {
	onStoppables(t, func(t *testing.T, s *stoppable, advice string) {
		for _, why := range s.stop(t) {
			require.Contains(t, why, advice)
		}
	})
}

func TestANodeThatHasAnsweredGetsNoAdviceWhenItHangsUp(t *testing.T) {
	onStoppables(t, func(t *testing.T, s *stoppable, _ string) {
		s.problem(t) // any connection counts
		for _, why := range s.stop(t) {
			require.Contains(t, why, "hung up without a reply")
			require.NotRegexp(t, "TLS|certificate|proxy", why)
		}
	})
}
