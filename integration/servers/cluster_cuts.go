package servers

import (
	"maps"
	"net"
	"sync"
	"testing"

	"github.com/redlock/redlock/internal/testkit/relay"
)

// side is whom a member is cut off from.
type side string

const (
	fromMembers side = "members"
	fromClients side = "clients"
)

// clientSource is the address from which clients dial. Each member dials from one of its own.
const clientSource = "127.0.0.1"

// switchboard carries all traffic of a cluster. It knows both ends of a connection, so a cut works
// in both directions. A proxy in front of one server would let that server's own connections pass.
type switchboard struct {
	t testing.TB

	mu    sync.Mutex // guards the fields below, and wire.broken
	cuts  map[cut]bool
	wires map[*wire]bool
}

type cut struct {
	member string // its source address
	side   side
}

func newSwitchboard(t testing.TB) *switchboard {
	return &switchboard{t: t, cuts: map[cut]bool{}, wires: map[*wire]bool{}}
}

func (b *switchboard) cut(member string, s side) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.cuts[cut{member, s}] = true
}

func (b *switchboard) heal(member string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.cuts, func(c cut, _ bool) bool { return c.member == member })
	for w := range b.wires {
		if w.broken && !w.cutLocked() {
			delete(b.wires, w)
			_ = w.Conn.Close()
		}
	}
}

// gate is a listener in front of one port of a member.
type gate struct {
	net.Listener
	board  *switchboard
	member string
}

func (b *switchboard) newGate(member string) *gate {
	l, err := net.Listen("tcp", loopback(0))
	if err != nil {
		b.t.Fatalf("servers: %v", err)
	}
	b.t.Cleanup(func() { _ = l.Close() })
	return &gate{l, b, member}
}

func (g *gate) port() int { return g.Addr().(*net.TCPAddr).Port }

// open forwards connections to a port until the test ends.
func (g *gate) open(port int) {
	g.board.t.Cleanup(relay.Serve(g, relay.To(func() string { return loopback(port) }), nil))
}

func (g *gate) Accept() (net.Conn, error) {
	conn, err := g.Listener.Accept()
	if err != nil {
		return nil, err
	}
	w := &wire{Conn: conn, board: g.board, from: conn.RemoteAddr().(*net.TCPAddr).IP.String(), to: g.member}
	g.board.mu.Lock()
	defer g.board.mu.Unlock()
	g.board.wires[w] = true
	return w, nil
}

// wire is an accepted connection. Once it has lost bytes in a cut, it carries no more.
type wire struct {
	net.Conn
	board    *switchboard
	from, to string
	broken   bool
}

func (w *wire) Read(p []byte) (int, error) {
	for {
		if n, err := w.Conn.Read(p); err != nil || w.carries() {
			return n, err
		}
	}
}

func (w *wire) Write(p []byte) (int, error) {
	if !w.carries() {
		return len(p), nil
	}
	return w.Conn.Write(p)
}

func (w *wire) Close() error {
	w.board.mu.Lock()
	defer w.board.mu.Unlock()
	delete(w.board.wires, w)
	return w.Conn.Close()
}

func (w *wire) carries() bool {
	w.board.mu.Lock()
	defer w.board.mu.Unlock()
	w.broken = w.broken || w.cutLocked()
	return !w.broken
}

// cutLocked returns whether a cut lies between the ends. board.mu must be held.
func (w *wire) cutLocked() bool {
	if w.from == clientSource {
		return w.board.cuts[cut{w.to, fromClients}]
	}
	return w.board.cuts[cut{w.from, fromMembers}] || w.board.cuts[cut{w.to, fromMembers}]
}
