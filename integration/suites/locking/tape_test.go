package locking

import (
	"bufio"
	"bytes"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	. "github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/internal/resp"
	"github.com/redlock/redlock/internal/testkit/relay"
	"github.com/stretchr/testify/require"
)

// tape taps a relay. It records the requests to its server, so that a test can send them again. It
// knows the connections that subscribe, and can cut them.
type tape struct {
	mu    sync.Mutex // guards the field below
	links []*taped
}

// taped is one connection to the server.
type taped struct {
	net.Conn
	tp *tape

	sent      bytes.Buffer // guarded by the tape's mu, like the next two
	confirmed bool         // the server has answered a subscription
	ended     bool
}

// subscribers returns the connections that have not ended and whose subscriptions the server has
// confirmed.
func (tp *tape) subscribers() (all []*taped) {
	tp.mu.Lock()
	defer tp.mu.Unlock()
	for _, c := range tp.links {
		if c.confirmed && !c.ended {
			all = append(all, c)
		}
	}
	return all
}

// deafen cuts the connections that subscribe.
func (tp *tape) deafen() {
	for _, c := range tp.subscribers() {
		_ = c.Close()
	}
}

// behindTapes puts a tape in front of each server. They end after the test's pools.
func behindTapes(t *testing.T, r *Rig) (tapes []*tape, urls []string) {
	t.Helper()
	for i := range r.Len() {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		tp := &tape{}
		stop := relay.Serve(l, func() (net.Conn, error) { return tp.dial(r.Server(i).Addr()) }, nil)
		r.AtEnd(stop)
		tapes, urls = append(tapes, tp), append(urls, "redis://"+l.Addr().String())
	}
	return tapes, urls
}

func (tp *tape) dial(addr string) (net.Conn, error) {
	server, err := net.Dial("tcp", addr)
	if err != nil {
		return nil, err
	}
	c := &taped{Conn: server, tp: tp}
	tp.mu.Lock()
	defer tp.mu.Unlock()
	tp.links = append(tp.links, c)
	return c, nil
}

// Write records requests.
func (c *taped) Write(p []byte) (int, error) {
	c.tp.mu.Lock()
	c.sent.Write(p)
	c.tp.mu.Unlock()
	return c.Conn.Write(p)
}

// Read notes the confirmation of a subscription.
func (c *taped) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.tp.mu.Lock()
	defer c.tp.mu.Unlock()
	c.confirmed = c.confirmed || bytes.Contains(p[:n], []byte("\r\nsubscribe\r\n"))
	return n, err
}

func (c *taped) Close() error {
	c.tp.mu.Lock()
	defer c.tp.mu.Unlock()
	c.ended = true
	return c.Conn.Close()
}

// of returns the script calls that were sent for a token, in order.
func (tp *tape) of(token string) (calls [][]any) {
	tp.mu.Lock()
	defer tp.mu.Unlock()
	for _, c := range tp.links {
		in := bufio.NewReader(bytes.NewReader(c.sent.Bytes()))
		for {
			command, err := resp.ReadCommand(in)
			if err != nil {
				break // the end, or half a command
			}
			if strings.EqualFold(command[0], "evalsha") && slices.Contains(command, token) {
				var call []any
				for _, arg := range command {
					call = append(call, arg)
				}
				calls = append(calls, call)
			}
		}
	}
	return calls
}

// creates returns whether a script call for one key may create that key: evalsha, digest, 2, key,
// state, 1, counter, marker, last second, request.
func creates(call []any) bool { return call[5] == "1" }

// lastSecond returns the last second at which such a call may be applied.
func lastSecond(call []any) int64 {
	n, _ := strconv.ParseInt(call[8].(string), 10, 64)
	return n
}
