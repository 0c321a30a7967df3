package sentinel

import (
	"context"
	"net"
	"sync"

	"github.com/redis/go-redis/v9"
)

// Connections are those to the master that the Sentinels named last. They end with its term, for a
// client that cannot reach the successor would otherwise keep using them.
type Connections struct {
	mu     sync.Mutex // guards the fields below
	master string
	term   context.Context // nil before the first poll
	end    context.CancelFunc
}

type connectionsKey struct{}

// Adopt returns a copy of o. If o is from Options, the copy's dialer adds its connections to cs. So
// the poll of a client also ends the connections of the clients that it has replaced.
func (cs *Connections) Adopt(o *redis.Options) *redis.Options {
	adopted := *o
	adopted.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		return o.Dialer(context.WithValue(ctx, connectionsKey{}, cs), network, addr)
	}
	return &adopted
}

// keepOnly closes the connections unless they lead to this master, which may be "". track adds a
// new connection to it.
func (cs *Connections) keepOnly(master string) (track func(net.Conn) net.Conn) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if cs.term != nil && cs.master != master {
		cs.end()
	}
	if cs.term == nil || cs.term.Err() != nil {
		cs.master = master
		cs.term, cs.end = context.WithCancel(context.Background())
	}
	term := cs.term
	return func(nc net.Conn) net.Conn {
		if nc == nil { // from a faulty dialer; the node reports it
			return nil
		}
		return &tracked{nc, context.AfterFunc(term, func() { hangUp(nc) })}
	}
}

// hasPolled returns whether any Sentinel has ever named a master.
func (cs *Connections) hasPolled() bool {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	return cs.term != nil
}

// hangUp closes a user's connection in a goroutine of which nobody would recover a panic.
func hangUp(nc net.Conn) {
	defer func() { _ = recover() }()
	_ = nc.Close()
}

type tracked struct {
	net.Conn
	untrack func() bool
}

func (c *tracked) Close() error {
	c.untrack()
	return c.Conn.Close()
}
