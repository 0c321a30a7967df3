package redlocktest

import (
	"errors"
	"fmt"
	"time"

	"github.com/alicebob/miniredis/v2"
)

// Snapshot is a copy of a node's data, like an RDB file. It has the keys and the times at which
// they expire, but no scripts.
type Snapshot struct {
	databases map[int][]savedKey
}

type savedKey struct {
	name    string
	expires time.Time // zero: never
	restore func(*miniredis.RedisDB) error
}

const databases = 16 // Redis has 16 by default

// Snapshot copies the node's data: strings, hashes, lists, sets and sorted sets. It returns an
// error if there is a stream. The snapshot of a stopped node is empty.
func (n *Node) Snapshot() (*Snapshot, error) {
	s := &Snapshot{databases: map[int][]savedKey{}}
	var err error
	n.engine.Load().withData(func(m miniDB) {
		now := n.clock.now()
		for i := range databases {
			db := m.DB(i)
			for _, name := range db.Keys() {
				key, e := save(db, name, now)
				if e != nil {
					err = errors.Join(err, e)
					continue
				}
				s.databases[i] = append(s.databases[i], key)
			}
		}
	})
	return s, err
}

func save(db *miniredis.RedisDB, name string, now time.Time) (savedKey, error) {
	key := savedKey{name: name}
	if ttl := db.TTL(name); ttl > 0 {
		key.expires = now.Add(ttl)
	}
	switch kind := db.Type(name); kind {
	case "string":
		value, err := db.Get(name)
		key.restore = func(db *miniredis.RedisDB) error { return db.Set(name, value) }
		return key, err
	case "hash":
		fields, err := db.HKeys(name)
		var all []string
		for _, f := range fields {
			all = append(all, f, db.HGet(name, f))
		}
		key.restore = func(db *miniredis.RedisDB) error { db.HSet(name, all...); return nil }
		return key, err
	case "list":
		all, err := db.List(name)
		key.restore = func(db *miniredis.RedisDB) error { _, err := db.Push(name, all...); return err }
		return key, err
	case "set":
		all, err := db.Members(name)
		key.restore = func(db *miniredis.RedisDB) error { _, err := db.SetAdd(name, all...); return err }
		return key, err
	case "zset":
		all, err := db.SortedSet(name)
		key.restore = func(db *miniredis.RedisDB) error {
			for member, score := range all {
				if _, err := db.ZAdd(name, score, member); err != nil {
					return err
				}
			}
			return nil
		}
		return key, err
	default:
		return key, fmt.Errorf("redlocktest: a snapshot cannot copy %q, a %s: delete it first", name, kind)
	}
}

// load puts the keys that have not expired into an empty server.
func (s *Snapshot) load(m miniDB, now time.Time) error {
	for i, keys := range s.databases {
		db := m.DB(i)
		for _, key := range keys {
			ttl := key.expires.Sub(now)
			if !key.expires.IsZero() && ttl <= 0 {
				continue
			}
			if err := key.restore(db); err != nil {
				return fmt.Errorf("redlocktest: restoring %q: %w", key.name, err)
			}
			if !key.expires.IsZero() {
				db.SetTTL(key.name, ttl)
			}
		}
	}
	return nil
}

// RestartWithData is [Node.Restart] with all data, like a server with an append-only file that is
// written at each command. Keys that have expired meanwhile are missing. It fails for a stopped
// node, because that has lost its data: take a [Node.Snapshot] before Stop, and use
// [Node.RestartFrom].
func (n *Node) RestartWithData() error {
	n.lifecycle.Lock()
	defer n.lifecycle.Unlock()
	e := n.engine.Load()
	if e == nil {
		return fmt.Errorf("redlocktest: %s is stopped and has lost its data: take a Snapshot before Stop, and pass it to RestartFrom", n.Addr())
	}
	e.pause(true) // a write after the copy would be lost
	defer e.pause(n.proxy.currentSettings().frozen)
	s, err := n.Snapshot()
	if err != nil {
		return err
	}
	return n.startLocked(s)
}

// RestartFrom is [Node.Restart] with the data of a snapshot, like a server that saved an RDB file
// some time before its crash. The snapshot may be of another node.
func (n *Node) RestartFrom(s *Snapshot) error {
	n.lifecycle.Lock()
	defer n.lifecycle.Unlock()
	return n.startLocked(s)
}
