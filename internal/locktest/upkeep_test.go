package locktest

import (
	"bytes"
	"context"
	"net"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/stretchr/testify/require"
)

// These tests count what a pool sends besides its callers' requests.

// sentTotals is what a pool has sent. wholeInfos are the calls of INFO without a section, to which
// a real server replies with 5 kB.
type sentTotals struct{ dials, commands, bytes, wholeInfos atomic.Int64 }

type meteredConn struct {
	net.Conn
	sent *atomic.Pointer[sentTotals]
}

func (c meteredConn) Write(b []byte) (int, error) {
	sent := c.sent.Load()
	sent.bytes.Add(int64(len(b)))
	sent.commands.Add(int64(1 + bytes.Count(b, []byte("\r\n*"))))
	sent.wholeInfos.Add(int64(bytes.Count(b, []byte("*1\r\n$4\r\ninfo\r\n"))))
	return c.Conn.Write(b)
}

// meteredPool returns a pool that has taken its first lock, and what it sends from then on.
func meteredPool(t *testing.T, x *peer.Faulty, opts ...Option) (*Pool, *sentTotals) {
	var sent atomic.Pointer[sentTotals]
	sent.Store(new(sentTotals))
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		sent.Load().dials.Add(1)
		c, err := x.Dial(ctx, network, addr)
		return meteredConn{c, &sent}, err
	}
	p := poolOf(t, []*redis.Options{{Addr: x.Name, Dialer: dial}}, append(opts, WithLogger(nil))...)
	warm(t, p)
	sent.Store(new(sentTotals))
	return p, sent.Load()
}

// reconnects are the events after which the next call needs a new connection.
var reconnects = map[string]func(*peer.Faulty){
	"an idle minute":         func(*peer.Faulty) { time.Sleep(2 * restAfter) },
	"a cut connection":       (*peer.Faulty).Cut,
	"a forgotten connection": (*peer.Faulty).Vanish,
}

func TestANewConnectionDoesNotUploadTheScriptAgain(t *testing.T) {
	inBubbles(t, reconnects, func(t *testing.T, _ string, event func(*peer.Faulty)) {
		x := blankPeers(t, 1)[0]
		p, sent := meteredPool(t, x, WithBestEffort())
		event(x)
		before := sent.bytes.Load()
		lockAndUnlock(t, p, "a")
		require.Positive(t, sent.dials.Load())
		require.Less(t, int(sent.bytes.Load()-before), 1500, "it has uploaded the script")
	})
}

func TestALockThatWaitsDoesNotUploadTheScriptAgain(t *testing.T) {
	onBlankPeers(t, 1, func(t *testing.T, ps Peers) {
		p, sent := meteredPool(t, ps[0], WithBestEffort())
		ps.setFor("lock:a", "another's", 200*time.Millisecond)
		require.NoError(t, unlocked(p.Lock(bg, "a")))
		require.Positive(t, ps[0].Count("subscribe"))
		require.Less(t, int(sent.bytes.Load()), 3000, "it has uploaded the script")
	})
}

func TestAScriptFlushBeforeANewConnectionFailsNoCall(t *testing.T) {
	inBubbles(t, reconnects, func(t *testing.T, _ string, event func(*peer.Faulty)) {
		x := NewPeers(t, 1)[0]
		p, _ := meteredPool(t, x)
		x.Do(func() { clear(x.Scripts) })
		event(x)
		require.NoError(t, unlocked(p.TryLock(bg, "a")), "the flush has failed a call")
	})
}

