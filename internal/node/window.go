package node

import (
	"bufio"
	"sync"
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
	wire  *wire // set by openWindow, then read-only, like the next two
	wake  func()
	ended chan struct{} // closed when the reader has ended

	out []byte // the commands of the next pipeline; of the writer alone

	fault atomic.Pointer[error] // the first one

	mu         sync.Mutex // guards the fields below, and the times of the pipelines
	unanswered fifo[*pipeline]
	armed      time.Time // the connection's read deadline; not after that of the oldest pipeline
}

// pipeline is commands that leave in one write.
type pipeline struct {
	cmds     []redis.Cmder // the reader's from send until isAnswered, or until the window is closed
	wrote    bool          // some of its bytes may have left
	answered atomic.Bool

	limits
	sentAt   time.Time
	deadline time.Time // zero while it is being written
}

// limits say how long a pipeline may take. The time in which the server works on earlier ones is no silence, so it does not count.
type limits struct {
	alone  time.Duration // from when it was written
	behind time.Duration // or from when the one before it was answered, if that ends later; but twice alone at most
}

// errUnasked is the fault of a server that answers more than it was asked.
const errUnasked = reason.Text("sent a reply to no command")

// openWindow takes over a connection that has nothing left to read. wake is called when a pipeline is answered, and at a fault. close ends
// the reader.
func openWindow(w *wire, wake func()) *window {
	win := &window{wire: w, wake: wake, ended: make(chan struct{}), armed: longAgo} // as keepsDeadlines has left it
	go func() {
		defer close(win.ended)
		win.fail(win.read())
	}()
	return win
}

// add appends a command to the pipeline that is sent next. cmd gets the reply.
func (w *window) add(p *pipeline, cmd redis.Cmder, args []any) {
	cmd.SetErr(errUnanswered)
	p.cmds = append(p.cmds, cmd)
	w.out = appendCommand(w.out, args)
}

// send writes a pipeline. It blocks only while the connection's buffers are full, and for l.alone at most.
func (w *window) send(p *pipeline, l limits) {
	out := w.out
	if w.out = out[:0]; cap(out) > MaxBatch*bytesPerKey {
		w.out = nil
	}
	if w.err() != nil {
		return
	}
	w.mu.Lock()
	p.limits, p.deadline = l, time.Time{}
	w.unanswered.push(p)
	w.mu.Unlock()
	if err := w.write(p, out); err != nil {
		w.fail(err)
	}
}

func (w *window) write(p *pipeline, out []byte) (err error) {
	defer recoverReply(&err)
	p.wrote = true // even if Write panics
	_ = w.wire.SetWriteDeadline(time.Now().Add(p.alone))
	n, err := w.wire.Write(out)
	if p.wrote = n > 0; err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	p.sentAt = time.Now() // only now: this process may have stood still before the write
	p.deadline = p.sentAt.Add(p.alone)
	w.followLocked()
	return nil
}

// isAnswered returns whether every command has its reply.
func (p *pipeline) isAnswered() bool { return p.answered.Load() }

// read gives replies to their commands, until the first fault.
func (w *window) read() (err error) {
	defer recoverReply(&err)
	in := bufio.NewReaderSize(w, bufferSize)
	for {
		if _, err := in.Peek(1); err != nil {
			return err
		}
		p := w.oldest()
		if p == nil {
			return errUnasked
		}
		for _, cmd := range p.cmds {
			if reply, err := readReply(in); err != nil {
				return err
			} else if !setReply(cmd, reply) {
				return errReplyShape
			}
		}
		w.pop()
		p.answered.Store(true)
		w.wake()
	}
}

func (w *window) oldest() *pipeline {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.unanswered.front()
}

// pop removes the oldest pipeline, and gives the next one its time.
func (w *window) pop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.unanswered.pop()
	if p := w.unanswered.front(); p != nil && !p.deadline.IsZero() {
		p.deadline = p.sentAt.Add(min(max(p.alone, time.Since(p.sentAt)+p.behind), 2*p.alone))
		w.followLocked()
	}
}

// followLocked keeps the read deadline near that of the oldest pipeline, and not behind it. To move it for each one would cost more than to
// wake up too early now and then. w.mu must be held.
func (w *window) followLocked() {
	if p := w.unanswered.front(); p != nil && (p.deadline.Before(w.armed) || p.deadline.Sub(w.armed) > p.alone/2) {
		w.armLocked(p.deadline)
	}
}

func (w *window) armLocked(deadline time.Time) {
	if w.err() != nil {
		deadline = longAgo
	}
	w.armed = deadline
	_ = w.wire.SetReadDeadline(deadline)
}

// Read reads from the connection, until the deadline of the oldest pipeline.
func (w *window) Read(b []byte) (int, error) {
	for {
		n, err := w.wire.Read(b)
		switch {
		case err == nil || !isTimeout(err):
			return n, err
		case n > 0:
			return n, nil
		case !w.rearm():
			return 0, err
		}
	}
}

// rearm sets the deadline of the oldest pipeline, or none. It returns false if a read has waited for that already.
func (w *window) rearm() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	var deadline time.Time
	if p := w.unanswered.front(); p != nil {
		deadline = p.deadline
	}
	if w.err() != nil || deadline.Equal(w.armed) && !time.Now().Before(deadline) {
		return false
	}
	w.armLocked(deadline)
	return true
}

// fail ends the window, and what the reader or the writer is blocked in.
func (w *window) fail(err error) {
	if !w.fault.CompareAndSwap(nil, &err) {
		return
	}
	defer recoverReply(&err)
	w.wake()
	_ = w.wire.Close()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.armLocked(longAgo)
}

// err returns why the window has ended; nil while it works.
func (w *window) err() error {
	if err := w.fault.Load(); err != nil {
		return *err
	}
	return nil
}

// close ends the window and its connection. It returns when no command changes any more.
func (w *window) close() {
	w.fail(errUnanswered)
	<-w.ended
}
