package locktest

import (
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/permit"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/testkit/fakepool"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/redlock/redlock/internal/token"
	"github.com/stretchr/testify/require"
)

// Peers are the fake servers of a test. Its methods inject a fault into each.
type Peers fakepool.Peers

func NewPeers(t *testing.T, n int) Peers { return fakepool.NewPeers(t, n) }

type Clock = fakepool.Clock

var (
	NewPeer       = fakepool.NewPeer
	ClientOptions = fakepool.ClientOptions
)

// blankPeers are servers that have no marker.
func blankPeers(t *testing.T, n int) Peers {
	ps := NewPeers(t, n)
	ps.flush()
	return ps
}

// farPeers are 20 ms away, and work for a while at each request.
func farPeers(t *testing.T, work time.Duration) Peers {
	// The peers still work at what a closed pool has sent.
	t.Cleanup(func() { time.Sleep(5 * time.Second) })
	ps := NewPeers(t, 3)
	for _, x := range ps {
		x.Do(func() { x.Delay, x.Work = 20*time.Millisecond, work })
	}
	return ps
}

// slowly gives the peers a round trip, so that loops take time.
func slowly(ps Peers) {
	ps.delay(100 * time.Microsecond)
}

func (ps Peers) freeze()              { ps.each((*peer.Faulty).Freeze) }
func (ps Peers) thaw()                { ps.each((*peer.Faulty).Thaw) }
func (ps Peers) refuse()              { ps.each((*peer.Faulty).Refuse) }
func (ps Peers) accept()              { ps.each((*peer.Faulty).Accept) }
func (ps Peers) flush()               { ps.each((*peer.Faulty).Flush) }
func (ps Peers) cut()                 { ps.each((*peer.Faulty).Cut) }
func (ps Peers) vanish()              { ps.each((*peer.Faulty).Vanish) }
func (ps Peers) speed(rate float64)   { ps.each(func(x *peer.Faulty) { x.Speed(rate) }) }
func (ps Peers) blackHole(on bool)    { ps.each(func(x *peer.Faulty) { x.SetBlackHole(on) }) }
func (ps Peers) step(d time.Duration) { ps.each(func(x *peer.Faulty) { x.Step(d) }) }

func (ps Peers) delay(roundTrip time.Duration) {
	ps.locked(func(x *peer.Faulty) { x.Delay = roundTrip })
}
func (ps Peers) fail(command, reply string) {
	ps.locked(func(x *peer.Faulty) { x.Errs[command] = reply })
}
func (ps Peers) set(key string, v peer.Value) { ps.locked(func(x *peer.Faulty) { x.Keys[key] = v }) }
func (ps Peers) lag(d time.Duration)          { ps.locked(func(x *peer.Faulty) { x.Lag = d }) }
func (ps Peers) dropReply(op string)          { ps.locked(func(x *peer.Faulty) { x.Drop = op }) }
func (ps Peers) del(key string)               { ps.locked(func(x *peer.Faulty) { delete(x.Keys, key) }) }

// setFor sets a key that expires by each peer's own clock.
func (ps Peers) setFor(key, value string, ttl time.Duration) {
	ps.locked(func(x *peer.Faulty) { x.Keys[key] = peer.Value{S: value, Expires: x.Now().Add(ttl)} })
}

// stagger gives each peer a round trip that is a step longer than that of the one before.
func (ps Peers) stagger(first, step time.Duration) {
	for i, x := range ps {
		x.Do(func() { x.Delay = first + time.Duration(i)*step })
	}
}

// stall freezes the servers for d, from now on.
func (ps Peers) stall(d time.Duration) {
	ps.freeze()
	time.AfterFunc(d, ps.thaw)
}

// bounce restarts the peers empty, each so long after the one before, and returns when all are up.
func (ps Peers) bounce(downtime, apart time.Duration) {
	var wg sync.WaitGroup
	for i, x := range ps {
		wg.Go(func() {
			time.Sleep(time.Duration(i) * apart)
			x.Refuse()
			time.Sleep(downtime)
			x.Reboot(false)
			x.Accept()
		})
	}
	wg.Wait()
}

// startWaiting restarts the peers empty, and gives pools the time to notice.
func (ps Peers) startWaiting() {
	synctest.Wait()
	ps.bounce(0, 0)
	time.Sleep(3 * time.Second)
}

