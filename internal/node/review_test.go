package node

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/peer"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/voters"
	"github.com/stretchr/testify/require"
)

// Findings of the review of the window.

func (n *Node) askKeys(v *voter, o protocol.Op, name string, keys int) {
	q := question(o, name, name)
	for i := 1; i < keys; i++ {
		q.Keys, q.Stripes = append(q.Keys, fmt.Sprint(name, "/", i)), append(q.Stripes, "0")
	}
	n.Submit(&Request{Handler: ballotOf{v, name}, Question: q})
	n.Wake()
}

// The round trip goes from 20 to 160 ms under steady traffic. The server is as fast as ever.
func TestReviewALongerRouteDoesNotCollapseTheLimitForGood(t *testing.T) {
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
				t.Logf("%+v", n.Counts())
				require.Less(t, n.Counts().Queued, 500)
			})
		})
	}
}

// The limit was learnt while the server had no other client. Now it needs 100 µs for a request: 0.1 s for a full pipeline.
func TestReviewAnOldLimitDoesNotTimeOutAServerThatAnswers(t *testing.T) {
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

// earlyDeadline looks at its read deadline only when a read begins.
type earlyDeadline struct {
	net.Conn
	deadline atomic.Pointer[time.Time]
}

func (c *earlyDeadline) SetReadDeadline(t time.Time) error {
	c.deadline.Store(&t)
	return nil
}

func (c *earlyDeadline) Read(b []byte) (int, error) {
	if t := c.deadline.Load(); t != nil {
		_ = c.Conn.SetReadDeadline(*t)
	}
	return c.Conn.Read(b)
}

func TestReviewAFrozenServerIsNoticedIfDeadlinesDoNotReachABlockedRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, v := newServer(t), &voter{want: true}
		opts := p.Options()
		opts.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			nc, err := p.Dial(ctx, network, addr)
			return &earlyDeadline{Conn: nc}, err
		}
		n := startGuarded(t, opts, 0)
		n.ask(v, protocol.Acquire, "a", "a")
		time.Sleep(2 * timeout)
		p.Freeze()
		defer p.Thaw()
		n.ask(v, protocol.Acquire, "b", "b")
		time.Sleep(time.Minute)
		require.Len(t, v.all(), 2, "never answered")
		require.False(t, n.IsUp())
	})
}

// badWriter returns an error that is a nil pointer, once it is told to.
type badWriter struct {
	net.Conn
	bad *atomic.Bool
}

func (c badWriter) Write(b []byte) (int, error) {
	if c.bad.Swap(false) {
		return 0, (*net.OpError)(nil)
	}
	return c.Conn.Write(b)
}

func TestReviewAWriteErrorThatPanicsDoesNotEndTheProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, v, bad := newServer(t), &voter{want: true}, new(atomic.Bool)
		opts := p.Options()
		opts.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			nc, err := p.Dial(ctx, network, addr)
			return badWriter{nc, bad}, err
		}
		vs := voters.New(voters.Options{Nodes: []string{opts.Addr}, Keys: "lock:", Need: 1, Timeout: timeout, Pool: nobody{},
			Clock: clock.From(clock.Source{Missed: new(atomic.Int64), Boot: func() time.Duration { return 0 }})})
		n, panicked := New(0, opts, vs, nobody{}), make(chan any)
		go func() {
			defer func() { panicked <- recover() }()
			n.Run()
		}()
		n.ask(v, protocol.Acquire, "a", "a")
		time.Sleep(timeout)
		bad.Store(true)
		n.ask(v, protocol.Acquire, "b", "b")
		time.Sleep(timeout)
		n.Close(n.clock.Mono() + timeout)
		require.Nil(t, <-panicked)
	})
}
