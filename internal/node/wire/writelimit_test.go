package wire

import (
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// Nobody reads the far end of the pipe, as when a frozen server's socket buffers are full.
func TestAWriteThatHangsEndsAsATimeoutAndClosesTheConnection(t *testing.T) {
	for name, wrap := range map[string]func(net.Conn) net.Conn{
		"a plain connection":         func(nc net.Conn) net.Conn { return nc },
		"no write deadlines":         func(nc net.Conn) net.Conn { return noWriteDeadline{nc} },
		"SetWriteDeadline panics":    func(nc net.Conn) net.Conn { return panickyDeadline{nc} },
		"Close waits for the writer": func(nc net.Conn) net.Conn { return patientClose{nc, make(chan struct{}, 1)} },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const timeout = time.Second
				near, far := net.Pipe()
				// The timer keeps a failure from being a deadlock.
				defer time.AfterFunc(time.Minute, func() { _ = far.Close() }).Stop()
				conn := NewConn(wrap(near))
				conn.Established()
				began := time.Now()
				require.NoError(t, conn.SetWriteDeadline(began.Add(timeout)))
				_, err := conn.Write(AppendCommand(nil, []any{"time"}))

				require.ErrorIs(t, err, os.ErrDeadlineExceeded)
				require.Equal(t, timeout, time.Since(began))
				_, err = far.Read(make([]byte, 1))
				require.ErrorIs(t, err, io.EOF, "the connection stays open")
			})
		})
	}
}

type noWriteDeadline struct{ net.Conn }

func (noWriteDeadline) SetWriteDeadline(time.Time) error { return nil }

type panickyDeadline struct{ net.Conn }

func (panickyDeadline) SetWriteDeadline(time.Time) error { panic("a bug") }

// patientClose is a connection whose Close waits for the write that is under way.
type patientClose struct {
	net.Conn
	busy chan struct{} // a mutex for which a goroutine can wait in virtual time
}

func (c patientClose) Write(p []byte) (int, error) {
	c.busy <- struct{}{}
	defer func() { <-c.busy }()
	return c.Conn.Write(p)
}

func (c patientClose) Close() error {
	c.busy <- struct{}{}
	defer func() { <-c.busy }()
	return c.Conn.Close()
}
