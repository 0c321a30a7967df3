package redlocktest

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"runtime"
	"syscall"
)

// Virtual time stands still while a goroutine waits for a socket. So in a bubble of
// testing/synctest, a node listens in memory. It still reserves its port, so that its address is
// unique and leads to no other server.

// inBubble returns whether the caller runs under testing/synctest. No API tells that, but a stack
// trace begins like "goroutine 7 [running, synctest bubble 1]:".
func inBubble() bool {
	stack := make([]byte, 256)
	header, _, _ := bytes.Cut(stack[:runtime.Stack(stack, false)], []byte("\n"))
	return bytes.Contains(header, []byte(", synctest "))
}

// warnOfSockets explains why a test may hang. It does not fail the test, because one in which no
// time has to pass works with sockets, too.
func warnOfSockets(advice string) {
	slog.Warn("redlocktest: sockets stop the clock of testing/synctest, so this test may hang: " + advice)
}

// openSocket makes a proxy that listens in memory listen on its port instead.
func (p *Proxy) openSocket() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.inMemory = false
	if _, listening := p.listener.(*pipeListener); listening {
		_ = p.listenLocked() // if it fails, clients report a refused connection
	}
}

// dial is the Dialer for a proxy that may listen in memory.
func (p *Proxy) dial(ctx context.Context, network, _ string) (net.Conn, error) {
	p.mu.Lock()
	inMemory := p.inMemory
	ln, listening := p.listener.(*pipeListener)
	p.mu.Unlock()
	if !inMemory {
		return new(net.Dialer).DialContext(ctx, network, p.addr)
	}
	if listening {
		client, ours := net.Pipe()
		select {
		case ln.conns <- ours:
			return client, nil
		case <-ln.closed:
		}
	}
	return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
}

// pipeListener accepts the connections of Proxy.dial. Close it only once.
type pipeListener struct {
	conns  chan net.Conn
	closed chan struct{}
}

func newPipeListener() *pipeListener {
	return &pipeListener{conns: make(chan net.Conn), closed: make(chan struct{})}
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error {
	close(l.closed)
	return nil
}

func (*pipeListener) Addr() net.Addr { return &net.TCPAddr{} }
