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

// tape taps a relay. It records the requests to its server, so that a test can send them again. It can also forge
// replies. It knows the connections that subscribe: it can cut them, hold back their requests and lose the messages for
// them.
type tape struct {
	mu      sync.Mutex // guards the fields below
	links   []*taped
	forged  string        // in place of every reply, if not empty
	muted   bool          // messages are lost
	lost    int           // how many messages were lost
	shut    chan struct{} // not nil: subscriptions wait until this is closed
	waiting int           // how many subscriptions wait
}

// taped is one connection to the server.
type taped struct {
	net.Conn
	tp     *tape
	unread []byte // of the latest reply; only Read uses it, like the next one
	stream resp.Scanner

	sent      bytes.Buffer // guarded by the tape's mu, like the next two
	confirmed bool         // the server has answered a subscription
	ended     bool
}

func (c *taped) subscribes() bool {
	return !c.ended && bytes.Contains(c.sent.Bytes(), []byte("\r\nsubscribe\r\n"))
}

// subscribers returns the connections that have not ended and whose subscriptions the server has confirmed.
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

// mute switches the loss of messages on or off, and returns how many were lost.
func (tp *tape) mute(on bool) (lost int) {
	tp.mu.Lock()
	defer tp.mu.Unlock()
	tp.muted = on
	return tp.lost
}

// shutOff holds back subscriptions from the server, until reopen.
func (tp *tape) shutOff() {
	tp.mu.Lock()
	defer tp.mu.Unlock()
	tp.shut = make(chan struct{})
}

func (tp *tape) reopen() {
	tp.mu.Lock()
	defer tp.mu.Unlock()
	if tp.shut != nil {
		close(tp.shut)
		tp.shut = nil
	}
}

// keptOut returns how many subscriptions are held back.
func (tp *tape) keptOut() int {
	tp.mu.Lock()
	defer tp.mu.Unlock()
	return tp.waiting
}

// forge replaces all replies from now on; "" ends that.
func (tp *tape) forge(reply string) {
	tp.mu.Lock()
	defer tp.mu.Unlock()
	tp.forged = reply
}

// behindTapes puts a tape in front of each server. They end after the test's pools.
func behindTapes(t *testing.T, r *Rig) (tapes []*tape, urls []string) {
	t.Helper()
	for i := range r.Len() {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		tp := &tape{}
		stop := relay.Serve(l, func() (net.Conn, error) { return tp.dial(r.Server(i).Addr()) }, nil)
		r.AtEnd(func() { tp.reopen(); stop() })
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

// Write records requests, and holds back subscriptions.
func (c *taped) Write(p []byte) (int, error) {
	c.tp.mu.Lock()
	c.sent.Write(p)
	if shut := c.tp.shut; shut != nil && c.subscribes() {
		c.tp.waiting++
		c.tp.mu.Unlock()
		<-shut
		c.tp.mu.Lock()
		c.tp.waiting--
	}
	c.tp.mu.Unlock()
	return c.Conn.Write(p)
}

// Read forges replies, and loses messages.
func (c *taped) Read(p []byte) (int, error) {
	for len(c.unread) == 0 {
		n, err := c.Conn.Read(p)
		if err != nil {
			return 0, err
		}
		c.unread = p[:n]
		c.tp.mu.Lock()
		c.confirmed = c.confirmed || bytes.Contains(c.unread, []byte("\r\nsubscribe\r\n"))
		if replies := c.countReplies(c.unread); c.tp.forged != "" {
			c.unread = bytes.Repeat([]byte(c.tp.forged), replies)
		}
		if c.tp.muted && bytes.Contains(c.unread, []byte("\r\nmessage\r\n")) {
			c.unread, c.tp.lost = nil, c.tp.lost+1
		}
		c.tp.mu.Unlock()
	}
	n := copy(p, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}

// countReplies returns how many replies end in the next piece of the stream.
func (c *taped) countReplies(piece []byte) (n int) {
	for len(piece) > 0 {
		used, done := c.stream.Next(piece)
		if piece = piece[used:]; done {
			n++
		}
	}
	return n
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

// creates returns whether a script call for one key may create that key: evalsha, digest, 2, key, state, 1, counter,
// marker, last second, request.
func creates(call []any) bool { return call[5] == "1" }

// lastSecond returns the last second at which such a call may be applied.
func lastSecond(call []any) int64 {
	n, _ := strconv.ParseInt(call[8].(string), 10, 64)
	return n
}
