package dial

import (
	"maps"
	"sync"

	"github.com/redlock/redlock/internal/clock"
)

// censusFailures remembers the servers whose last dial has failed. It is safe for concurrent use.
type censusFailures struct {
	hurry *Hurry // read-only

	mu     sync.Mutex // guards byAddr
	byAddr map[string]censusFailure
}

// censusFailure is a server's last error, and when it may be dialled again.
type censusFailure struct {
	Backoff
	err error
}

// of returns the entry of an address, or a new one. It drops old entries, as servers come and go.
func (c *censusFailures) of(addr string, now clock.Mono) censusFailure {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.byAddr, func(_ string, f censusFailure) bool { return now.Sub(f.began) > keepUnused })
	f := c.byAddr[addr]
	f.Hurry = c.hurry
	return f
}

func (c *censusFailures) put(addr string, f censusFailure) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byAddr == nil {
		c.byAddr = map[string]censusFailure{}
	}
	c.byAddr[addr] = f
}

func (c *censusFailures) forget(addr string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.byAddr, addr)
}
