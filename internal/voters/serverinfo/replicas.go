package serverinfo

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// Replicas is what a master's INFO says about its replicas.
type Replicas struct {
	Required  bool      // min-replicas-to-write is set
	Connected int64     // or Unreadable, like the next two
	Good      int64     // those that count for min-replicas-to-write
	Offset    int64     // the end of the master's replication stream
	Online    []Replica // those that have the data, and follow the stream
	// Promotable says that one of Online is a server. A backup by redis-cli is listed, too, with port 0.
	Promotable bool
	copying    int64 // those that are getting the data
	Garbled    bool  // a field that we need is missing or unreadable
}

// Replica is a row such as "ip=10.0.0.2,port=6379,state=online,offset=4711,lag=0". Valkey adds
// fields.
type Replica struct {
	Offset int64         // how much of the stream it has acknowledged
	lag    time.Duration // since the master read that acknowledgement, which may be much older
}

// ReplicaProbe is a write to a master. A replica that acknowledges more than Offset still followed
// that master after Began.
type ReplicaProbe struct {
	Began  clock.Instant
	Offset int64 // the end of the replication stream, read after Began and before the write
}

const (
	Unreadable  = -1 // a count or an offset that INFO does not show
	maxReplicas = 64 // how many we look at
)

func parseReplicas(f *fields) Replicas {
	r := Replicas{Connected: parseCount(f.replicas), Good: Unreadable, Offset: parseCount(f.offset)}
	if f.hasGoodReplicas {
		r.Required, r.Good = true, parseCount(f.goodReplicas)
	}
	r.Garbled = r.Connected == Unreadable || r.Offset == Unreadable
	for i := range min(r.Connected, maxReplicas) {
		row := f.replicaRows["slave"+strconv.FormatInt(i, 10)]
		state, offset := rowField(row, "state"), parseCount(rowField(row, "offset"))
		// The lag is negative after the clock was set back.
		lag, err := strconv.ParseInt(rowField(row, "lag"), 10, 32)
		switch {
		case rowField(row, "type") == "rdb-channel":
			// This is Valkey's second connection to a replica that is copying.
		case state != "" && state != "online":
			r.copying++
		case state == "" || offset == Unreadable || offset > r.Offset || err != nil:
			r.Garbled = true
		default:
			r.Online = append(r.Online, Replica{offset, time.Duration(lag) * time.Second})
			r.Promotable = r.Promotable || rowField(row, "port") != "0"
		}
	}
	return r
}

// parseResyncs takes a count that INFO does not show for 0. But if it shows only the copies, each
// of them may follow a denial.
func parseResyncs(f *fields, process string) protocol.Resyncs {
	return protocol.Resyncs{Process: process, Full: max(0, parseCount(f.fullSyncs)), Denied: max(0, parseCount(cmp.Or(f.deniedSyncs, f.fullSyncs)))}
}

// advised returns the right min-replicas-to-write: all replicas but one, so that a promoted one can
// reach it, too.
func (r Replicas) advised() int64 { return max(1, int64(len(r.Online))-1) }

// Needed returns how many replicas must acknowledge a probe. INFO does not show
// min-replicas-to-write, so we assume the advised value. But a master that accepts writes has none
// above its number of good replicas. Without the setting, any replica will do: nobody has agreed to
// stop the master for the death of some.
func (r Replicas) Needed() int {
	switch {
	case !r.Required:
		return 1
	case r.Good == Unreadable:
		return int(r.advised())
	}
	return int(max(1, min(r.Good, r.advised())))
}

// Witnesses returns, for each replica that has acknowledged one of the probes, when the last such
// probe began.
func (r Replicas) Witnesses(probes []ReplicaProbe) (asked []clock.Instant) {
	for _, each := range r.Online {
		for _, probe := range slices.Backward(probes) {
			if each.Offset > probe.Offset {
				asked = append(asked, probe.Began)
				break
			}
		}
	}
	return asked
}

// Present returns how many replicas copy the data, or were heard within limit. A master lists one
// that is cut off until repl-timeout.
func (r Replicas) Present(limit time.Duration) int64 {
	n := r.copying
	for _, each := range r.Online {
		if each.lag <= limit {
			n++
		}
	}
	return n
}

// silence returns the least lag of a replica. ok is false if INFO shows none.
func (r Replicas) silence() (least time.Duration, ok bool) {
	for _, each := range r.Online {
		if !ok || each.lag < least {
			least, ok = each.lag, true
		}
	}
	return least, ok
}
