// Package wire speaks RESP2 on one network connection, with several pipelines in flight. It knows
// nothing of locks.
//
// It trusts neither end: the size of a server's replies is bounded, and a panic in a user's
// net.Conn becomes an error. A delay of this process is not reported as the server's timeout.
package wire

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"net"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/overtime"
	"github.com/redlock/redlock/internal/reason"
)

// BufferSize is for each direction of a connection: what a hundred requests take.
const BufferSize = 16 << 10

// Conn is one network connection to a node. It keeps replies of impossible size from go-redis.
type Conn struct {
	net.Conn
	connecting bool       // the handshake is under way, which has a longer limit than an answer
	shape      replyShape // used by the reader alone, like the fields below
	broken     bool
	direct     bool          // go-redis reads no more, see Replies
	greeting   string        // the beginning of the first reply
	deadline   time.Time     // of reading
	longer     time.Duration // added to it, for a command that blocks
	looks      int           // last looks since it was set

	writeBy time.Time // of the writer alone
	writes  writeLimit
}

// NewConn wraps a new connection. It ignores deadlines until Established is called: whoever
// connects closes it if that takes too long.
func NewConn(nc net.Conn) *Conn { return &Conn{Conn: nc, connecting: true} }

// Established ends the handshake, so that deadlines apply.
func (w *Conn) Established() { w.connecting = false }

// Greeting returns the beginning of the server's first reply.
func (w *Conn) Greeting() string { return w.greeting }

func (w *Conn) Write(p []byte) (int, error) {
	w.writes.begin(w.Conn, w.writeBy)
	defer w.writes.end()
	n, err := w.Conn.Write(p)
	if err = w.writes.explain(err); err != nil && w.greeting == "" && !IsTimeout(err) {
		err = cmp.Or(w.tlsAlert(), err)
	}
	return n, err
}

// alertWait is how long a server that has closed a new connection may take to say why: what it said
// is there, or lost.
const alertWait = 10 * time.Millisecond

// tlsAlert reads why a new connection was closed. A TLS server that asks for a client certificate
// says so only after the handshake, so the first write fails. It returns nil if there is no alert.
func (w *Conn) tlsAlert() error {
	w.connecting = false
	_ = w.SetReadDeadline(time.Now().Add(alertWait))
	var p [maxGreeting]byte
	_, err := w.Read(p[:])
	var alert *net.OpError
	if errors.As(err, &alert) && alert.Op == "remote error" {
		return alert
	}
	return nil
}

// A busy process may come too late to read what the server said in time. So what is there already
// is read all the same, however long ago the deadline has passed.
const (
	lastLook = time.Millisecond // how long that may take; the deadline is set as much earlier
	maxLooks = 1000             // for one deadline, so that a reply that trickles in has an end
)

// Allow gives replies extra time, until undo is called.
func (w *Conn) Allow(longer time.Duration) (undo func()) {
	w.longer = longer
	return func() { w.longer = 0 }
}

// SetReadDeadline is for the reader.
func (w *Conn) SetReadDeadline(t time.Time) error {
	if w.connecting {
		t = time.Time{}
	} else if w.longer > 0 && !t.IsZero() {
		t = t.Add(w.longer)
	}
	w.deadline, w.looks = t, 0
	if !t.IsZero() {
		t = t.Add(-lastLook)
	}
	return w.Conn.SetReadDeadline(t)
}

func (w *Conn) Read(p []byte) (int, error) {
	if w.broken {
		return 0, ErrMalformed
	}
	n, err := w.Conn.Read(p)
	if n == 0 && IsTimeout(err) && !w.deadline.IsZero() && w.looks < maxLooks {
		overtime.Await(overtime.ForAnswer, func() bool {
			w.looks++
			_ = w.Conn.SetReadDeadline(time.Now().Add(max(lastLook, time.Until(w.deadline))))
			n, err = w.Conn.Read(p)
			return n > 0 || !IsTimeout(err)
		})
	}
	if w.greeting == "" {
		w.greeting = string(p[:min(n, maxGreeting)])
	}
	if !w.direct && !w.shape.accept(p[:n]) {
		w.broken = true
		return 0, ErrMalformed
	}
	return n, w.writes.explain(err)
}

// Replies takes the reading over from go-redis, for readReply, which has its own bounds.
func (w *Conn) Replies() *bufio.Reader {
	w.direct = true
	return bufio.NewReaderSize(w, BufferSize)
}

// SetWriteDeadline is for the writer.
func (w *Conn) SetWriteDeadline(t time.Time) error {
	if w.writeBy = (time.Time{}); !w.connecting && !t.IsZero() {
		w.writeBy = t.Add(-lastLook)
	}
	return nil
}

// KeepsDeadlines says whether a read ends at its deadline. It is asked while nothing is to be read.
func (w *Conn) KeepsDeadlines(limit time.Duration) bool {
	_ = w.Conn.SetReadDeadline(time.Unix(1, 0))
	ended := make(chan struct{})
	go func() { // ends with the connection, if not before
		defer close(ended)
		var err error
		defer Recover(&err)
		var p [1]byte
		_, err = w.Conn.Read(p[:])
	}()
	late, cancel := overtime.WithTimeout(context.Background(), limit, overtime.ForAnswer)
	defer cancel()
	select {
	case <-ended:
		return true // the reader sets the next one
	case <-late.Done():
		return false
	}
}

// maxGreeting is how much of a first reply is kept: that to HELLO as far as the server's mode.
const maxGreeting = 160

// Rejection returns what a server says to a connection that it closes unasked: there are too many,
// or it is protected. It returns nil if the server said nothing like that. go-redis takes the text
// for the answer to HELLO, goes on, and finds a broken pipe.
func (w *Conn) Rejection() error {
	line, _, _ := strings.Cut(w.greeting, "\r\n")
	line, _, _ = strings.Cut(line, ".") // the rest advises how to reconfigure it
	if strings.HasPrefix(line, "-ERR max number of clients") || strings.HasPrefix(line, "-DENIED") {
		return reason.Text(line[1:])
	}
	return nil
}
