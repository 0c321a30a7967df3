package redlocktest

import (
	"bytes"
	"context"
	"net"
	"runtime"
	"syscall"
)

// Virtual time stands still while a goroutine waits for a socket. So in a bubble of
// testing/synctest, a proxy listens in memory. It still reserves its port, so that its address is
// unique and leads to no other server.

// inBubble returns whether the caller runs under testing/synctest. No API tells that, but a stack
// trace begins like "goroutine 7 [running, synctest bubble 1]:".
func inBubble() bool {
	stack := make([]byte, 256)
	header, _, _ := bytes.Cut(stack[:runtime.Stack(stack, false)], []byte("\n"))
	return bytes.Contains(header, []byte(", synctest "))
}

func (p *Proxy) listen() (net.Listener, error) {
	if p.inMemory {
		return &pipeListener{conns: make(chan net.Conn), closed: make(chan struct{})}, nil
	}
	return net.Listen("tcp", p.addr)
}

// dialInMemory is the Dialer for a proxy that listens in memory.
func (p *Proxy) dialInMemory(context.Context, string, string) (net.Conn, error) {
	p.mu.Lock()
	ln, listening := p.listener.(*pipeListener)
	p.mu.Unlock()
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

// pipeListener accepts the connections of dialInMemory. Close it only once.
type pipeListener struct {
	conns  chan net.Conn
	closed chan struct{}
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