// moveClocks steps the peers' clocks at once. To a pool, that looks like a pause of its own
// machine.
func moveClocks(ps Peers, d time.Duration) {
	synctest.Wait()
	for _, x := range ps {
		x.Step(d)
	}
}

// ourPause has all nodes' clocks go on at one moment: a reading between two of them would show a
// step of the nodes'.
func ourPause(ps Peers, d time.Duration) {
	all := func() {
		for _, x := range ps {
			x.Clock += d
		}
	}
	for _, x := range ps {
		inner := all
		all = func() { x.Do(inner) }
	}
	all()
}

func (ps Peers) each(f func(*peer.Faulty)) {
	for _, x := range ps {
		f(x)
	}
}

// locked calls f for each peer, with that peer's mutex held.
func (ps Peers) locked(f func(*peer.Faulty)) {
	for _, x := range ps {
		x.Do(func() { f(x) })
	}
}

// owners counts the peers on which key holds the token.
func owners(ps Peers, key, token string) int {
	n := 0
	for _, p := range ps {
		if p.Owner(key) == token {
			n++
		}
	}
	return n
}

// dropKeys deletes a peer's lock keys. Unlike a flush it leaves the marker, so the peer keeps its
// vote.
func dropKeys(p *peer.Faulty) { p.Do(func() { clear(p.Keys) }) }

// sum adds up a count of all peers.
func (ps Peers) sum(count func(*peer.Faulty) int) (n int) {
	ps.locked(func(x *peer.Faulty) { n += count(x) })
	return n
}

func leftovers(ps Peers) int   { return ps.sum((*peer.Faulty).Live) }    // keys
func places(ps Peers) int      { return ps.sum((*peer.Faulty).Waiting) } // in queues
func connections(ps Peers) int { return ps.sum((*peer.Faulty).Connections) }

// dials counts all connections that were tried.
func dials(ps Peers) int { return ps.sum(func(x *peer.Faulty) int { return x.Dials }) }

// uploads counts how often the peers were sent the lock script.
func uploads(ps Peers) int { return ps.sum(func(x *peer.Faulty) int { return x.Uploads }) }

func counts(ps Peers, name string) int {
	return ps.sum(func(x *peer.Faulty) int { return x.Counts[name] })
}

// commands counts all that the peers were asked.
func commands(ps Peers) (n int) {
	ps.locked(func(x *peer.Faulty) {
		for _, c := range x.Counts {
			n += c
		}
	})
	return n
}

// revokeOn puts an operator's mark in the place of the lock's token.
func revokeOn(ps Peers, l *Lock, resource string) {
	for _, x := range ps {
		x.Do(func() {
			mark := strings.Repeat("!", 14) + token.ID(l.Token()) + strings.TrimPrefix(l.Token(), protocol.ReaderMark)[22:]
			x.Keys["lock:"+resource] = peer.Value{S: mark, Expires: x.Keys["lock:"+resource].Expires}
		})
	}
}

// deleteOn deletes a resource's key, and leaves the nodes their votes.
func deleteOn(ps Peers, _ *Lock, resource string) {
	ps.del("lock:" + resource)
}

var waysToLose = map[LossReason]func(Peers, *Lock, string){LossRevoked: revokeOn, LossTaken: deleteOn}

// occupyPermits gives permits of "a" to a holder that sends nothing.
func occupyPermits(ps Peers, from, to int, ttl time.Duration) {
	for i := from; i < to; i++ {
		ps.setFor("lock:"+permit.Name("a", i), "theirs", ttl)
	}
}

// requireExpiry checks when "a" expires on each of the peers.
func requireExpiry(t *testing.T, ps Peers, want time.Time) {
	t.Helper()
	synctest.Wait()
	for _, x := range ps {
		keys, _ := x.Snapshot()
		require.WithinDuration(t, want, keys["lock:a"].Expires, 100*time.Millisecond, "the expiry on %s", x.Name)
	}
}

// afterLookups returns when the first server has just got a lookup, so that none comes for a while.
func afterLookups(ps Peers) {
	before, end := dials(ps[:1]), time.Now().Add(restAfter)
	for dials(ps[:1]) == before && time.Now().Before(end) {
		time.Sleep(100 * time.Millisecond)
	}
}
