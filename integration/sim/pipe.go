package sim

import (
	"net"
	"sync/atomic"
)

// A net.Pipe has no buffer. If the server took a part of a long pipeline for all of it, it would write its reply while the client still
// writes, and both would wait until the node timeout. So the ends of a connection know where a pipeline ends.

// fullBuffer is no more than the client's write buffer: a write of this size may be followed by more of its pipeline.
const fullBuffer = 16 << 10

func newPipe() (*nearEnd, *farEnd) {
	near, far := net.Pipe()
	f := &farEnd{Conn: far}
	return &nearEnd{Conn: near, far: f}, f
}

// nearEnd is the client's end. It writes each pipeline in one piece.
type nearEnd struct {
	net.Conn
	far   *farEnd
	begun []byte // of a long pipeline; a subscription, which alone reads and writes at once, has none
}

func (e *nearEnd) Write(p []byte) (int, error) {
	size := len(p)
	if size >= fullBuffer {
		e.begun = append(e.begun, p...)
		return size, nil
	}
	if e.begun != nil {
		p, e.begun = append(e.begun, p...), nil
	}
	e.far.unread.Add(int64(len(p)))
	n, err := e.Conn.Write(p)
	return min(n, size), err
}

func (e *nearEnd) Read(p []byte) (int, error) {
	if e.begun != nil {
		if _, err := e.Write(nil); err != nil {
			return 0, err
		}
	}
	return e.Conn.Read(p)
}

// farEnd is the server's end.
type farEnd struct {
	net.Conn
	unread atomic.Int64 // bytes of the pipeline that is being written
}

func (e *farEnd) Read(p []byte) (int, error) {
	n, err := e.Conn.Read(p)
	e.unread.Add(-int64(n))
	return n, err
}
