package node

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/fence"
	"github.com/redlock/redlock/internal/node/dial"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/redlock/redlock/internal/voters"
	"github.com/stretchr/testify/require"
)

// voter remembers its votes in their order.
type voter struct {
	mu    sync.Mutex
	votes []protocol.Answer
	of    []string // the tokens voted on
	want  bool
}

// ballotOf is the handler of one request.
type ballotOf struct {
	*voter
	token string
}

func (b ballotOf) Sending(clock.Instant) bool { return b.want }

func (b ballotOf) Answered(got protocol.Answer) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.votes = append(b.votes, got)
	b.of = append(b.of, b.token)
}

// all are the votes so far.
func (v *voter) all() []protocol.Answer {
	v.mu.Lock()
	defer v.mu.Unlock()
	return append([]protocol.Answer(nil), v.votes...)
}

// nobody is a pool that wants nothing, and listens to no events.
type nobody struct{}

func (nobody) Wake()                          {}
func (nobody) ClockMissed(time.Duration)      {}
func (nobody) BeganToWait(int)                {}
func (nobody) IsIdle() bool                   { return false }
func (nobody) Report(voters.Event)            {}
func (nobody) NodeLost(string, error)         {}
func (nobody) NodeBack(string)                {}
func (nobody) UndoPending(string, int, error) {}
func (nobody) NoNewConnections(string, error) {}
func (nobody) NoMessages(string, error)       {}

const timeout = 250 * time.Millisecond

func newServer(t *testing.T) *peer.Faulty {
	p := peer.NewFaulty("10.0.0.1:6379")
	t.Cleanup(p.Stop)
	return p
}

// startNode is one node that asks nothing by itself.
func startNode(t *testing.T, p *peer.Faulty) *Node {
	t.Helper()
	return startGuarded(t, p.Options(), 0)
}

func startGuarded(t *testing.T, opts *redis.Options, guard time.Duration) *Node {
	t.Helper()
	return startWith(t, opts, voters.Options{Guard: guard})
}

// startWith takes the guard and F from o.
func startWith(t *testing.T, opts *redis.Options, o voters.Options) *Node {
	t.Helper()
	epoch := time.Now()
	vs := voters.New(voters.Options{Nodes: []string{opts.Addr}, Keys: "lock:", Need: 1, Guard: o.Guard, Failover: o.Failover, BaseTimeout: timeout,
		Drift: clock.Drift{Factor: 0.01}, Pool: nobody{},
		Clock: clock.From(clock.Source{Missed: new(atomic.Int64), Boot: func() time.Duration { return time.Since(epoch) }})})
	g := newGroup(vs, nobody{})
	// Only the window limits the node, as if the others were faster.
	g.throttle.votes = func(int) bool { return false }
	n := g.Add(dial.Route{Options: opts})
	go n.Run()
	t.Cleanup(func() {
		n.Close(n.clock.Mono().Add(2 * timeout))
		<-n.ended
	})
	return n
}

// withNode runs a test in virtual time, with a healthy server, its node, and a voter that wants
// every request sent.
func withNode(t *testing.T, test func(t *testing.T, p *peer.Faulty, n *Node, v *voter)) {
	synctest.Test(t, func(t *testing.T) {
		p := newServer(t)
		test(t, p, startNode(t, p), &voter{want: true})
	})
}

func (n *Node) ask(v *voter, o protocol.Op, key, token string) {
	n.Submit(&Request{Handler: ballotOf{v, token}, Question: question(o, key, token)})
	n.Wake()
}

func question(o protocol.Op, key, token string) *protocol.Question {
	return &protocol.Question{Op: o, Keys: []string{key}, Stripes: []string{"0"}, Fence: fence.Text(1), Token: token, TTL: 30 * time.Second,
		Millis: 30_000, Timeout: timeout}
}

func TestABurstLeavesInFewPipelines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newServer(t)
		p.Delay = 10 * time.Millisecond
		n := startNode(t, p)
		v := &voter{want: true}
		n.ask(v, protocol.Acquire, "a0", "t0")
		time.Sleep(25 * time.Millisecond) // the handshake is over, the first is on its way
		before := n.Counts().Pipelines
		for i := range 1000 {
			n.ask(v, protocol.Acquire, fmt.Sprint("k", i), "t")
		}
		time.Sleep(time.Second / 2)
		require.Len(t, v.all(), 1001)
		require.LessOrEqual(t, n.Counts().Pipelines-before, uint64(maxBurst+12), "a few at once, then 128, twice as many, ...")
	})
}

