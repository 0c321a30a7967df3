package waiting

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

const n, k = 5, 3 // nodes, and how many of them an acquire needs

// pool is the lines of a process among nodes that do as the test says.
type pool struct {
	*Lines
	t      *testing.T
	events chan string // what the calls and the nodes were told, in order

	meanwhile func() // runs once, before the nodes are told something

	mu            sync.Mutex            // guards the fields below
	deaf          bool                  // subscriptions are not confirmed
	drop          [n]context.CancelFunc // ends a subscription
	micros        uint64                // the nodes' time when the test began; 0: unknown
	left          [n]time.Duration      // how long every key is on a node
	subscriptions int                   // that were made
}

// inPool runs a test of a process whose calls wait for the key "a".
func inPool(t *testing.T, most int, test func(t *testing.T, p *pool)) {
	synctest.Test(t, func(t *testing.T) {
		p := &pool{t: t, events: make(chan string, 1000), micros: 1e15}
		p.lasts(clock.Forever, 0, 1, 2, 3, 4)
		p.Lines = New(Options{Nodes: p, N: n, K: k, MaxWaiters: most,
			Clock: clock.From(clock.Source{Boot: func() time.Duration { return 0 }, Missed: new(atomic.Int64)})})
		defer p.Close()
		test(t, p)
	})
}

// next requires what happens next, and says how long that took.
func (p *pool) next(want string) time.Duration {
	p.t.Helper()
	start, got := time.Now(), "nothing"
	select {
	case got = <-p.events:
	case <-time.After(time.Hour):
	}
	require.Equal(p.t, want, got)
	return time.Since(start)
}

// quiet requires that nothing happens for a while.
func (p *pool) quiet(d time.Duration) {
	p.t.Helper()
	time.Sleep(d)
	synctest.Wait()
	select {
	case got := <-p.events:
		require.Fail(p.t, "something happened", got)
	default:
	}
}

// plain is a place without its digits and random bits.
func (p *pool) plain(action protocol.Action) string {
	next := action.String()
	if next == "" {
		return "nothing"
	}
	return next[:1] + strings.Replace(next[1+protocol.PlaceDigits:], string(p.name), "@us", 1)
}

func (p *pool) Micros(at clock.Mono) (int64, int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.micros == 0 {
		return 0, 0
	}
	return int64(p.micros) + at.SinceEpoch().Microseconds(), n
}

// tells runs what the test has come in between.
func (p *pool) tells() {
	if f := p.meanwhile; f != nil {
		p.meanwhile = nil
		f()
	}
}

func (p *pool) PassOn(node int, keys []string, next protocol.Action) {
	p.tells()
	if strings.HasPrefix(next.String(), protocol.JoinMark) {
		return // back into a queue: shown where there are queues
	}
	p.events <- fmt.Sprintf("node %d: pass on %s %s", node, strings.Join(keys, "+"), p.plain(next))
}

func (*pool) BaseTimeout() time.Duration { return time.Second / 4 }
func (*pool) EnoughVote() bool           { return true }

func (p *pool) Poll(node int, keys []string, answered func(protocol.Answer)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	left := slices.Repeat([]time.Duration{p.left[node]}, len(keys))
	go answered(protocol.Answer{TTLs: left})
}

func (p *pool) Subscribe(ctx context.Context, node int, channel string, ready func(), _ func(string)) error {
	require.Equal(p.t, "redlock:turn:"+string(p.name), channel)
	p.mu.Lock()
	p.subscriptions++
	ctx, p.drop[node] = context.WithCancel(ctx)
	deaf := p.deaf
	p.mu.Unlock()
	if !deaf {
		ready()
	}
	<-ctx.Done()
	return ctx.Err()
}

// resubscribe ends all subscriptions. Those that follow are confirmed, or not.
func (p *pool) resubscribe(deaf bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.deaf = deaf
	for _, end := range p.drop {
		end()
	}
}

// lasts says for how long keys will be on some nodes, from each poll on.
func (p *pool) lasts(d time.Duration, nodes ...int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, i := range nodes {
		p.left[i] = d
	}
}

// offer has nodes offer the key to us, after a release by whoever that is.
func (p *pool) offer(from protocol.Waiter, nodes ...int) {
	for _, i := range nodes {
		p.offered(i, protocol.WakeUp{To: p.name, From: from, Key: "a"})
	}
}

// unlock ends a lock on "a" and writes down what the releases say.
func (p *pool) unlock(place protocol.Place) {
	var leave protocol.Action
	if place != "" {
		leave = protocol.Leave(place)
	}
	p.LockEnded([]string{"a"}, false, leave, func(next protocol.Action) {
		p.tells()
		p.events <- "release " + p.plain(next)
	})
}

// caller is a call, and a goroutine that waits for its turn.
type caller struct {
	Call
	p      *pool
	name   string
	cancel context.CancelFunc
	ctx    context.Context
	turn   chan error       // what awaitTurn returned
	places []protocol.Place // one for each time it asked

	contended  time.Duration
	askedAhead bool // for the present turn
}

func (c *caller) Contended() time.Duration      { return c.contended }
func (*caller) Follow(any, protocol.Place) bool { return false }
func (*caller) Group() any                      { return nil }
func (*caller) Share(any) bool                  { return false }

func (c *caller) AskAhead(place protocol.Place) {
	c.askedAhead = true
	c.ask(place)
}

// awaitTurn returns nil once the call has asked, by itself or ahead of its turn.
func (c *caller) awaitTurn(ctx context.Context) error {
	place, err := c.AwaitTurn(ctx)
	if err == nil && !c.askedAhead {
		c.ask(place)
	}
	c.askedAhead = false
	return err
}

func (c *caller) ask(place protocol.Place) {
	c.places = append(c.places, place)
	c.p.events <- c.name + " asks"
}

// enter has a call enter the line of its keys, and wait there.
func (p *pool) enter(name string, fair bool, keys ...string) *caller {
	c := &caller{p: p, name: name, turn: make(chan error, 1)}
	c.ctx, c.cancel = context.WithCancel(p.t.Context())
	require.Equal(p.t, -1, p.Enter(&c.Call, c, Want{Keys: keys, Fair: fair, Since: p.Clock.Mono(), Stop: p.ctx.Done()}))
	c.wait()
	return c
}

func (c *caller) wait() {
	go func() { c.turn <- c.awaitTurn(c.ctx) }()
	synctest.Wait()
}

// held refuses a call's round because somebody has the lock; then it waits on.
func (c *caller) held() {
	c.refused(Refusal{Held: true, Pause: time.Hour})
}

func (c *caller) refused(r Refusal) {
	c.p.t.Helper()
	require.NoError(c.p.t, <-c.turn, "it has asked")
	c.Refused(r)
	c.wait()
}

func (c *caller) won() {
	c.p.t.Helper()
	require.NoError(c.p.t, <-c.turn, "it has asked")
	c.Won(c.name)
}

// giveUp has a call leave that is asleep.
func (c *caller) giveUp() {
	c.p.t.Helper()
	c.cancel()
	require.ErrorIs(c.p.t, <-c.turn, context.Canceled)
	c.Leave()
}

// queued is a call that waits for somebody else's lock, and for the nodes' word.
func (p *pool) queued(name string, fair bool) *caller {
	p.t.Helper()
	c := p.enter(name, fair, "a")
	p.next(name + " asks")
	c.held()
	p.next(name + " asks") // the nodes' messages reach us from now on: some may have been lost
	c.held()
	return c
}
