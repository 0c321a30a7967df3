package redlocktest

import (
	"time"

	"github.com/alicebob/miniredis/v2"
)

type miniDB = *miniredis.Miniredis

// Special results of [Node.TTL], as PTTL has them.
const (
	noExpiry time.Duration = -1
	noKey    time.Duration = -2
)

// Get returns the string at key, and whether there is one. All methods that read or write data
// reach the node past its faults. A stopped node has no data.
func (n *Node) Get(key string) (value string, ok bool) {
	n.engine.Load().withData(func(m miniDB) {
		v, err := m.Get(key)
		value, ok = v, err == nil
	})
	return value, ok
}

// HGet returns a field of the hash at key, and whether there is one.
func (n *Node) HGet(key, field string) (value string, ok bool) {
	n.engine.Load().withData(func(m miniDB) {
		if fields, err := m.HKeys(key); err == nil {
			for _, f := range fields {
				ok = ok || f == field
			}
			if ok {
				value = m.HGet(key, field)
			}
		}
	})
	return value, ok
}

// Keys returns the names of all keys, sorted.
func (n *Node) Keys() []string {
	var keys []string
	n.engine.Load().withData(func(m miniDB) { keys = m.Keys() })
	return keys
}

// TTL returns the remaining time of a key: -1 if it never expires, and -2 if it does not exist.
func (n *Node) TTL(key string) time.Duration {
	ttl := noKey
	n.engine.Load().withData(func(m miniDB) {
		if !m.Exists(key) {
			return
		}
		if ttl = m.TTL(key); ttl == 0 {
			ttl = noExpiry
		}
	})
	return ttl
}

// Set replaces whatever is at key with a string. It expires after ttl, or never if ttl is 0. On a
// stopped node, Set does nothing.
func (n *Node) Set(key, value string, ttl time.Duration) {
	n.engine.Load().withData(func(m miniDB) {
		m.Del(key)
		if err := m.Set(key, value); err == nil && ttl > 0 {
			m.SetTTL(key, ttl)
		}
	})
}

// FlushAll deletes all keys. Loaded scripts stay, as on a real server.
func (n *Node) FlushAll() {
	e := n.engine.Load()
	e.withData(func(m miniDB) {
		m.FlushAll()
		e.markedKeyspaces = nil
	})
}

// StepClock moves the node's clock by d. A step forward makes keys expire earlier, a step back
// later, as on a real server. TIME and the uptime follow.
func (n *Node) StepClock(d time.Duration) {
	stepped := n.engine.Load().withData(func(m miniDB) {
		m.DB(0) // expire keys up to the old time
		n.clock.step(d)
		m.SetTime(n.clock.now())
		if d < 0 {
			m.FastForward(d) // SetTime changes the remaining time of keys only for steps forward
		}
	})
	if !stepped {
		n.clock.step(d)
	}
}

// ClockRate makes the node's clock faster by a share: 0.08 is 8 % faster than real time, -0.5 is
// half as fast, 0 is right. The clock keeps what it has gained or lost. Keys, TIME and the uptime
// follow it. It never runs backwards: a share below -0.999 means -0.999.
func (n *Node) ClockRate(share float64) { n.clock.run(max(share, -0.999)) }
