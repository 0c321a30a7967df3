// Package cluster finds the master of a hash slot in a Redis Cluster.
//
// No single server can be believed: a master that was replaced while it was frozen or cut off still claims its slots, and a replica
// that is cut off claims them after a TAKEOVER. So a Locator takes a census of all masters, and says how many of them agree. Whether
// those are enough is for package voters to decide.
//
// Requests are never redirected. On the target of a migration, a key that has not arrived yet looks absent.
package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
)

// Description is what the user says about a cluster.
type Description struct {
	Seeds   []string
	Options func(addr string) *redis.Options // how to connect to one of its servers; the result is read-only
}

// Send sends commands on a connection of their own. It should return when ctx ends. A server's error stays with its command.
type Send func(ctx context.Context, addr string, cmds ...redis.Cmder) error

// Location is who owns a slot, by a census.
type Location struct {
	Addr, ID  string
	Witnesses []string      // the IDs of the other masters that say so
	Asked     clock.Instant // read before any of them was asked
}

// Locator finds masters in one cluster. Its methods are safe for concurrent use.
type Locator struct {
	seeds    []string // set by NewLocator, then read-only, like the next three
	send     Send
	clock    clock.Clock
	patience time.Duration // for one answer, before another server is asked

	turn  chan struct{} // holds one while a census is read or taken, and guards the fields below
	last  census
	ended time.Duration     // when it ended, on the clock that counts suspension
	known map[string]string // the servers of the last one that had an answer: addresses by ID
	first int               // the seed to begin with

	asking sync.Map // addresses whose answer is outstanding. A dialer may ignore its ctx; then the next one must not pile up
}

// censusLasts is how long a census is used at least. It bounds the connections that a pool makes while a master is down.
const censusLasts = 500 * time.Millisecond

// NewLocator makes a locator. It sends nothing yet.
func NewLocator(seeds []string, send Send, c clock.Clock, patience time.Duration) *Locator {
	return &Locator{seeds: seeds, send: send, clock: c, patience: patience, turn: make(chan struct{}, 1), ended: -censusLasts}
}

// Locate returns the master of a slot. Unless the last census is younger than maxAge, it blocks until the masters have answered, or ctx
// ends.
func (l *Locator) Locate(ctx context.Context, slot int, maxAge time.Duration) (Location, error) {
	select {
	case l.turn <- struct{}{}:
		defer func() { <-l.turn }()
	case <-ctx.Done():
		return Location{}, ctx.Err()
	}
	if now := l.clock.Now(); now.Boot-l.ended >= censusLasts && (l.known == nil || clock.Elapsed(l.last.asked, now) >= maxAge) {
		c := l.take(ctx)
		if ctx.Err() != nil {
			return Location{}, ctx.Err()
		}
		if l.last, l.ended = c, l.clock.Now().Boot; len(c.reports) > 0 {
			l.known = c.addrs()
		}
	}
	return l.last.locate(slot)
}
