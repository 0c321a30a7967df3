package node

import (
	"io"
	"os"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/reason"
)

// window keeps several pipelines in flight on one connection. It knows nothing of what they ask.
//
//	the node's goroutine -- send --> [ newest | ... | oldest ] --> read, in a goroutine of its own --> wake
//
// A server answers in the order in which it was asked, so each reply belongs to the oldest command that has none. The first fault ends the
// window: all that has no reply by then never gets one, and may or may not be applied.
type window struct {
	wire    *wire // set by openWindow, then read-only, like the others of this group
	wake    func()
	written chan *pipeline
	ended   chan struct{} // closed when the reader has ended

	out    []byte // the commands of the next pipeline; of the writer alone, like closed
	closed bool

	begun atomic.Uint64         // how many pipelines the writer has begun to write
	fault atomic.Pointer[error] // the first one
}

// maxPipelines is how many are in flight at most: more than minGap allows in the default node timeout.
const maxPipelines = 1024

// pipeline is commands that leave in one write.
type pipeline struct {
	cmds     []redis.Cmder // the reader's from send until isAnswered, or until the window is closed
	wrote    bool          // some of its bytes may have left
	sentAt   time.Time
	answered atomic.Bool

	// How long it may take. The time in which the server works on earlier ones is no silence, so it does not count.
	alone  time.Duration // from sentAt
	behind time.Duration // or from when the one before it was answered, if that ends later; but twice alone at most
}

const errUnasked = reason.Text("sent a reply to no command")

// openWindow takes over a connection that has nothing left to read. wake is called when a pipeline is answered, and at a fault. close ends
// the reader.
func openWindow(w *wire, wake func()) *window {
	win := &window{wire: w, wake: wake, written: make(chan *pipeline, maxPipelines), ended: make(chan struct{})}
	go func() {
		first := win.noteFault(win.read())
		close(win.ended) // before Close, which may wait for a silent server: the requests in flight must not
		if first {
			_ = w.Close()
		}
	}()
	return win
}

// add appends a command to the pipeline that is sent next. cmd gets the reply.
func (w *window) add(p *pipeline, cmd redis.Cmder, args []any) { w.addCall(p, cmd, args, "") }

// addCall is add for a call of a script, whose keys get a tag.
func (w *window) addCall(p *pipeline, cmd redis.Cmder, args []any, tag string) {
	cmd.SetErr(errUnanswered)
	p.cmds = append(p.cmds, cmd)
	if tag == "" {
		w.out = appendCommand(w.out, args)
	} else {
		w.out = appendTagged(w.out, args, tag)
	}
}

// send writes a pipeline. It blocks only while the window or the connection's buffers are full, and no longer than a pipeline may take.
func (w *window) send(p *pipeline) {
	out := w.out
	if w.out = out[:0]; cap(out) > MaxBatch*bytesPerKey {
		w.out = nil
	}
	if w.err() != nil {
		return
	}
	w.begun.Add(1)
	if err := w.write(p, out); err != nil {
		w.fail(err)
		return
	}
	p.sentAt = time.Now() // only now: this process may have stood still before the write
	select {
	case w.written <- p: // the usual case, and cheaper than the other
	default:
		select {
		case w.written <- p:
		case <-w.ended:
		}
	}
}

func (w *window) write(p *pipeline, out []byte) (err error) {
	defer recoverReply(&err)
	p.wrote = true // even if Write panics
	_ = w.wire.SetWriteDeadline(time.Now().Add(p.alone))
	n, err := w.wire.Write(out)
	if p.wrote = n > 0; err == nil && n < len(out) {
		return io.ErrShortWrite
	}
	return defused(err)
}

// read gives replies to their commands, until the first fault.
func (w *window) read() (err error) {
	defer recoverReply(&err)
	in := w.wire.replies()
	var last time.Time // when the last pipeline was answered, if another was waiting
	var count uint64
	for p := range w.written {
		_ = w.wire.SetReadDeadline(p.deadline(last))
		for _, cmd := range p.cmds {
			if reply, err := readReply(in); err != nil {
				return defused(err)
			} else if !setReply(cmd, reply) {
				return errReplyShape
			}
		}
		if count++; count < w.begun.Load() {
			last = time.Now()
		} else if in.Buffered() > 0 { // it would answer the next command
			return errUnasked
		}
		p.answered.Store(true)
		w.wake()
	}
	return errUnanswered
}

// deadline returns until when p must be answered, if the pipeline before it was at last.
func (p *pipeline) deadline(last time.Time) time.Time {
	return p.sentAt.Add(min(max(p.alone, max(0, last.Sub(p.sentAt))+p.behind), 2*p.alone))
}

// isAnswered returns whether every command has its reply.
func (p *pipeline) isAnswered() bool { return p.answered.Load() }

// defused returns an error of a user's connection as one whose methods cannot panic.
func defused(err error) error {
	switch {
	case err == nil:
		return nil
	case isTimeout(err):
		return os.ErrDeadlineExceeded
	}
	return reason.Text(err.Error())
}

// fail ends the window. It closes the connection, because the reader or the writer may be blocked in it.
func (w *window) fail(err error) {
	if w.noteFault(err) {
		_ = w.wire.Close()
	}
}

// noteFault returns whether err is the first one. Then the caller has to close the connection.
func (w *window) noteFault(err error) bool {
	first := w.fault.CompareAndSwap(nil, &err)
	if first {
		w.wake()
	}
	return first
}

// err returns why the window has ended; nil while it works.
func (w *window) err() error {
	if err := w.fault.Load(); err != nil {
		return *err
	}
	return nil
}

// close ends the window and its connection. It returns when no command changes any more. Only the writer may call it.
func (w *window) close() {
	if w.fail(errUnanswered); !w.closed {
		w.closed = true
		close(w.written)
	}
	<-w.ended
}
