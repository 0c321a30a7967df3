package dial

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// keepUnused is how long a census connection stays open without a question. An active pool asks
// each master at least every 30 s.
const keepUnused = 40 * time.Second

// idleConns holds connections between two censuses, one for each address. The zero value closes
// what it is given.
type idleConns struct {
	mu     sync.Mutex // guards the fields below
	users  int        // nodes that run: the last one closes all connections
	byAddr map[string]idleConn
}

type idleConn struct {
	*censusConn
	expiry *time.Timer
}

// join adds a user.
func (k *idleConns) join() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.users++; k.byAddr == nil {
		k.byAddr = map[string]idleConn{}
	}
}

// leave removes a user, and returns whether it was the last.
func (k *idleConns) leave() (last bool) {
	k.mu.Lock()
	k.users--
	last = k.users == 0
	k.mu.Unlock()
	if last {
		k.closeAll()
	}
	return last
}

// put keeps a connection, or closes it. The caller has taken the previous one.
func (k *idleConns) put(addr string, c *censusConn) {
	k.mu.Lock()
	wanted := k.users > 0
	if wanted {
		k.byAddr[addr] = idleConn{c, time.AfterFunc(keepUnused, func() { k.take(addr).close() })}
	}
	k.mu.Unlock()
	if !wanted {
		c.close()
	}
}

// take hands over the connection to an address; nil if there is none.
func (k *idleConns) take(addr string) *censusConn {
	k.mu.Lock()
	defer k.mu.Unlock()
	c, ok := k.byAddr[addr]
	if ok {
		c.expiry.Stop()
		delete(k.byAddr, addr)
	}
	return c.censusConn
}

func (k *idleConns) closeAll() {
	k.mu.Lock()
	addrs := slices.Sorted(maps.Keys(k.byAddr))
	k.mu.Unlock()
	for _, addr := range addrs {
		k.take(addr).close()
	}
}
