package locktest

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/fence"
	"github.com/redlock/redlock/internal/manage"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/redlock/redlock/internal/testkit/scenario"
	"github.com/stretchr/testify/require"
)

// markFounded makes new peers vote, as if a pool with these options had used them before. It
// changes nothing unless all of them are new. The marker comes from spare peers, so the test's own
// see no request, and may have faults already.
func markFounded(t *testing.T, ps Peers, opts []Option) {
	t.Helper()
	const cleared = "redlock/2 cleared"
	if slices.ContainsFunc(ps, func(p *peer.Faulty) bool { return !strings.HasPrefix(p.Marker(), cleared) }) {
		return
	}
	spare := NewPeers(t, len(ps))
	founder := foundingPool(t, spare, append(slices.Clip(opts), WithLogger(nil), WithObserver(Observer{}))...)
	_, _ = mustLock(t, founder).Unlock(bg), founder.Close()
	voter := slices.IndexFunc(spare, func(p *peer.Faulty) bool { return strings.HasSuffix(p.Marker(), " votes") })
	if voter < 0 { // a pool without a restart guard writes no marker
		return
	}
	settings, _, _ := strings.Cut(spare[voter].Marker(), " run=")
	for _, p := range ps {
		if run, ok := strings.CutPrefix(p.Marker(), cleared); ok { // a peer may be listed twice
			p.Do(func() { p.Fields["marker"] = settings + run + " votes" })
		}
	}
}

// initPeers leaves on the servers what redlock init does.
func initPeers(ps Peers) {
	for _, p := range ps {
		p.Clear()
		p.Do(func() { p.Fields["note"] = fmt.Sprintf("nodes=%d quarantine=0 for %s", len(ps), p.Fields["marker"]) })
	}
}

// markPeers gives the servers the marker of clients with n nodes and this guard.
func markPeers(ps Peers, n int, guard time.Duration, state string) {
	for _, p := range ps {
		p.Do(func() {
			p.Fields["marker"] = fmt.Sprintf("redlock/2 n=%d k=%d guard=%d failover=0 stripes=1024 run=%s-%s %s",
				n, n/2+1, guard.Milliseconds(), p.Run, p.Promoted, state)
		})
	}
}

func markersOf(ps Peers) (all []string) {
	for _, p := range ps {
		all = append(all, p.Marker())
	}
	return all
}

// replaced returns the list in which an empty server takes the place of the last one.
func replaced(t *testing.T, ps Peers) Peers {
	x := NewPeer(t, 50)
	x.Flush()
	return append(slices.Clone(ps[:len(ps)-1]), x)
}

func lastVotes(p *Pool) bool {
	nodes := p.Stats().Nodes
	return nodes[len(nodes)-1].Votes
}

func allVote(p *Pool) bool {
	return !slices.ContainsFunc(p.Stats().Nodes, func(n NodeStats) bool { return !n.Votes })
}

func runInit(t *testing.T, ps Peers) { require.NoError(t, tryInit(ps)) }

func tryInit(ps Peers) error {
	var clients []*redis.Client
	for _, x := range ps {
		x.Do(func() { x.Raw["scan"] = "*2\r\n$1\r\n0\r\n*0\r\n" })
		c := redis.NewClient(&redis.Options{Addr: x.Name, Dialer: x.Dial, Protocol: 2})
		defer c.Close()
		clients = append(clients, c)
	}
	return manage.Init(bg, clients, "lock:")
}

// voteWithoutSeat gives x the vote that like has, without a seat.
func voteWithoutSeat(x, like *peer.Faulty) {
	settings, _, _ := strings.Cut(like.Marker(), " run=")
	x.Do(func() { x.Fields["marker"] = settings + " run=" + x.Run + "-" + x.Promoted + " votes" })
}

// steadies counts the peers whose marker says steady, in their present run.
func steadies(ps Peers) int {
	n := 0
	for _, p := range ps {
		if m := p.Marker(); strings.Contains(m, " run="+p.Run+"-") && strings.HasSuffix(m, " votes") {
			n++
		}
	}
	return n
}

