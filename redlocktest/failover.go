package redlocktest

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
)

// Failover promotes a replica of the node. New connections to the address reach another server,
// with another run id and the data of the snapshot. The snapshot is what the replica had received,
// so later writes are lost. With nil, nothing is lost. The new master has no loaded scripts, and
// the clock of the old one.
//
//	replica, _ := n.Snapshot()     // the replica receives nothing more
//	lock, _ := pool.Lock(ctx, "k") // so it does not know this lock
//	old, _ := n.Failover(replica)  // new connections reach the replica
//	...                            // open ones still reach the old master
//	old.Demote()                   // now it refuses their writes
//
// The old master keeps its connections and accepts their writes until it is demoted or stopped. If
// it was frozen, it stays frozen until [Node.Thaw]. All other methods of Node are about the new
// master. Only faults count for both.
//
// No replica acknowledges the old master's writes. Pools stop counting it within WithFailover if
// [Node.SetReplicas] says that writes need replicas, or has given a pool's only node a replica.
//
// A stopped node has lost its data, so Failover needs a snapshot from before. The next Failover,
// Stop or Restart of the node stops the old master.
func (n *Node) Failover(replica *Snapshot) (*OldMaster, error) {
	n.lifecycle.Lock()
	defer n.lifecycle.Unlock()
	if n.closed {
		return nil, errClosed
	}

	// 1. Start the replica with the data that it has received.
	master := n.engine.Load()
	if replica == nil && master == nil {
		return nil, fmt.Errorf("redlocktest: %s is stopped and has lost its data: take a Snapshot before Stop, and pass it to Failover", n.Addr())
	}
	if replica == nil {
		var err error
		if replica, err = n.Snapshot(); err != nil {
			return nil, err
		}
	}
	promoted := n.group
	promoted.id, promoted.formerID = newID(), n.group.id
	promoted.replicas = max(0, promoted.replicas-1)
	e, err := n.prepareEngine(promoted, replica)
	if err != nil {
		return nil, err
	}

	// 2. Send new connections to it. Open ones stay with the old master.
	n.old.close()
	n.old, n.group = master, promoted
	master.detachClock()
	if master != nil {
		master.stream.deserted.Store(true)
	}
	n.engine.Store(e)
	n.proxy.Thaw() // the old master itself stays frozen
	return &OldMaster{node: n, engine: master}, n.proxy.Refuse(false)
}

// OldMaster is the server that a [Node.Failover] replaced.
type OldMaster struct {
	node   *Node // both are set by Failover, then read-only
	engine *engine
}

// Demote makes the old master a replica of the new one, with the new one's data. Its connections
// stay open: reads work, and writes answer [READONLY]. Sentinel also closes the connections of a
// demoted master. For that, call Stop.
func (o *OldMaster) Demote() error {
	n := o.node
	n.lifecycle.Lock()
	defer n.lifecycle.Unlock()
	if o.engine == nil || n.old != o.engine {
		return errStopped
	}
	s, err := n.Snapshot()
	if err != nil {
		return err
	}
	joined := n.group
	joined.replicas++
	alive := o.engine.withData(func(m miniDB) {
		o.engine.group = replication{id: joined.id, formerID: joined.formerID, needed: joined.needed, master: n.Addr()}
		m.FlushAll()
		err = s.load(m, o.engine.clock.now())
	})
	if !alive {
		return errStopped
	}
	n.group = joined
	n.engine.Load().setGroup(joined)
	return err
}

var errStopped = errors.New("redlocktest: the old master has been stopped")

// LoseReplicas makes the old master notice that its replicas have left. It still takes itself for
// the master. It refuses writes with [NOREPLICAS] if [Node.SetReplicas] says that writes need
// replicas.
func (o *OldMaster) LoseReplicas() {
	o.engine.withData(func(miniDB) { o.engine.group.replicas = 0 })
}

// Stop ends the old master and breaks its connections.
func (o *OldMaster) Stop() { o.engine.close() }

// SetReplicas sets how many replicas the node has, and how many it needs to accept writes
// (min-replicas-to-write; 0, the default, is off). With fewer replicas, it refuses writes with
// [NOREPLICAS]. This only changes what INFO shows. Nothing is replicated.
func (n *Node) SetReplicas(connected, needed int) {
	n.lifecycle.Lock()
	defer n.lifecycle.Unlock()
	n.group.replicas, n.group.needed = max(0, connected), max(0, needed)
	n.engine.Load().setGroup(n.group)
}

