package node

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/overtime"
	"github.com/redlock/redlock/internal/reason"
)

// shieldDialer turns the faults of a user's dialer into errors: a panic, also of the error that it returns or when its
// connection is closed, and a connection that is nil.
func shieldDialer(dial func(ctx context.Context, network, addr string) (net.Conn, error)) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, network, addr string) (_ net.Conn, err error) {
		defer recoverReply(&err)
		nc, err := dial(ctx, network, addr)
		switch {
		case err != nil:
			_ = err.Error() // a nil pointer in it panics here and nowhere else
			return nil, err
		case nc == nil:
			return nil, reason.Text("its dialer returned neither a connection nor an error")
		}
		return shielded{nc}, nil
	}
}

type shielded struct{ net.Conn }

func (s shielded) Close() (err error) {
	defer recoverReply(&err)
	return s.Conn.Close()
}

// wire is one network connection to a node. It keeps replies of impossible size from go-redis.
type wire struct {
	net.Conn
	connecting bool       // it is being made, which has a longer limit than an answer: whoever makes it closes it then
	shape      replyShape // used by the reader alone, like the fields below
	broken     bool
	direct     bool          // go-redis reads no more, see replies
	first      string        // the beginning of the first reply
	deadline   time.Time     // of reading
	longer     time.Duration // added to it, for a command that blocks
	looks      int           // last looks since it was set

	writeBy time.Time // of the writer alone
	writes  writeLimit
}

func (w *wire) Write(p []byte) (int, error) {
	w.writes.begin(w.Conn, w.writeBy)
	defer w.writes.end()
	n, err := w.Conn.Write(p)
	if err = w.writes.explain(err); err != nil && w.first == "" && !isTimeout(err) {
		err = cmp.Or(w.tlsAlert(), err)
	}
	return n, err
}

// lastWordsIn is how long a server that has closed a new connection may take to say why: what it said is there, or lost.
const lastWordsIn = 10 * time.Millisecond

// tlsAlert reads why a new connection was closed. A TLS server that asks for a client certificate says so only after the handshake, so the
// first write fails. It returns nil if there is no alert.
func (w *wire) tlsAlert() error {
	w.connecting = false
	_ = w.SetReadDeadline(time.Now().Add(lastWordsIn))
	var p [maxGreeting]byte
	_, err := w.Read(p[:])
	var alert *net.OpError
	if errors.As(err, &alert) && alert.Op == "remote error" {
		return alert
	}
	return nil
}

// A busy process may come too late to read what the server said in time. So what is there already is read all the same, however long
// ago the deadline has passed.
const (
	lastLook = time.Millisecond // how long that may take; the deadline is set as much earlier
	maxLooks = 1000             // for one deadline, so that a reply that trickles in has an end
)

// allow gives replies so much longer, until undo is called.
func (w *wire) allow(longer time.Duration) (undo func()) {
	w.longer = longer
	return func() { w.longer = 0 }
}

// SetReadDeadline is for the reader.
func (w *wire) SetReadDeadline(t time.Time) error {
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

func (w *wire) Read(p []byte) (int, error) {
	if w.broken {
		return 0, errReplyShape
	}
	n, err := w.Conn.Read(p)
	if n == 0 && isTimeout(err) && !w.deadline.IsZero() && w.looks < maxLooks {
		overtime.Await(overtime.ForAnswer, func() bool {
			w.looks++
			_ = w.Conn.SetReadDeadline(time.Now().Add(max(lastLook, time.Until(w.deadline))))
			n, err = w.Conn.Read(p)
			return n > 0 || !isTimeout(err)
		})
	}
	if w.first == "" {
		w.first = string(p[:min(n, maxGreeting)])
	}
	if !w.direct && !w.shape.accept(p[:n]) {
		w.broken = true
		return 0, errReplyShape
	}
	return n, w.writes.explain(err)
}

// replies takes the reading over from go-redis, for readReply, which has its own bounds.
func (w *wire) replies() *bufio.Reader {
	w.direct = true
	return bufio.NewReaderSize(w, bufferSize)
}

// SetWriteDeadline is for the writer.
func (w *wire) SetWriteDeadline(t time.Time) error {
	if w.writeBy = (time.Time{}); !w.connecting && !t.IsZero() {
		w.writeBy = t.Add(-lastLook)
	}
	return nil
}

// keepsDeadlines says whether a read ends at its deadline. It is asked while nothing is to be read.
func (w *wire) keepsDeadlines(limit time.Duration) bool {
	_ = w.Conn.SetReadDeadline(time.Unix(1, 0))
	ended := make(chan struct{})
	go func() { // ends with the connection, if not before
		defer close(ended)
		var err error
		defer recoverReply(&err)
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

// withDeadlines puts a pipe, which has deadlines, before a connection that has none, as those through an SSH tunnel. What hangs then
// are the two goroutines between them; they end with the connection.
func withDeadlines(nc net.Conn) net.Conn {
	near, far := net.Pipe()
	carry := func(to, from net.Conn) {
		var err error
		defer recoverReply(&err)
		defer far.Close()
		defer nc.Close()
		_, err = io.Copy(to, from)
	}
	go carry(far, nc)
	go carry(nc, far)
	return piped{near, nc}
}

// piped is the near end of a pipe before another connection.
type piped struct {
	net.Conn
	behind net.Conn
}

// Close also ends what hangs in the other connection, which may take its time to close.
func (p piped) Close() error {
	go func() { _ = p.behind.Close() }()
	return p.Conn.Close()
}

// maxGreeting is how much of a first reply is kept: that to HELLO as far as the server's mode.
const maxGreeting = 160

// rejection returns what a server says to a connection that it closes unasked: there are too many, or it is protected. It returns nil if
// the server said nothing like that. go-redis takes the text for the answer to HELLO, goes on, and finds a broken pipe.
func (w *wire) rejection() error {
	line, _, _ := strings.Cut(w.first, "\r\n")
	line, _, _ = strings.Cut(line, ".") // the rest advises how to reconfigure it
	if strings.HasPrefix(line, "-ERR max number of clients") || strings.HasPrefix(line, "-DENIED") {
		return reason.Text(line[1:])
	}
	return nil
}
