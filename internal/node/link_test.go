package node

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/stretchr/testify/require"
)

// startWrapped is startNode for a user whose dialer wraps its connections. The node has granted one
// acquire.
func startWrapped(t *testing.T, p *peer.Faulty, v *voter, wrap func(net.Conn) net.Conn) *Node {
	opts := p.Options()
	opts.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		nc, err := p.Dial(ctx, network, addr)
		return wrap(nc), err
	}
	n := startGuarded(t, opts, 0)
	n.ask(v, protocol.Acquire, "a", "a")
	time.Sleep(2 * timeout)
	return n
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

func TestAFrozenServerIsNoticedIfDeadlinesDoNotReachABlockedRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, v := newServer(t), &voter{want: true}
		n := startWrapped(t, p, v, func(nc net.Conn) net.Conn { return &earlyDeadline{Conn: nc} })
		p.Freeze()
		defer p.Thaw()
		n.ask(v, protocol.Acquire, "b", "b")
		time.Sleep(2 * timeout)
		require.Len(t, v.all(), 2, "never answered")
		require.False(t, n.IsUp())
	})
}

// onceWrong has a fault in its next Read or Write, once it is armed.
type onceWrong struct {
	net.Conn
	armed       *atomic.Bool
	read, write func(net.Conn, []byte) (int, error)
}

func (c onceWrong) Read(b []byte) (int, error) {
	if c.read != nil && c.armed.Swap(false) {
		return c.read(c.Conn, b)
	}
	return c.Conn.Read(b)
}

func (c onceWrong) Write(b []byte) (int, error) {
	if c.write != nil && c.armed.Swap(false) {
		return c.write(c.Conn, b)
	}
	return c.Conn.Write(b)
}

func TestAFaultOfAUsersConnectionCostsOnlyThatConnection(t *testing.T) {
	nilError := func(net.Conn, []byte) (int, error) { return 0, (*net.OpError)(nil) }
	panics := func(net.Conn, []byte) (int, error) { panic("a bug") }
	for name, c := range map[string]onceWrong{
		"Write returns a nil pointer": {write: nilError},
		"Read returns a nil pointer":  {read: nilError},
		"Write panics":                {write: panics},
		"Read panics":                 {read: panics},
		"Write is short":              {write: func(nc net.Conn, b []byte) (int, error) { return nc.Write(b[:len(b)/2]) }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				v, armed := &voter{want: true}, new(atomic.Bool)
				n := startWrapped(t, newServer(t), v, func(nc net.Conn) net.Conn { return onceWrong{nc, armed, c.read, c.write} })
				armed.Store(true)
				n.ask(v, protocol.Acquire, "b", "b")
				time.Sleep(timeout / 2)
				require.Len(t, v.all(), 2)
				require.Equal(t, protocol.Granted, v.all()[1].Kind)
				require.EqualValues(t, 1, n.Counts().Reconnects)
			})
		})
	}
}

// A faulty proxy delivers one reply twice. The copy must not answer the next request.
func TestAnUnrequestedReplyIsNoGrant(t *testing.T) {
	twice := func(nc net.Conn, b []byte) (int, error) {
		n, err := nc.Read(b[:len(b)/2])
		return n + copy(b[n:], b[:n]), err
	}
	synctest.Test(t, func(t *testing.T) {
		v, armed := &voter{want: true}, new(atomic.Bool)
		n := startWrapped(t, newServer(t), v, func(nc net.Conn) net.Conn { return onceWrong{nc, armed, twice, nil} })
		armed.Store(true)
		n.ask(v, protocol.Acquire, "b", "first")
		time.Sleep(10 * ms)
		n.ask(v, protocol.Acquire, "b", "second")
		time.Sleep(timeout / 2)
		require.Len(t, v.all(), 3)
		require.NotEqual(t, protocol.Granted, v.all()[2].Kind, "the server has denied it")
	})
}

func TestAnExchangeDoesNotHideAPauseOfTheProcess(t *testing.T) {
	for name, c := range map[string]struct {
		timeout, each time.Duration
		silent        bool
	}{
		"slow exchanges":      {timeout, maxSilence - 1, false},
		"a pause":             {timeout, maxSilence, true},
		"a long node timeout": {maxSilence, 2*maxSilence - 1, false},
	} {
		l := link{timeout: c.timeout, changed: func() {}}
		l.enter(answering)
		l.stillInUse(c.each)
		l.stillInUse(2 * c.each)
		require.Equal(t, c.silent, l.isSilent(2*c.each), name)
	}
}
