package node

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/stretchr/testify/require"
)

func (n *Node) askKeys(v *voter, o protocol.Op, name string, keys int) {
	q := question(o, name, name)
	for i := 1; i < keys; i++ {
		q.Keys, q.Stripes = append(q.Keys, fmt.Sprint(name, "/", i)), append(q.Stripes, "0")
	}
	n.Submit(&Request{Handler: ballotOf{v, name}, Question: q})
	n.Wake()
}

// The round trip goes from 20 to 160 ms under steady traffic. The server is as fast as ever.
func TestALongerRouteDoesNotCollapseTheLimitForGood(t *testing.T) {
	for name, c := range map[string]struct {
		op   protocol.Op
		keys int
	}{"acquires": {protocol.Acquire, 1}, "acquires of three keys": {protocol.Acquire, 3}, "renewals": {protocol.Renew, 1}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				t.Cleanup(func() { time.Sleep(5 * time.Second) }) // for the bytes under way
				p, v := newServer(t), &voter{want: true}
				n := startNode(t, p)
				p.Do(func() { p.Delay, p.Work = 20*time.Millisecond, 10*time.Microsecond })
				for i := range 1200 { // 1 000 requests a second, for 12 s
					if i == 100 {
						p.Do(func() { p.Delay = 160 * time.Millisecond })
					}
					for k := range 10 {
						n.askKeys(v, c.op, fmt.Sprint("k", (i*10+k)%500), c.keys)
					}
					time.Sleep(10 * time.Millisecond)
				}
				require.Less(t, n.Counts().Queued, 500)
			})
		})
	}
}

// The limit was learnt while the server had no other client. Now it needs 100 µs for a request:
// 0.1 s for a full pipeline.
func TestAnOldLimitDoesNotTimeOutAServerThatAnswers(t *testing.T) {
	withNode(t, func(t *testing.T, p *peer.Faulty, n *Node, v *voter) {
		burst := func(work time.Duration, size int) {
			p.Do(func() { p.Delay, p.Work = time.Millisecond, work })
			for i := range size {
				n.Submit(&Request{Handler: ballotOf{v, "t"}, Question: question(protocol.Release, fmt.Sprint("k", i), "t")})
			}
			n.Wake()
			time.Sleep(2 * time.Second)
		}
		burst(3*time.Microsecond, 16000)
		time.Sleep(time.Minute)
		burst(100*time.Microsecond, 8000)
		require.Zero(t, n.Counts().Timeouts)
	})
}

// The server needs the same time for each request, and answers the least limit well within the node
// timeout.
func TestASlowServerIsNotTimedOutAgainAndAgain(t *testing.T) {
	for _, work := range []time.Duration{2 * ms, 5 * ms, 6 * ms} {
		t.Run(work.String(), func(t *testing.T) {
			withNode(t, func(t *testing.T, p *peer.Faulty, n *Node, v *voter) {
				t.Cleanup(func() { time.Sleep(5 * time.Second) })
				n.ask(v, protocol.Acquire, "a", "a")
				time.Sleep(time.Second)
				p.Do(func() { p.Delay, p.Work = ms, work })
				var early uint64
				for i := range 200 { // 100 wait at any time, for 20 s
					for k := n.Counts().Queued; k < 100; k++ {
						n.Submit(&Request{Handler: ballotOf{v, "t"}, Question: question(protocol.Acquire, fmt.Sprint("k", k), "t")})
					}
					n.Wake()
					time.Sleep(100 * ms)
					if i == 50 {
						early = n.Counts().Timeouts
					}
				}
				require.Zero(t, n.Counts().Timeouts-early, "timeouts after the first 5 s")
			})
		})
	}
}

// A new pool's first burst, at 160 ms.
func TestTheFirstBurstOnADistantNodeDoesNotShrinkTheLimit(t *testing.T) {
	took := func(warm bool) (d time.Duration) {
		withNode(t, func(t *testing.T, p *peer.Faulty, n *Node, v *voter) {
			t.Cleanup(func() { time.Sleep(5 * time.Second) })
			p.Do(func() { p.Delay = 160 * ms })
			n.voters.Gate.Start()
			n.Wake()
			for i := 0; i < 3000 && !n.Counts().Connected; i++ {
				time.Sleep(ms)
			}
			if warm {
				time.Sleep(3 * time.Second)
			}
			began := time.Now()
			for i := range 800 {
				n.Submit(&Request{Handler: ballotOf{v, "t"}, Question: question(protocol.Acquire, fmt.Sprint("k", i), "t")})
			}
			n.Wake()
			for i := 0; i < 1000 && len(v.all()) < 800; i++ {
				time.Sleep(10 * ms)
			}
			d = time.Since(began)
		})
		return d
	}
	cold, warm := took(false), took(true)
	require.LessOrEqual(t, cold, warm+200*ms)
}
