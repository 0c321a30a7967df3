package fencesqltest

import (
	"bytes"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/require"
)

// gate is a proxy that holds back one COMMIT on its way to the database, as a long distance does.
type gate struct {
	site  *site
	dsn   string       // of the gate
	db    database     // connects through the gate
	epoch atomic.Int64 // connections of an earlier epoch are forgotten
	armed atomic.Bool
	// shut means that new connections are refused, such as the one by which a driver cancels a
	// statement.
	shut    atomic.Bool
	commits chan heldCommit
}

// heldCommit is a COMMIT that the client has sent. Nothing else passes on its connection any more,
// except the answer.
type heldCommit struct {
	client, server net.Conn
	request        []byte
}

func (c heldCommit) deliver()   { _, _ = c.server.Write(c.request) }
func (c heldCommit) cutClient() { _ = c.client.Close() }
func (c heldCommit) cutServer() { _ = c.server.Close() }

func (s *site) newGate() *gate {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(s.t, err)
	through := s.server
	through.Addr = l.Addr().String()
	g := &gate{site: s, dsn: through.DSN() + s.params, commits: make(chan heldCommit, 1)}
	g.db = s.open(g.dsn)
	var relays sync.WaitGroup
	relays.Go(func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			relays.Go(func() { g.relay(client) })
		}
	})
	s.t.Cleanup(func() {
		_ = l.Close()
		relays.Wait()
	})
	return g
}

// hold starts f, and returns its first COMMIT and its result.
func (g *gate) hold(f func() error) (heldCommit, func() error) {
	g.armed.Store(true)
	result := background(f)
	select {
	case c := <-g.commits:
		return c, result
	case <-time.After(patience):
		require.FailNow(g.site.t, "no COMMIT was sent in time", "%v", result())
		return heldCommit{}, nil
	}
}

// forget makes the gate reset each present connection when its client next sends something.
func (g *gate) forget() { g.epoch.Add(1) }

// relay returns when the test ends.
func (g *gate) relay(client net.Conn) {
	defer client.Close()
	server, err := net.Dial("tcp", g.site.server.Addr)
	if err != nil {
		return
	}
	defer server.Close()
	if g.shut.Load() {
		return
	}
	go func() {
		_, _ = io.Copy(client, server)
		_ = client.Close()
	}()
	go g.forward(client, server)
	<-g.site.t.Context().Done()
}

func (g *gate) forward(client, server net.Conn) {
	epoch := g.epoch.Load()
	for buf := make([]byte, 64<<10); ; {
		n, err := client.Read(buf)
		if err != nil {
			_ = server.Close()
			return
		}
		if epoch != g.epoch.Load() {
			_ = client.(*net.TCPConn).SetLinger(0)
			_ = client.Close()
			continue
		}
		isCommit := bytes.HasSuffix(bytes.ToUpper(bytes.TrimRight(buf[:n], "\x00")), []byte("COMMIT")) && n < 16
		if isCommit && g.armed.CompareAndSwap(true, false) {
			g.commits <- heldCommit{client, server, buf[:n]}
			return
		}
		_, _ = server.Write(buf[:n])
	}
}