func TestUpkeepIsBoundedWhateverTheSizeOfTheFleet(t *testing.T) {
	const seconds = 40
	type row struct {
		guarded              bool
		replicas             string
		commands, wholeInfos int // of an idle pool
	}
	rows := map[string]row{
		"best effort":            {false, "0", 65, 6},
		"best effort, a replica": {false, "1", 100, 6},
		"guarded":                {true, "0", 95, 11},
		"guarded, a replica":     {true, "1", 245, 11}, // the replica is probed
	}
	// What a role sends more than an idle pool, if the jitter makes each renewal as early as it can.
	type extra struct{ commands, bytes int }
	roles := map[string]extra{"idle": {}, "holding": {15, 1600}, "standby": {125, 10_000}}
	for role, more := range roles {
		t.Run(role, func(t *testing.T) {
			inBubbles(t, rows, func(t *testing.T, _ string, r row) {
				ps, opts := blankPeers(t, 1), bestEffort(t)
				if r.guarded {
					ps, opts = NewPeers(t, 1), nil
				}
				showCrowd(ps[0], 10_000, r.replicas)
				p, sent := meteredPool(t, ps[0], opts...)
				ctx, more := timeout(t, seconds*time.Second), more
				switch role {
				case "holding":
					if r.guarded { // an only node is renewed ten times in a TTL, instead of three
						more = extra{4 * more.commands, 4 * more.bytes}
					}
					mustLock(t, p)
				case "standby":
					ps.setFor("lock:a", "another's", time.Hour)
					require.Error(t, p.Lead(ctx, "a", func(context.Context) error { return nil }))
				}
				<-ctx.Done()
				require.LessOrEqual(t, int(sent.dials.Load()), 6)
				require.LessOrEqual(t, int(sent.wholeInfos.Load()), r.wholeInfos, "it reads all of INFO")
				require.LessOrEqual(t, int(sent.commands.Load()), r.commands+more.commands)
				require.LessOrEqual(t, int(sent.bytes.Load()), 50*r.commands+more.bytes)
			})
		})
	}
}

// showCrowd sets how many clients and replicas a server's INFO shows.
func showCrowd(x *peer.Faulty, clients int, replicas string) {
	x.Do(func() {
		x.Info["connected_clients"], x.Info["connected_slaves"] = strconv.Itoa(clients), replicas
	})
}

func TestAReplicaThatLeavesACrowdedServerCausesFewDials(t *testing.T) {
	const size = 40
	onBlankPeers(t, 1, func(t *testing.T, ps Peers) {
		showCrowd(ps[0], 1, "1") // the crowd comes after these pools
		fleetOf(t, size, ps[0].Dial)
		showCrowd(ps[0], 150, "0")
		atFirst := dials(ps)
		for range 200 {
			before := dials(ps)
			time.Sleep(100 * time.Millisecond)
			require.Less(t, dials(ps)-before, size/2, "they dial together")
		}
		require.LessOrEqual(t, dials(ps)-atFirst, 8*size, "a storm of handshakes")
	})
}

func TestBestEffortFollowsAPlannedFailoverInTime(t *testing.T) {
	const ms, size = time.Millisecond, 8
	type row struct {
		clients       int
		moves, within time.Duration // the name after the replica, and the pools after the name
	}
	inBubbles(t, map[string]row{
		"uncrowded, at once":       {100, 0, 1200 * ms},
		"uncrowded, later":         {100, 4000 * ms, 600 * ms},
		"crowded, at once":         {10_000, 0, 3000 * ms},
		"crowded, later":           {10_000, 4000 * ms, 3000 * ms},
		"crowded, two replicas go": {10_000, 1500 * ms, 3000 * ms},
		"crowded, after 10 s":      {10_000, 10_000 * ms, 3000 * ms},
	}, func(t *testing.T, name string, r row) {
		ps := blankPeers(t, 2)
		ps.delay(20 * ms)
		var master atomic.Pointer[peer.Faulty]
		master.Store(ps[0])
		showCrowd(ps[0], r.clients, "2")
		pools := fleetOf(t, size, func(ctx context.Context, network, addr string) (net.Conn, error) {
			return slowDialer(master.Load(), 40*ms)(ctx, network, addr)
		})
		showCrowd(ps[0], r.clients, "1")
		if name == "crowded, two replicas go" {
			time.AfterFunc(2500*ms, func() { showCrowd(ps[0], r.clients, "0") })
		}
		time.Sleep(r.moves)
		master.Store(ps[1])
		time.Sleep(r.within)
		ps.delay(0)
		before := ps[0].Count("acquire")
		for i, p := range pools {
			go func() { _, _ = p.TryLock(bg, strconv.Itoa(i)) }()
		}
		time.Sleep(100 * ms)
		require.Equal(t, before, ps[0].Count("acquire"), "it has stayed with the old master")
		require.Equal(t, size, ps[1].Count("acquire"))
	})
}