// replication is what a server knows about its master and its replicas.
type replication struct {
	id       string // master_replid
	formerID string // master_replid2: of the master that it was promoted from
	replicas int
	needed   int    // min-replicas-to-write; 0: off
	master   string // the address of its master; empty: it is a master itself
}

// stream is a master's replication stream, as far as a pool's probes see it: PUBLISH and HSET add
// to it, and replicas acknowledge at once.
type stream struct {
	offset, acknowledged int         // guarded by the engine's run
	deserted             atomic.Bool // the replicas follow another master
}

func (s *stream) add() {
	if s.offset++; !s.deserted.Load() {
		s.acknowledged = s.offset
	}
}

// upToDate returns how many of the replicas have acknowledged everything.
func (s *stream) upToDate(replicas int) int {
	if s.acknowledged < s.offset {
		return 0
	}
	return replicas
}

// info returns the lines of INFO with the offsets of the master and of its connected replicas.
func (s *stream) info(connected string) string {
	var text strings.Builder
	n, _ := strconv.Atoi(connected)
	for i := range n {
		fmt.Fprintf(&text, "slave%d:ip=127.0.0.1,port=6379,state=online,offset=%d,lag=0\r\n", i, s.acknowledged)
	}
	fmt.Fprintf(&text, "master_repl_offset:%d\r\n", s.offset)
	return text.String()
}

// noID is the master_replid2 before any promotion.
var noID = strings.Repeat("0", 40)

// newID returns a run id or a replication id: 40 hex digits.
func newID() string {
	id := make([]byte, 20)
	_, _ = rand.Read(id) // never fails
	return hex.EncodeToString(id)
}

// refusal returns the error that a write gets, or "" if the server accepts it.
func (r replication) refusal(cmd string) string {
	switch {
	case !writes[cmd]:
		return ""
	case r.master != "":
		return READONLY
	case r.replicas < r.needed:
		return NOREPLICAS
	}
	return ""
}

// info returns the fields of INFO about replication.
func (r replication) info() map[string]string {
	fields := map[string]string{
		"role": "master", "connected_slaves": fmt.Sprint(r.replicas),
		"master_replid": r.id, "master_replid2": r.formerID,
	}
	if r.needed > 0 {
		fields["min_slaves_good_slaves"] = fmt.Sprint(r.replicas)
	}
	if host, port, ok := strings.Cut(r.master, ":"); ok {
		fields["role"], fields["master_link_status"] = "slave", "up"
		fields["master_host"], fields["master_port"] = host, port
	}
	return fields
}

// writes has the commands that a replica refuses.
var writes = func() map[string]bool {
	set := map[string]bool{}
	for _, cmd := range strings.Fields(`
		APPEND BITOP COPY DECR DECRBY DEL DELEX EXPIRE EXPIREAT FLUSHALL FLUSHDB GETDEL GETEX GETSET INCR INCRBY INCRBYFLOAT
		MOVE MSET MSETNX PERSIST PEXPIRE PEXPIREAT PSETEX RENAME RENAMENX RESTORE SET SETBIT SETEX SETNX SETRANGE SWAPDB UNLINK
		HDEL HEXPIRE HINCRBY HINCRBYFLOAT HMSET HPERSIST HSET HSETEX HSETNX
		BLMOVE BLMPOP BLPOP BRPOP BRPOPLPUSH LINSERT LMOVE LMPOP LPOP LPUSH LPUSHX LREM LSET LTRIM RPOP RPOPLPUSH RPUSH RPUSHX
		SADD SDIFFSTORE SINTERSTORE SMOVE SPOP SREM SUNIONSTORE PFADD PFMERGE
		BZMPOP BZPOPMAX BZPOPMIN GEOADD GEORADIUS GEORADIUSBYMEMBER ZADD ZINCRBY ZINTERSTORE ZMPOP ZPOPMAX ZPOPMIN ZREM
		ZREMRANGEBYLEX ZREMRANGEBYRANK ZREMRANGEBYSCORE ZUNIONSTORE
		XACK XADD XAUTOCLAIM XCLAIM XDEL XGROUP XREADGROUP XTRIM`) {
		set[cmd] = true
	}
	return set
}()