func TestRenewalsAndReleasesLeaveBeforeAcquires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newServer(t)
		p.Delay = 10 * time.Millisecond
		n := startNode(t, p)
		v := &voter{want: true}
		for i := range 5 * MaxBatch { // while it connects
			n.ask(v, protocol.Acquire, fmt.Sprint("k", i), "t")
		}
		n.ask(v, protocol.Release, "a", "released")
		n.ask(v, protocol.Renew, "b", "renewed")
		time.Sleep(time.Second)
		v.mu.Lock()
		defer v.mu.Unlock()
		require.Equal(t, []string{"renewed", "released", "t"}, v.of[:3])
	})
}

func TestWhatNobodyWantsIsDroppedUnsent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newServer(t)
		n := startNode(t, p)
		v := &voter{}
		for range 600 {
			n.ask(v, protocol.Acquire, "k", "t")
		}
		synctest.Wait()
		require.Len(t, v.all(), 600)
		require.Equal(t, protocol.NotSent, v.all()[0].Kind)
		require.Zero(t, p.Count("acquire"))
	})
}

func TestADownNodeGetsNoRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newServer(t)
		p.BlackHole = true
		n := startNode(t, p)
		v := &voter{want: true}
		n.ask(v, protocol.Acquire, "k", "t")
		time.Sleep(300 * time.Millisecond)
		require.Len(t, v.all(), 1)
		for range 1000 {
			n.ask(v, protocol.Acquire, "k", "t")
			n.ask(v, protocol.Renew, "k", "t")
		}
		require.Len(t, v.all(), 2001, "at once")
		require.ErrorContains(t, v.all()[2000].Why, "still connecting")
		n.ask(v, protocol.Release, "k", "t")
		require.Equal(t, 1, n.Counts().UndoPending)
		time.Sleep(10 * time.Second)
		p.SetBlackHole(false)
		time.Sleep(n.dialer.Timeout()) // the black hole has swallowed a dial
		require.Zero(t, n.Counts().UndoPending)
		require.Equal(t, 1, p.Count("release"))
		n.ask(v, protocol.Acquire, "k", "t")
		synctest.Wait()
		require.Equal(t, protocol.Granted, v.all()[len(v.all())-1].Kind)
	})
}

func TestACutConnectionRefusesNobody(t *testing.T) {
	withNode(t, func(t *testing.T, p *peer.Faulty, n *Node, v *voter) {
		n.ask(v, protocol.Acquire, "k", "t0")
		synctest.Wait()
		for i := range 20 {
			if i%2 == 0 {
				p.Cut()
			} else {
				p.Do(func() { p.Drop = "acquire" })
			}
			n.ask(v, protocol.Acquire, fmt.Sprint("k", i), "t")
			synctest.Wait()
			time.Sleep(30 * time.Millisecond)
		}
		require.Len(t, v.all(), 21)
		for _, got := range v.all() {
			require.Equal(t, protocol.Granted, got.Kind, got.Why)
		}
		require.Empty(t, n.Counts().Down)
	})
}

func TestCutsInQuickSuccessionRefuseNobody(t *testing.T) {
	withNode(t, func(t *testing.T, p *peer.Faulty, n *Node, v *voter) {
		for i := range 50 {
			n.ask(v, protocol.Acquire, fmt.Sprint("k", i), "t")
			time.Sleep(time.Millisecond)
			require.Equal(t, protocol.Granted, v.all()[i].Kind)
			p.Cut()
		}
	})
}

func TestAServerThatForgotTheScriptsGetsThemBack(t *testing.T) {
	withNode(t, func(t *testing.T, p *peer.Faulty, n *Node, v *voter) {
		n.ask(v, protocol.Acquire, "k", "t")
		synctest.Wait()
		p.Do(func() { clear(p.Scripts) })
		n.ask(v, protocol.Release, "k", "t")
		n.ask(v, protocol.Acquire, "k", "t2")
		synctest.Wait()
		require.Len(t, v.all(), 3)
		v.mu.Lock()
		require.Equal(t, []string{"t", "t", "t2"}, v.of)
		v.mu.Unlock()
		for _, got := range v.all() {
			require.Equal(t, protocol.Granted, got.Kind, got.Why)
		}
		require.Zero(t, n.Counts().Reconnects)
	})
}

