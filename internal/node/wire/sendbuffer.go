package wire

import (
	"bytes"
	"context"
	"io"
	"net"
	"time"
)

// WithSendBuffer gives a connection a send buffer, unless it is a socket and so has one.
//
// A pipeline is written in full before its first reply is read. On a connection without buffers,
// such as a net.Pipe, the server blocks in that reply and never reads the rest.
func WithSendBuffer(nc net.Conn) net.Conn {
	if isSocket(nc) {
		return nc
	}
	b := &sendBuffer{Conn: nc, pending: make(chan []byte, MaxPipelines), done: make(chan struct{})}
	b.open, b.end = context.WithCancelCause(context.Background())
	go func() { // ends with the connection
		if err := b.drain(); err != nil {
			b.end(err)
			_ = shielded{nc}.Close() // wakes the reader
		}
	}()
	return b
}

// isSocket goes by the local address, which TLS and other wrappers pass on.
func isSocket(nc net.Conn) bool {
	defer func() { _ = recover() }() // a user's connection may not implement LocalAddr
	switch nc.LocalAddr().(type) {
	case *net.TCPAddr, *net.UnixAddr:
		return true
	}
	return false
}

// sendBuffer writes in the background. A write that fails there ends the connection, and its error
// is returned by the calls that follow.
type sendBuffer struct {
	net.Conn
	pending chan []byte
	done    chan struct{}   // closed when drain has returned
	open    context.Context // its cause is why the connection has ended
	end     context.CancelCauseFunc
}

// Write blocks only while the buffer is full.
func (b *sendBuffer) Write(p []byte) (int, error) {
	if b.open.Err() == nil {
		select {
		case b.pending <- bytes.Clone(p):
			return len(p), nil
		case <-b.open.Done():
		}
	}
	return 0, context.Cause(b.open)
}

func (b *sendBuffer) Read(p []byte) (int, error) {
	n, err := b.Conn.Read(p)
	if err != nil && b.open.Err() != nil {
		<-b.done // if a write ignores Close, the caller must hang too: such calls are limited
		err = context.Cause(b.open)
	}
	return n, err
}

// Close drops what the server has not taken yet.
func (b *sendBuffer) Close() (err error) {
	defer Recover(&err)
	b.end(net.ErrClosed)
	defer b.Conn.Close()
	_ = b.SetWriteDeadline(time.Now()) // a wrapper's Close may wait for the write
	return nil
}

// drain writes until that fails, or b is closed.
func (b *sendBuffer) drain() (err error) {
	defer close(b.done)
	defer Recover(&err)
	for {
		select {
		case p := <-b.pending:
			n, err := b.Conn.Write(p)
			if err != nil {
				return err
			}
			if n < len(p) {
				return io.ErrShortWrite
			}
		case <-b.open.Done():
			return nil
		}
	}
}
