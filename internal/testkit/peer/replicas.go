package peer

import (
	"fmt"
	"strconv"
	"time"
)

// stream is a master's replication stream. Only PUBLISH and HSET add to it, outside of scripts. The
// master has as many replicas as Info["connected_slaves"] says. They acknowledge at every full
// second, and at once after WAIT.
type stream struct {
	offset, acknowledged int64
	written              time.Time // when offset last rose
	fullSyncs, denied    int       // sync_full and sync_partial_err
}

// Resync lets n replicas ask to continue another master's stream. They are denied, and copy all of
// this one's data. If they had deserted it, they follow it again.
func (s *Server) Resync(n int) {
	s.Do(func() {
		s.stream.fullSyncs += n
		s.stream.denied += n
		s.Deserted = false
	})
}

// CopyData serves a full copy to somebody who asks for nothing else: redis-cli --rdb, or a replica
// that starts without a snapshot.
func (s *Server) CopyData() { s.Do(func() { s.stream.fullSyncs++ }) }

// ResetStats does CONFIG RESETSTAT.
func (s *Server) ResetStats() { s.Do(func() { s.stream.fullSyncs, s.stream.denied = 0, 0 }) }

// replicate adds a write to the stream.
func (s *Server) replicate() {
	s.acknowledge(false)
	s.stream.offset++
	s.stream.written = time.Now()
}

// acknowledge reads what the replicas have sent since the last write.
func (s *Server) acknowledge(asked bool) {
	if !s.Deserted && (asked || time.Now().Unix() > s.stream.written.Unix()) {
		s.stream.acknowledged = s.stream.offset
	}
}

// wait answers WAIT, without blocking.
func (s *Server) wait() int {
	if s.acknowledge(true); s.stream.acknowledged < s.stream.offset {
		return 0
	}
	return s.connectedReplicas()
}

func (s *Server) connectedReplicas() int { return atoi(s.Info["connected_slaves"]) }

// describeReplicas adds the offsets to the fields of INFO.
func (s *Server) describeReplicas(fields map[string]string) {
	s.acknowledge(false)
	fields["master_repl_offset"] = strconv.FormatInt(s.stream.offset, 10)
	fields["sync_full"] = strconv.Itoa(s.stream.fullSyncs)
	fields["sync_partial_err"] = strconv.Itoa(s.stream.denied)
	for i := range s.connectedReplicas() {
		fields["slave"+strconv.Itoa(i)] = fmt.Sprintf("ip=10.0.2.%d,port=6379,state=online,offset=%d,lag=0", i+1, s.stream.acknowledged)
	}
}
