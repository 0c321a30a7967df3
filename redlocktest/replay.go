package redlocktest

import (
	"sync"

	"github.com/redlock/redlock/internal/resp"
)

// ReplayRequests sends the next n pieces of requests to the server twice, as if the network had
// delivered them twice. The client gets only the first replies. A piece is what the client sends at
// once, usually a pipeline. 0 ends the fault.
//
// The proxy must understand the replies for this. So it does not work with TLS, nor for connections
// that subscribe, switch replies off, or are inside MULTI. A piece that is larger than 32 KiB is
// sent once. For single commands of a [Node], use [Node.ReplayRequests].
func (p *Proxy) ReplayRequests(n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.replays = max(n, 0)
}

func (p *Proxy) takeReplay() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.replays == 0 {
		return false
	}
	p.replays--
	return true
}

// replayFilter follows the requests and replies of one connection, and finds the replies to
// repeated requests.
type replayFilter struct {
	mu      sync.Mutex // guards the fields below
	asked   resp.Scanner
	replied resp.Scanner
	pending []replyGroup
}

// replyGroup is a number of replies in a row. All are passed on, or all are dropped.
type replyGroup struct {
	replies int
	drop    bool
}

// request must get each piece of requests before it is sent. It returns whether to send the piece
// twice.
func (c *replayFilter) request(piece []byte, replay func() bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	whole := c.asked.Idle()
	n := 0
	for rest := piece; len(rest) > 0; {
		used, done := c.asked.Next(rest)
		rest = rest[used:]
		if done {
			n++
		}
	}
	c.pending = append(c.pending, replyGroup{n, false})
	again := whole && c.asked.Idle() && n > 0 && replay()
	if again {
		c.pending = append(c.pending, replyGroup{n, true})
	}
	return again
}

// reply returns the part of a piece of replies that the client must get.
func (c *replayFilter) reply(piece []byte) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	var pass []byte
	for len(piece) > 0 {
		for len(c.pending) > 0 && c.pending[0].replies == 0 {
			c.pending = c.pending[1:]
		}
		used, done := c.replied.Next(piece)
		if len(c.pending) == 0 || !c.pending[0].drop {
			pass = append(pass, piece[:used]...)
		}
		piece = piece[used:]
		if done && !c.replied.Push() && len(c.pending) > 0 {
			c.pending[0].replies--
		}
	}
	return pass
}
