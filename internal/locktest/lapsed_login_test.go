package locktest

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	. "github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

// dialReports is what an operator is told about new connections.
type dialReports struct {
	mu     sync.Mutex // guards events
	events []Event
}

func (r *dialReports) options() []Option {
	note := func(e Event) {
		r.mu.Lock()
		defer r.mu.Unlock()
		if e.Node != "" { // a pool of one node warns of that
			r.events = append(r.events, e)
		}
	}
	return []Option{WithLogger(nil), WithObserver(Observer{Warning: note, NodeLost: note, NodeBack: note})}
}

// take returns the events since the last call.
func (r *dialReports) take() (events []Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	events, r.events = r.events, nil
	return events
}

const wrongPassword = "WRONGPASS invalid username-password pair or user is disabled."

func TestALapsedPasswordIsReportedOnceWhileItsConnectionLasts(t *testing.T) {
	setUps := map[string]func(*testing.T) (Peers, redis.UniversalClient){
		"a server": func(t *testing.T) (Peers, redis.UniversalClient) {
			ps := blankPeers(t, 1)
			o := ps[0].Options()
			o.Password = "secret"
			return ps, redis.NewClient(o)
		},
		"a cluster": func(t *testing.T) (Peers, redis.UniversalClient) {
			c := newShards(t, 3, 1)
			return c.peers(), redis.NewClusterClient(&redis.ClusterOptions{Addrs: c.Addrs()[:1], Dialer: c.Dial, Password: "secret"})
		},
	}
	inBubbles(t, setUps, func(t *testing.T, _ string, setUp func(*testing.T) (Peers, redis.UniversalClient)) {
		var reports dialReports
		ps, client := setUp(t)
		p, err := NewUniversal([]redis.UniversalClient{client}, append(reports.options(), WithBestEffort())...)
		require.NoError(t, err)
		t.Cleanup(func() { _, _ = p.Close(), client.Close() })
		busy(t, p)

		for range 2 {
			ps.fail("hello", wrongPassword)
			ps.fail("auth", wrongPassword)
			time.Sleep(50 * time.Second)
			events := reports.take()
			require.Len(t, events, 1, "nobody is told")
			require.NotEmpty(t, events[0].Node)
			require.ErrorContains(t, events[0].Err, "new connections fail: WRONGPASS")
			require.NotContains(t, events[0].Err.Error(), "secret")
			time.Sleep(5 * time.Minute)
			require.Empty(t, reports.take(), "it is repeated")

			ps.fail("hello", "")
			ps.fail("auth", "")
			time.Sleep(3 * time.Second)
			events = reports.take()
			require.Len(t, events, 1)
			require.Equal(t, "node_back", events[0].Name)
		}
	})
}

func TestStatsShowFailingDialsOnlyBesideAConnection(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		dialsFail := func(p *Pool) (byNode []bool) {
			for _, n := range p.Stats().Nodes {
				byNode = append(byNode, n.DialsFail)
			}
			return byNode
		}
		z := newZone(ps)
		p := z.pool(t, WithLogger(nil))
		require.NoError(t, unlocked(p.Lock(bg, "a")))
		z.point(0, noSuchHost)
		time.Sleep(11 * time.Second)
		require.NotContains(t, dialsFail(p), true, "a short failure counts")
		time.Sleep(20 * time.Second)
		require.Equal(t, []bool{true, false, false}, dialsFail(p))

		// An idle pool would never see the repair.
		time.Sleep(2 * time.Minute)
		z.point(0, ps[0].Dial)
		require.NotContains(t, dialsFail(p), true, "the pool is idle")
		busy(t, p)
		time.Sleep(time.Second)
		require.True(t, p.Stats().Nodes[0].Connected)
		require.NotContains(t, dialsFail(p), true, "the pool has connected again")
	})
}

func TestLookupsThatFailForAMomentAreNotReported(t *testing.T) {
	faults := map[string]target{
		"no such host": noSuchHost,
		"no answer":    hanging,
		"a hang-up": func(context.Context, string, string) (net.Conn, error) {
			near, far := net.Pipe()
			return near, far.Close()
		},
	}
	inBubbles(t, faults, func(t *testing.T, _ string, fault target) {
		var reports dialReports
		ps := NewPeers(t, 1)
		z := newZone(ps)
		busy(t, z.pool(t, reports.options()...))
		for range 10 {
			z.point(0, fault)
			time.Sleep(11 * time.Second)
			z.point(0, ps[0].Dial)
			time.Sleep(8 * time.Second)
		}
		require.Empty(t, reports.take())
	})
}

func TestTheEndOfAStallDoesNotPassForTheEndOfFailingDials(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		var reports dialReports
		z := newZone(ps)
		busy(t, z.pool(t, reports.options()...))
		z.point(0, noSuchHost)
		time.Sleep(time.Minute)
		ps[:1].stall(2 * time.Second)
		time.Sleep(time.Minute)
		var names []string
		for _, e := range reports.take() {
			names = append(names, e.Name)
		}
		require.Equal(t, []string{"warning", "node_lost", "node_back", "warning"}, names)
	})
}
