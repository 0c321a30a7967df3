//go:build linux

package network

import (
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/dns/dnsmessage"
)

// domain makes a host name of an address: 127.64.0.1.test resolves to 127.64.0.1.
const domain = ".test"

// dnsServer answers for both name servers of a namespace.
type dnsServer struct {
	mu        sync.Mutex      // guards the fields below
	asked     map[string]bool // the names whose address somebody has asked for
	loseFirst bool
	ignored   int
}

// startDNS runs a goroutine for each name server, which ends with the test.
func startDNS(t testing.TB) *dnsServer {
	d := &dnsServer{asked: map[string]bool{}}
	var serving sync.WaitGroup
	t.Cleanup(serving.Wait)
	for _, addr := range []string{firstDNS, secondDNS} {
		conn, err := net.ListenPacket("udp", net.JoinHostPort(addr, "53"))
		require.NoError(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		serving.Go(func() { d.serve(conn) })
	}
	return d
}

// loseFirstQueries makes the server ignore the first query for the address of each new name.
func (d *dnsServer) loseFirstQueries() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.loseFirst = true
}

func (d *dnsServer) ignoredQueries() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.ignored
}

// serve answers queries until conn is closed.
func (d *dnsServer) serve(conn net.PacketConn) {
	packet := make([]byte, 1500)
	for {
		n, client, err := conn.ReadFrom(packet)
		if err != nil {
			return
		}
		var m dnsmessage.Message
		if m.Unpack(packet[:n]) != nil || len(m.Questions) != 1 || d.ignores(m.Questions[0]) {
			continue
		}
		if reply, err := answer(m.ID, m.Questions[0]).Pack(); err == nil {
			_, _ = conn.WriteTo(reply, client) // a lost reply is the client's problem
		}
	}
}

func (d *dnsServer) ignores(q dnsmessage.Question) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if q.Type != dnsmessage.TypeA || d.asked[q.Name.String()] {
		return false
	}
	d.asked[q.Name.String()] = true
	if d.loseFirst {
		d.ignored++
	}
	return d.loseFirst
}

func answer(id uint16, q dnsmessage.Question) *dnsmessage.Message {
	m := &dnsmessage.Message{
		Header:    dnsmessage.Header{ID: id, Response: true, Authoritative: true},
		Questions: []dnsmessage.Question{q},
	}
	addr, err := netip.ParseAddr(strings.TrimSuffix(q.Name.String(), domain+"."))
	switch {
	case err != nil || !addr.Is4():
		m.RCode = dnsmessage.RCodeNameError
	case q.Type == dnsmessage.TypeA:
		m.Answers = []dnsmessage.Resource{{
			Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class},
			Body:   &dnsmessage.AResource{A: addr.As4()},
		}}
	}
	return m
}
