package sim

import (
	"bytes"
	"cmp"
	"context"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock/redlock/internal/testkit/peer"
)

// link is the network between one client and one host. The packets of each connection arrive in
// order and late. Some get lost, stuck or refused, or arrive twice.
type link struct {
	c *client
	h *host

	there gate                    // nothing gets through to the node
	back  gate                    // ... to the client
	slow  atomic.Int64            // an extra delay
	lag   atomic.Int64            // an exact extra delay of replies
	far   atomic.Int64            // an exact extra delay, each way
	worse atomic.Int64            // how many of 10 000 packets have an accident
	echo  atomic.Int64            // every packet arrives again so much later
	asked atomic.Int64            // packets under way whose reply has not come back
	old   atomic.Pointer[process] // new connections lead to this old master, while it goes on
	// toPasses is the accident of every packet that passes keys to a follower.
	toPasses atomic.Pointer[func(*fate)]
	// astray is the link that new connections take instead: the name leads to the wrong server.
	astray atomic.Pointer[link]

	mu  sync.Mutex // guards rng
	rng *rand.Rand
}

func newLink(c *client, h *host) *link {
	return &link{c: c, h: h, rng: c.w.rng(actorLink, c.index*100+h.index)}
}

func (l *link) mend() {
	if !l.c.gone() {
		l.there.open()
		l.back.open()
	}
	l.slow.Store(0)
	l.lag.Store(0)
	l.worse.Store(0)
	l.echo.Store(0)
	l.toPasses.Store(nil)
}

// fate says what happens to one packet.
type fate struct {
	there, back time.Duration // how long it and its reply take
	lost        bool          // it never arrives, and the connection breaks
	mute        bool          // the reply never arrives, and the connection breaks
	part        bool          // only some of its commands arrive before the connection breaks
	// refusal is the error with which the server answers the packet's calls of the lock script, but
	// not those before and behind it.
	refusal string
	again   time.Duration // a copy arrives this much later; 0: none
}

const noPermission = "NOPERM No permissions to access a key"

func (l *link) fate() (f fate) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p, r := l.c.w.plan, l.rng
	slow := time.Duration(l.slow.Load())
	f.there = time.Duration(r.ExpFloat64()*float64(p.Delay)/2) + p.Delay/2
	f.back = time.Duration(r.ExpFloat64()*float64(p.Delay)/2) + p.Delay/2
	if most := 2 * p.farthest(); slow == 0 {
		f.there, f.back = min(f.there, most), min(f.back, most)
	}
	f.there += time.Duration(r.Int64N(int64(slow)+1) + l.far.Load())
	f.back += time.Duration(r.Int64N(int64(slow)+1) + l.far.Load() + l.lag.Load())
	f.again = time.Duration(l.echo.Load())
	if l.c.w.quiet.Load() || r.Int64N(10_000) >= l.worse.Load() {
		return f
	}
	s := l.c.w.stats
	if l.asked.Load() > 1 {
		s.fault("accident within a window")
	}
	switch r.IntN(7) {
	case 0:
		f.lost = true
		s.fault("request lost")
	case 1:
		f.mute = true
		s.fault("reply lost")
	case 2:
		f.part = true
		s.fault("cut within a pipeline")
	case 3:
		f.there = between(r, p.NodeTimeout, 4*time.Second)
		s.fault("request lands late")
	case 4:
		f.back = between(r, p.NodeTimeout/2, p.NodeTimeout*2)
		s.fault("reply late")
	case 5:
		f.again = between(r, time.Millisecond, 3*time.Second)
		if r.IntN(2) == 0 {
			f.again = between(r, 1, p.NodeTimeout)
		}
		s.fault("request replayed")
	case 6:
		f.refusal = pick(r, []string{"NOSCRIPT No matching script. Please use EVAL.", noPermission})
		s.fault("call refused")
	}
	return f
}

// close shuts one way of the link for d.
func (l *link) close(way *gate, d time.Duration) {
	if !l.c.gone() {
		way.shut(d)
	}
}

// dial is the client's dialer for this host.
func (l *link) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	l.c.machine.thaw()
	meant := l.h
	l = cmp.Or(l.astray.Load(), l)
	f := l.fate()
	near, far := net.Pipe()
	var p *process
	err := peer.Connect(ctx, func() (err error) {
		if !sleep(ctx, f.there) || !l.there.pass(ctx) || !l.back.pass(ctx) {
			return ctx.Err()
		}
		p, err = l.h.admit(far, l.old.Load())
		return err
	})
	if err != nil {
		return nil, err
	}
	l.c.w.wires.Go(func() { l.serve(far, p, meant) })
	return &socket{Conn: near, m: l.c.machine, run: l.c.w.wires.Go, closed: make(chan struct{})}, nil
}

// sleep returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	if d <= 0 {
		return ctx.Err() == nil
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// socket is the client's end of a connection. A frozen process neither reads nor writes.
type socket struct {
	net.Conn
	m   *machine
	run func(func())

	out    chan []byte // subscriptions under way; nil before the first
	once   sync.Once
	closed chan struct{}
}

// LocalAddr makes a pool treat the socket as it treats TCP, and add no send buffer.
func (*socket) LocalAddr() net.Addr { return &net.TCPAddr{} }

func (s *socket) Read(p []byte) (int, error) {
	n, err := s.Conn.Read(p)
	s.m.thaw()
	return n, err
}

func (s *socket) Write(p []byte) (int, error) {
	if bytes.Contains(p[:min(len(p), 40)], []byte("subscribe\r\n")) || s.out != nil {
		return s.later(p)
	}
	s.m.thaw()
	return s.Conn.Write(p)
}

// later writes from a goroutine of its own, as a kernel does. go-redis keeps a mutex while it
// subscribes, and a goroutine that waits for a mutex stops virtual time.
func (s *socket) later(p []byte) (int, error) {
	if s.out == nil {
		s.out = make(chan []byte, 256)
		s.run(func() {
			for {
				select {
				case b := <-s.out:
					s.m.thaw()
					_, _ = s.Conn.Write(b)
				case <-s.closed:
					return
				}
			}
		})
	}
	select {
	case s.out <- bytes.Clone(p):
	case <-s.closed:
		return 0, net.ErrClosed
	}
	return len(p), nil
}

func (s *socket) Close() error {
	s.once.Do(func() { close(s.closed) })
	return s.Conn.Close()
}