// grants returns which of p's nodes, ps, grant a free resource.
func grants(t *testing.T, p *Pool, ps Peers, resource string) (granted []bool) {
	t.Helper()
	l, err := p.TryLock(bg, resource)
	if err != nil {
		require.ErrorAs(t, err, new(*QuorumError))
		refused := scenario.NodeReasons(t, err)
		for _, n := range p.Stats().Nodes {
			granted = append(granted, refused[n.Node] == "")
		}
		return granted
	}
	time.Sleep(10 * time.Millisecond) // for the last votes
	counted := 0
	for i, n := range p.Stats().Nodes {
		granted = append(granted, ps[i].Owner("lock:"+resource) == l.Token())
		if granted[i] && n.Votes {
			counted++
		}
	}
	require.Equal(t, counted-(len(ps)+1)/2, l.Margin(), "the pool counts these grants: %v", granted)
	require.NoError(t, l.Unlock(bg))
	time.Sleep(10 * time.Millisecond)
	return granted
}

const defaultSettings = "redlock/2 n=3 k=2 guard=30000 failover=15000 stripes=1024"

// storedStates are markers and their notes, as a pool of three nodes with the default settings sees
// them. RUN is the server's run.
var storedStates = map[string]struct{ marker, note string }{
	"none":           {},
	"vote":           {marker: defaultSettings + " run=RUN votes"},
	"old vote":       {marker: defaultSettings + " run=a-b votes"},
	"nonce":          {marker: defaultSettings + " run=RUN nonce=1"},
	"quarantine":     {defaultSettings + " run=RUN nonce=1", "nodes=0 quarantine=60000"},
	"init":           {"redlock/2 cleared run=RUN", "nodes=3 quarantine=0"},
	"init of 2":      {"redlock/2 cleared run=RUN", "nodes=2 quarantine=0"},
	"init of 5":      {"redlock/2 cleared run=RUN", "nodes=5 quarantine=0"},
	"old init":       {marker: "redlock/2 cleared run=a-b"},
	"half an init":   {marker: "redlock/2 cleared run=RUN new=1"},
	"foreign vote":   {marker: "redlock/2 n=3 k=2 guard=1000 failover=0 stripes=1024 run=RUN votes"},
	"foreign nonce":  {marker: "redlock/2 n=3 k=2 guard=1000 failover=0 stripes=1024 run=RUN new=1"},
	"foreign quorum": {marker: "redlock/2 n=1 k=1 guard=1000 failover=0 stripes=1024 run=RUN votes"},
	"legacy":         {marker: "redlock/1 n=3 k=2 guard=30000 stripes=1024 run=a steady"},
	"later format":   {marker: "redlock/3"},
	"damaged":        {marker: "x"},
}

func storeState(x *peer.Faulty, name string) {
	clear(x.Fields)
	if s := storedStates[name]; s.marker != "" {
		x.Fields["marker"] = strings.Replace(s.marker, "RUN", x.Run+"-"+x.Promoted, 1)
		x.Fields["note"] = s.note + " for " + x.Fields["marker"]
	}
}

// hashesOf returns a copy of each server's state hash.
func hashesOf(ps Peers) (all []map[string]string) {
	ps.locked(func(x *peer.Faulty) { all = append(all, maps.Clone(x.Fields)) })
	return all
}

// hdel deletes fields of the state hashes. Without "guard", they are as earlier releases leave
// them.
func hdel(ps Peers, fields ...string) {
	synctest.Wait()
	for _, field := range fields {
		ps.locked(func(x *peer.Faulty) { delete(x.Fields, field) })
	}
}

// counters is what a peer's counter for a resource says; 0 if it never gave a fence.
func counter(p *peer.Faulty, resource string) uint64 {
	var text string
	p.Do(func() { text = p.Fields[fence.StripesOf([]string{resource})[0]] })
	f, _ := strconv.ParseUint(text, 10, 64)
	return f
}

func setCounter(p *peer.Faulty, resource string, f uint64) {
	p.Do(func() { p.Fields[fence.StripesOf([]string{resource})[0]] = fence.Text(f) })
}
