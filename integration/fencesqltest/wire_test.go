package fencesqltest

import (
	"bytes"
	"net"
	"slices"
	"sync"

	"github.com/stretchr/testify/require"
)

// wire is a proxy that records the round trips to the database.
type wire struct {
	dsn string

	mu       sync.Mutex // guards the field below
	requests [][]byte   // each is what a client has sent between two answers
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
			const answered = -1
			current := answered // the index of the connection's request; w.mu guards it
			relays.Go(func() { w.relay(server, client, func([]byte) { current = answered }) })
			relays.Go(func() {
				w.relay(client, server, func(data []byte) {
					if current == answered {
						current, w.requests = len(w.requests), append(w.requests, nil)
					}
					w.requests[current] = append(w.requests[current], data...)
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

func (w *wire) relay(from, to net.Conn, note func([]byte)) {
	defer to.Close()
	for buf := make([]byte, 64<<10); ; {
		n, err := from.Read(buf)
		if err != nil {
			return
		}
		w.mu.Lock()
		note(buf[:n])
		w.mu.Unlock()
		_, _ = to.Write(buf[:n])
	}
}

// roundTrips returns how many requests were sent so far.
func (w *wire) roundTrips() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.requests)
}

// hasSent returns whether a request contains the text.
func (w *wire) hasSent(text string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.ContainsFunc(w.requests, func(request []byte) bool { return bytes.Contains(request, []byte(text)) })
}
