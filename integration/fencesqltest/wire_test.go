package fencesqltest

import (
	"net"
	"sync"
	"sync/atomic"

	"github.com/stretchr/testify/require"
)

// wire is a proxy that counts the round trips to the database.
type wire struct {
	dsn      string
	requests atomic.Int64 // what a client sends between two answers is one request
}

func (s *site) newWire() *wire {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(s.t, err)
	through := s.server
	through.Addr = l.Addr().String()
	w := &wire{dsn: through.DSN() + s.params}
	var relays sync.WaitGroup
	relays.Go(func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("tcp", s.server.Addr)
			if err != nil {
				_ = client.Close()
				continue
			}
			var awaitsAnswer atomic.Bool
			relays.Go(func() { relay(server, client, func() { awaitsAnswer.Store(false) }) })
			relays.Go(func() {
				relay(client, server, func() {
					if !awaitsAnswer.Swap(true) {
						w.requests.Add(1)
					}
				})
			})
		}
	})
	s.t.Cleanup(func() { // after that of the pools, which are opened later
		_ = l.Close()
		relays.Wait()
	})
	return w
}

// relay calls note before it passes data on.
func relay(from, to net.Conn, note func()) {
	defer to.Close()
	for buf := make([]byte, 64<<10); ; {
		n, err := from.Read(buf)
		if err != nil {
			return
		}
		note()
		_, _ = to.Write(buf[:n])
	}
}

func (w *wire) roundTrips() int { return int(w.requests.Load()) }
