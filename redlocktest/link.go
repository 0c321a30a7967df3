package redlocktest

import (
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

const (
	requestLimit = 1 << 20  // bytes of waiting requests at which a link stops reading
	replyLimit   = 4 << 20  // bytes of waiting replies at which a link is cut
	readSize     = 32 << 10 // bytes read at a time
)

// link is one client's connection. The client is on one side. The node is on the other: it reads
// requests and writes replies as if the link were its socket. The faults happen in the two queues
// between them.
//
//	client -- receive --> in  -- Read  --> node
//	client <-- deliver -- out <-- Write -- node
type link struct {
	proxy        *Proxy // this group is set by newLink, then read-only
	client       net.Conn
	in           *queue
	out          *queue
	nodeClosed   chan struct{} // the node closed its side
	clientClosed chan struct{} // the client closed its side
	killed       chan struct{} // kill was called

	closeOnce sync.Once
	killOnce  sync.Once
	parts     atomic.Int32 // how many of receive, deliver and the node's side still run

	lostBytes [2]bool   // guarded by proxy.mu; by direction: bytes were lost, so no others may pass
	halfOpen  bool      // guarded by proxy.mu; the server's side is closed, unknown to the client
	resume    time.Time // when the node may read on; only the node's side uses it
}

func newLink(p *Proxy, client net.Conn) *link {
	l := &link{
		proxy: p, client: client,
		in: newQueue(requestLimit), out: newQueue(replyLimit),
		nodeClosed: make(chan struct{}), clientClosed: make(chan struct{}), killed: make(chan struct{}),
	}
	l.parts.Store(3)
	return l
}

// partDone is called once by each of the three parts. The last call removes the link from the
// proxy.
func (l *link) partDone() {
	if l.parts.Add(-1) == 0 {
		l.proxy.removeLink(l)
	}
}

// receive puts the client's requests into the queue until the client closes. The node still
// executes those that have arrived by then.
func (l *link) receive() {
	defer l.partDone()
	defer close(l.clientClosed)
	defer l.in.finish()
	buf := make([]byte, readSize)
	for {
		n, err := l.client.Read(buf)
		if n > 0 && !l.proxy.isBlackHoled(l, requests) && !l.enqueue(append([]byte(nil), buf[:n]...)) {
			return
		}
		if err != nil {
			return
		}
	}
}

// enqueue adds data for the node, and waits while the queue is full. It returns false if nobody
// will read the data.
func (l *link) enqueue(data []byte) bool {
	for !l.in.push(chunk{data: data}) {
		select {
		case <-l.in.space:
		case <-l.nodeClosed:
			return false
		case <-l.killed:
			return false
		}
	}
	return true
}

// Read returns the client's requests to the node. It blocks while the proxy is frozen. It returns
// io.EOF once the client has closed and everything is read.
func (l *link) Read(b []byte) (int, error) {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		g := l.proxy.currentSettings()
		var due <-chan time.Time
		switch wait := time.Until(l.resume); {
		case g.frozen:
		case g.rate > 0 && wait > 0:
			timer.Reset(wait)
			due = timer.C
		default:
			c, ok, done := l.in.head()
			if done {
				return 0, io.EOF
			}
			if ok {
				n, pause := g.allowance(min(len(b), len(c.data)))
				copy(b, c.data[:n])
				l.in.advance(n)
				if l.proxy.isBlackHoled(l, requests) {
					continue
				}
				l.resume = time.Now().Add(pause)
				return n, nil
			}
		}
		select {
		case <-l.in.ready:
		case <-due:
		case <-g.changed:
		case <-l.nodeClosed:
			return 0, net.ErrClosed
		case <-l.killed:
			return 0, net.ErrClosed
		}
	}
}

// Write takes a reply from the node. It never blocks. If the client leaves too many replies unread,
// Write cuts the connection.
func (l *link) Write(b []byte) (int, error) {
	select {
	case <-l.nodeClosed:
		return 0, net.ErrClosed
	default:
	}
	l.proxy.dropReply(l)
	if !l.out.push(chunk{append([]byte(nil), b...), time.Now(), l.proxy.jitterShare()}) {
		l.cut()
	}
	return len(b), nil
}

// Close closes the node's side. Its replies are still delivered, and requests that it has not read
// are dropped.
func (l *link) Close() error {
	l.closeOnce.Do(func() {
		close(l.nodeClosed)
		l.in.abort()
		l.out.finish()
		l.partDone()
	})
	return nil
}

// deliver writes the replies to the client, each after its delay, and none while the proxy is
// frozen. After the last one it closes the client.
func (l *link) deliver() {
	defer l.partDone()
	defer l.client.Close()
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	var resume time.Time // when the next bytes may pass, see Trickle
	for {
		g := l.proxy.currentSettings()
		c, ok, done := l.out.head()
		if done {
			l.keepHalfOpen()
			return
		}
		// 1. Find out what to wait for: a reply, the thaw or the delay.
		var due <-chan time.Time
		arrival := c.at.Add(g.delay + time.Duration(c.jitterShare*float64(g.jitter)))
		if g.rate > 0 && resume.After(arrival) {
			arrival = resume
		}
		switch wait := time.Until(arrival); {
		case !ok, g.frozen:
		case wait > 0:
			timer.Reset(wait)
			due = timer.C
		default:
			// 2. Pass on as much of the reply as may pass now.
			n, pause := g.allowance(len(c.data))
			resume = time.Now().Add(pause)
			l.out.advance(n)
			if l.proxy.isBlackHoled(l, replies) {
				continue
			}
			if _, err := l.client.Write(c.data[:n]); err != nil {
				l.out.abort()
				return
			}
			continue
		}
		select {
		case <-l.out.ready:
		case <-due:
		case <-g.changed:
		case <-l.killed:
			return
		}
	}
}

// keepHalfOpen returns once the client closes, if the server's side is gone without a message. It
// keeps the client waiting until then.
func (l *link) keepHalfOpen() {
	if !l.proxy.isHalfOpen(l) {
		return
	}
	select {
	case <-l.clientClosed:
	case <-l.killed:
	}
}

// endReplies delivers the replies so far, and then closes the client. Later replies are dropped.
func (l *link) endReplies() { l.out.finish() }

// silenceReplies delivers the replies so far, and then keeps the client waiting. Later replies are
// dropped.
func (l *link) silenceReplies() { l.out.silence() }

// cut closes the client. Replies that were not delivered are lost. Requests that have arrived are
// still executed.
func (l *link) cut() {
	l.out.abort()
	_ = l.client.Close()
}

// kill closes both sides at once and drops everything.
func (l *link) kill() {
	l.killOnce.Do(func() {
		close(l.killed)
		l.cut()
		_ = l.Close()
	})
}

// reset is kill, but the client sees a connection reset.
func (l *link) reset() {
	if tcp, ok := l.client.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
	}
	l.kill()
}

// nodeSide is a link as a net.Conn for the embedded server. It ignores deadlines.
type nodeSide struct{ *link }

func (nodeSide) LocalAddr() net.Addr              { return &net.TCPAddr{} }
func (nodeSide) RemoteAddr() net.Addr             { return &net.TCPAddr{} }
func (nodeSide) SetDeadline(time.Time) error      { return nil }
func (nodeSide) SetReadDeadline(time.Time) error  { return nil }
func (nodeSide) SetWriteDeadline(time.Time) error { return nil }
