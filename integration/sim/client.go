package sim

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

// client is a process with a pool and some goroutines that use it.
type client struct {
	config
	w        *world
	index    int
	name     string
	machine  *machine
	links    []*link
	spelling spelling
	via      func(*link) *redis.Client // how its next pool finds a node
	rotates  bool                      // its next pool gets a new go-redis client per connection
	pool     atomic.Pointer[pool]
	calls    atomic.Int64  // acquiring calls under way
	dead     atomic.Bool   // killed: cut off for good
	trouble  time.Duration // until when a fault is felt; guarded by the checker's mutex
}

// config is what all clients of a keyspace must agree on.
type config struct {
	nodes, need     int // its list has the first nodes of the world
	guard, failover time.Duration
}

func (c config) majority() int { return c.nodes/2 + 1 }

func newClient(w *world, i int, cfg config) *client { return newClientWho(w, i, cfg, spelling{}) }

// newClientWho is newClient for one who writes the list in a way of its own.
func newClientWho(w *world, i int, cfg config, s spelling) *client {
	c := &client{config: cfg, spelling: s, w: w, index: i, name: fmt.Sprintf("c%d", i), machine: newMachine(w, w.plan.tickOf(i)), via: (*link).redis}
	for _, h := range w.hosts {
		c.links = append(c.links, newLink(c, h))
	}
	c.begin()
	return c
}

// guest starts one more process. The nemesis leaves it alone.
func (w *world) guest() *client { return w.guestWho(spelling{}) }

// guestWho is guest for one who writes the list in a way of its own.
func (w *world) guestWho(s spelling) *client {
	return newClientWho(w, len(w.clients)+int(w.guests.Add(1)), w.plan.config(), s)
}

// job makes one call, and ends the process.
func (c *client) job(k call) error {
	defer c.pool.Load().end(0)
	return c.with(c.w.ctx, k, func(*hold) {})
}

// isStranger returns whether the client disagrees with those who use the keyspace.
func (c *client) isStranger() bool { return c.config != c.w.plan.config() }

func (c *client) gone() bool { return c.dead.Load() }

// asking returns how many hosts owe this client an answer.
func (c *client) asking() (nodes int) {
	for _, l := range c.links {
		if l.asked.Load() > 0 {
			nodes++
		}
	}
	return nodes
}

// kill ends the process: nothing that it sends reaches a node any more.
func (c *client) kill() {
	c.dead.Store(true)
	c.w.check.buried(c)
	for _, l := range c.links {
		l.there.shut(c.w.plan.Time * 1000)
		l.back.shut(c.w.plan.Time * 1000)
	}
}

// bury opens the gates at which packets of a dead process still wait.
func (c *client) bury() {
	for _, l := range c.links {
		l.there.open()
		l.back.open()
	}
}
