package wire

import (
	"net"
	"os"
	"sync"
	"time"

	"github.com/redlock/redlock/internal/overtime"
)

// writeLimit closes a connection on which a write hangs. The connection's own deadline would also
// fail a write that this process has begun late, and TLS allows no second try.
type writeLimit struct {
	mu    sync.Mutex // guards the fields below
	due   time.Time  // of the write that is under way; zero if there is none
	timer *time.Timer
	// armed is when the timer fires; zero if it does not. It is rarely set, since nearly every
	// write ends at once.
	armed   time.Time
	ended   chan struct{} // closed at the end of an overdue write; nil unless check waits for that
	expired bool
}

// begin limits the write that follows, unless due is zero. Call end after it.
func (l *writeLimit) begin(nc net.Conn, due time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.due = due
	l.armLocked(nc)
}

func (l *writeLimit) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.due = time.Time{}
	if l.ended != nil {
		close(l.ended)
		l.ended = nil
	}
}

// armLocked makes the timer fire by the time that the write is due. l.mu must be held.
func (l *writeLimit) armLocked(nc net.Conn) {
	switch {
	case l.due.IsZero(), !l.armed.IsZero() && !l.armed.After(l.due):
		return
	case l.timer == nil:
		l.timer = time.AfterFunc(time.Until(l.due), func() { l.check(nc) })
	default:
		l.timer.Reset(time.Until(l.due))
	}
	l.armed = l.due
}

func (l *writeLimit) check(nc net.Conn) {
	ended := l.overdue()
	inTime := ended == nil || overtime.Await(overtime.ForAnswer, func() bool {
		select {
		case <-ended:
			return true
		case <-time.After(lastLook):
			return l.overdue() != ended
		}
	})
	l.mu.Lock()
	if l.armed = (time.Time{}); inTime {
		l.armLocked(nc)
		l.mu.Unlock()
		return
	}
	l.expired = true
	l.mu.Unlock()
	var err error
	defer Recover(&err)
	defer nc.Close()
	_ = nc.SetWriteDeadline(time.Now()) // a wrapper's Close may wait for the write
}

// overdue returns a channel that is closed when the overdue write ends; nil if there is no such
// write.
func (l *writeLimit) overdue() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended == nil && !l.due.IsZero() && !time.Now().Before(l.due) {
		l.ended = make(chan struct{})
	}
	return l.ended
}

// explain returns a timeout in place of the error of a connection that l has closed.
func (l *writeLimit) explain(err error) error {
	if err == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.expired {
		return os.ErrDeadlineExceeded
	}
	return err
}
