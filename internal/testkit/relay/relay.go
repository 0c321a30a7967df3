// Package relay forwards connections for tests: to a server that is chosen for each one, or over a
// distance. It loses no byte and breaks no connection. Faults come from peer.Faulty in virtual
// time, from redlocktest.Proxy on TCP, and from the simulator's seeded links.
package relay

import (
	"bytes"
	"context"
	"io"
	"net"
	"sync"
	"time"
)

// Dialer is the dialer of a go-redis client.
type Dialer = func(ctx context.Context, network, addr string) (net.Conn, error)

// Latency returns the time that the next bytes take, in one direction. nil means none. Several
// goroutines call it.
type Latency func() time.Duration

// Fixed returns a latency without jitter.
func Fixed(oneWay time.Duration) Latency { return func() time.Duration { return oneWay } }

// To returns a function for [Serve] that asks for the TCP address each time, as a client resolves a
// name.
func To(addr func() string) func() (net.Conn, error) {
	return func() (net.Conn, error) { return net.DialTimeout("tcp", addr(), 5*time.Second) }
}

// Serve joins each client of l with a connection from dial. stop closes l and all connections, and
// waits for their goroutines.
func Serve(l net.Listener, dial func() (net.Conn, error), oneWay Latency) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			running.Go(func() {
				defer client.Close()
				if server, err := dial(); err == nil {
					defer context.AfterFunc(ctx, func() { _, _ = client.Close(), server.Close() })()
					join(client, server, oneWay)
				}
			})
		}
	})
	return func() {
		cancel()
		_ = l.Close()
		running.Wait()
	}
}

// Distant adds a latency to the connections of dial, and a round trip to connecting. It works in
// virtual time. A connection's goroutines end when it is closed and the bytes under way have
// arrived.
func Distant(dial Dialer, oneWay Latency) Dialer {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		time.Sleep(oneWay() + oneWay())
		server, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		near, far := net.Pipe()
		go join(far, server, oneWay)
		return socket{near}, nil
	}
}

// socket is a pipe whose far end has buffers. Its address makes a pool treat it as it treats TCP.
type socket struct{ net.Conn }

func (socket) LocalAddr() net.Addr { return &net.TCPAddr{} }

// join carries requests and replies until the server closes. Then it closes both connections.
func join(client, server net.Conn, oneWay Latency) {
	var requests sync.WaitGroup
	requests.Go(func() {
		carry(server, client, oneWay)
		if tcp, ok := server.(*net.TCPConn); ok {
			_ = tcp.CloseWrite() // a frozen server still executes what it has received
		} else {
			_ = server.Close()
		}
	})
	carry(client, server, oneWay)
	_, _ = client.Close(), server.Close()
	requests.Wait()
}

// carry copies until one end closes. Pieces keep their order, and travel side by side.
func carry(to, from net.Conn, oneWay Latency) {
	if oneWay == nil {
		_, _ = io.Copy(to, from)
		return
	}
	type piece struct {
		data []byte
		due  time.Time
	}
	// A relay may carry thousands of connections. So the queue holds pointers, and the buffer grows
	// only if it is filled.
	pieces := make(chan *piece, 4096)
	go func() { // ends when from is closed; the loop below waits for that
		defer close(pieces)
		var sent, due time.Time
		buf := make([]byte, 4<<10)
		for n, err := from.Read(buf); err == nil; n, err = from.Read(buf) {
			if now := time.Now(); now.After(sent) { // what is sent in one instant is one packet
				sent, due = now, now.Add(oneWay())
			}
			pieces <- &piece{bytes.Clone(buf[:n]), due}
			if n == len(buf) && n < 64<<10 {
				buf = make([]byte, 4*n)
			}
		}
	}()
	for p := range pieces {
		time.Sleep(time.Until(p.due))
		if _, err := to.Write(p.data); err != nil {
			_ = from.Close()
		}
	}
}