func TestAnUndoOfADoubtfulRequestOutlivesItsSecond(t *testing.T) {
	withNode(t, func(t *testing.T, p *peer.Faulty, n *Node, v *voter) {
		n.ask(v, protocol.Acquire, "k", "t0")
		synctest.Wait()
		// The request is cut off unread; its copy is granted, released, and only then does the
		// first one land.
		p.Do(func() { p.Drop = "acquire" })
		n.ask(v, protocol.Acquire, "a", "t")
		time.Sleep(50 * time.Millisecond)
		n.ask(v, protocol.Release, "a", "t")
		synctest.Wait()
		require.Equal(t, 1, n.Counts().UndoPending, "the first copy may still come")
		time.Sleep(time.Second)
		p.Do(func() { p.Keys["a"] = peer.Value{S: "t", Expires: p.Now().Add(30 * time.Second)} })
		time.Sleep(2200 * time.Millisecond) // node timeout + 3 s since it was sent
		require.Zero(t, n.Counts().UndoPending)
		require.Empty(t, p.Owner("a"))
	})
}

func TestALateAnswerMakesUsReadTheClock(t *testing.T) {
	withNode(t, func(t *testing.T, p *peer.Faulty, n *Node, v *voter) {
		n.ask(v, protocol.Acquire, "k", "t0")
		synctest.Wait()
		p.Do(func() { p.Clock = time.Hour })
		n.ask(v, protocol.Acquire, "k1", "t1")
		synctest.Wait()
		n.ask(v, protocol.Acquire, "k2", "t2")
		synctest.Wait()
		got := v.all()
		require.Equal(t, protocol.TooLate, got[1].Kind)
		require.Equal(t, protocol.Granted, got[2].Kind, "no second one is refused")
	})
}

func TestAServerThatRefusesTIMEIsAskedNoMoreOften(t *testing.T) {
	withNode(t, func(t *testing.T, p *peer.Faulty, n *Node, v *voter) {
		n.ask(v, protocol.Acquire, "k", "t")
		synctest.Wait()
		p.Do(func() { p.Errs["time"] = "NOPERM this user has no permissions to run the 'time' command" })
		before := n.Counts().Pipelines
		time.Sleep(19500 * time.Millisecond) // not a whole second, at which a pipeline is due
		require.LessOrEqual(t, n.Counts().Pipelines-before, uint64(20))
	})
}

func TestAGrantBringsTheServersTime(t *testing.T) {
	withNode(t, func(t *testing.T, p *peer.Faulty, n *Node, v *voter) {
		n.ask(v, protocol.Acquire, "k", "t0")
		synctest.Wait()
		asked := n.sender.serverClock.newest.asked
		time.Sleep(100 * time.Millisecond)
		n.ask(v, protocol.Acquire, "k1", "t1")
		synctest.Wait()
		require.Equal(t, asked.Add(100*time.Millisecond), n.sender.serverClock.newest.asked)
	})
}

// A patient caller's request is not refused for the sake of an impatient one's that left with it.
func TestRequestsAreAskedTogetherWhereTheyEndTogether(t *testing.T) {
	ask := func(o protocol.Op, latest int64, keys ...string) *Request {
		return &Request{Question: &protocol.Question{Op: o, Keys: keys}, latest: latest}
	}
	for name, c := range map[string]struct {
		batch []*Request
		want  int // how many of them go into the first call
	}{
		"one second":                  {[]*Request{ask(protocol.Acquire, 100, "a"), ask(protocol.Renew, 100, "b")}, 2},
		"a second later":              {[]*Request{ask(protocol.Acquire, 100, "a"), ask(protocol.Acquire, 101, "b")}, 2},
		"a second earlier":            {[]*Request{ask(protocol.Acquire, 101, "a"), ask(protocol.Acquire, 100, "b")}, 1},
		"two seconds later":           {[]*Request{ask(protocol.Acquire, 100, "a"), ask(protocol.Acquire, 102, "b")}, 1},
		"two seconds earlier":         {[]*Request{ask(protocol.Renew, 102, "a"), ask(protocol.Acquire, 100, "b")}, 1},
		"two in two steps":            {[]*Request{ask(protocol.Acquire, 100, "a"), ask(protocol.Acquire, 101, "b"), ask(protocol.Acquire, 102, "c")}, 2},
		"releases have no end":        {[]*Request{ask(protocol.Release, 0, "a"), ask(protocol.Acquire, 100, "b"), ask(protocol.Release, 0, "c")}, 3},
		"behind a release":            {[]*Request{ask(protocol.Release, 0, "a"), ask(protocol.Acquire, 100, "b"), ask(protocol.Acquire, 102, "c")}, 2},
		"several keys for each":       {[]*Request{ask(protocol.Acquire, 100, "a"), ask(protocol.Acquire, 100, "b", "c")}, 2},
		"more keys than one may have": {[]*Request{ask(protocol.Acquire, 100, make([]string, maxKeysPerCall)...), ask(protocol.Acquire, 100, "a")}, 1},
		"one with more than that":     {[]*Request{ask(protocol.Acquire, 100, make([]string, maxKeysPerCall+1)...), ask(protocol.Acquire, 100, "a")}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			k, _ := nextCall(c.batch)
			require.Equal(t, c.want, k)
		})
	}
}

