package sentinel

import (
	"context"
	"net"
	"sync"
)

// connections are those to the master that the Sentinels named last. They end with its term, for a client that cannot reach the
// successor would otherwise keep using them.
type connections struct {
	mu     sync.Mutex // guards the fields below
	master string
	term   context.Context // nil before the first poll
	end    context.CancelFunc
}

// keepOnly closes the connections unless they lead to this master, which may be "". track adds a new connection to it.
func (cs *connections) keepOnly(master string) (track func(net.Conn) net.Conn) {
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
