package node

import (
	"sync/atomic"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/node/dial"
	"github.com/redlock/redlock/internal/node/wire"
)

// maxSilence is how long a connection may be silent and still be used. Nodes are asked at least once a second. So if a connection was
// silent for longer, this process or its machine stood still, and a firewall or a server may have dropped the connection.
const maxSilence = 5 * time.Second

// link is a node's connection for requests. Any goroutine may call abort and isSilent. Times of use are a clock.Instant's Boot, which
// counts suspension.
type link struct {
	timeout time.Duration // the node timeout; read-only

	conn      *dial.Conn    // nil while there is none
	window    *wire.Window  // of conn
	dialing   *dial.Attempt // nil while no connection is being made
	reconnect bool          // make the next one before a caller needs it

	shared  atomic.Pointer[dial.Conn] // conn, for other goroutines
	lastUse atomic.Int64
}

// open takes over a new connection. wake is signalled when a batch is answered, and at a fault.
func (l *link) open(c *dial.Conn, wake wakeup) {
	l.conn, l.window = c, wire.OpenWindow(c.Wire, wake.signal)
	l.shared.Store(c)
}

func (l *link) isOpen() bool { return l.conn != nil }

// close ends the connection, if there is one, and waits for its reader.
func (l *link) close() {
	if l.isOpen() {
		l.shared.Store(nil)
		l.window.Close()
		l.conn.Close()
		l.conn, l.window = nil, nil
	}
}

// abort closes the socket, so that the window fails.
func (l *link) abort() {
	if c := l.shared.Load(); c != nil {
		_ = c.Wire.Close()
	}
}

// isConnecting returns whether a connection may still come in time.
func (l *link) isConnecting(now clock.Mono) bool {
	return l.dialing != nil && now < l.dialing.Deadline()
}

func (l *link) stopDialing() {
	if l.dialing != nil {
		l.dialing.Cancel()
		l.dialing = nil
	}
}

func (l *link) used(now time.Duration) { l.lastUse.Store(int64(now)) }

// stillInUse keeps several slow exchanges in a row from looking like silence. Unlike used, it does not hide a pause of this process.
func (l *link) stillInUse(now time.Duration) {
	if !l.isSilent(now) {
		l.used(now)
	}
}

// isSilent returns whether the connection was silent for too long. The time in which the server may just be answering does not count.
func (l *link) isSilent(now time.Duration) bool {
	return now-time.Duration(l.lastUse.Load()) >= max(maxSilence, 2*l.timeout)
}