func TestACallIsSplitOnlyForABulkThatPays(t *testing.T) {
	ops := map[rune]protocol.Op{'a': protocol.Acquire, 'u': protocol.Unlock, 'r': protocol.Renew}
	for batch, want := range map[string]string{ // bulk calls are in capitals
		"a":                 "a",
		"aa":                "AA",
		"uuuuaaaa":          "uuuuaaaa",
		"uuuuuuuuaaa":       "UUUUUUUU AAA",
		"rruaaaaaaaaua":     "rru AAAAAAAA ua",
		"rrrrrrrrrruuuuuuu": "rrrrrrrrrruuuuuuu",
	} {
		var requests []*Request
		for _, op := range batch {
			requests = append(requests, &Request{Question: &protocol.Question{Op: ops[op], Keys: []string{"key"}, Token: "token"}})
		}
		var calls []string
		for at := 0; at < len(batch); {
			k, isBulk := cutAtBulk(requests[at:])
			call := batch[at : at+k]
			if isBulk {
				call = strings.ToUpper(call)
			}
			calls, at = append(calls, call), at+k
		}
		require.Equal(t, want, strings.Join(calls, " "))
	}
}

// Where many requests are asked together the refusal is part of the answer, not an error of its
// own.
func TestARefusalToManyRequestsAtOnceShowsThatTheMasterIsNone(t *testing.T) {
	for _, o := range []protocol.Op{protocol.Acquire, protocol.Renew, protocol.Release} {
		call := protocol.Call{Questions: []*protocol.Question{{Op: o}}}
		v := call.Answer(0, []any{int64(1), "READONLY You can't write against a read only replica."})
		require.True(t, movedAway(v.Why), o)
	}
}

func TestAServerThatRefusesReleasesIsNotFloodedWithThem(t *testing.T) {
	withNode(t, func(t *testing.T, p *peer.Faulty, n *Node, v *voter) {
		for i := range 500 {
			n.ask(v, protocol.Acquire, fmt.Sprint("k", i), fmt.Sprint("t", i))
		}
		synctest.Wait()
		p.Do(func() { p.Errs["release"] = "NOPERM this user has no permissions to run the 'evalsha' command" })
		for i := range 500 {
			n.ask(v, protocol.Release, fmt.Sprint("k", i), fmt.Sprint("t", i))
		}
		synctest.Wait()
		before := p.Count("release")
		time.Sleep(10 * time.Second)
		require.LessOrEqual(t, p.Count("release")-before, 61, "one try every 200 ms, and a trial every second")
		require.Equal(t, 500, n.Counts().UndoPending)

		p.Do(func() { delete(p.Errs, "release") })
		time.Sleep(time.Second / 2)
		require.Zero(t, n.Counts().UndoPending, "once it has taken one, all")
	})
}

// Redis refuses the whole call if our user may not use one of its keys.
func TestAForbiddenKeyFailsNoOtherRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newServer(t)
		p.Forbidden = "forbidden"
		n := startNode(t, p)
		v := &voter{want: true}
		for _, key := range []string{"a", "forbidden", "b"} {
			n.ask(v, protocol.Acquire, key, key)
		}
		synctest.Wait()
		got := map[string]protocol.Kind{}
		for i, answer := range v.all() {
			got[v.of[i]] = answer.Kind
		}
		require.Equal(t, map[string]protocol.Kind{"a": protocol.Granted, "forbidden": protocol.NoAnswer, "b": protocol.Granted}, got)
	})
}
