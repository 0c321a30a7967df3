package wire

import (
	"context"
	"io"
	"net"

	"github.com/redlock/redlock/internal/reason"
)

// ShieldDialer turns the faults of a user's dialer into errors: a panic, also of the error that it
// returns or when its connection is closed, and a connection that is nil.
func ShieldDialer(dial func(ctx context.Context, network, addr string) (net.Conn, error)) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, network, addr string) (_ net.Conn, err error) {
		defer Recover(&err)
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
	defer Recover(&err)
	return s.Conn.Close()
}

// WithDeadlines puts a pipe, which has deadlines, before a connection that has none, as those
// through an SSH tunnel. What hangs then are the two goroutines between them; they end with the
// connection.
func WithDeadlines(nc net.Conn) net.Conn {
	near, far := net.Pipe()
	carry := func(to, from net.Conn) {
		var err error
		defer Recover(&err)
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
