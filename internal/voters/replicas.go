package voters

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/clock"
)

// replicas is what a master's INFO says about its replicas.
type replicas struct {
	required  bool      // min-replicas-to-write is set
	connected int64     // or unreadable, like the next two
	good      int64     // those that count for min-replicas-to-write
	offset    int64     // the end of the master's replication stream
	online    []replica // those that have the data, and follow the stream
	copying   int64     // those that are getting the data
	fullSyncs int64     // how often one has begun to; 0 if INFO does not say
	garbled   bool      // a field that we need is missing or unreadable
}

// replica is a row such as "ip=10.0.0.2,port=6379,state=online,offset=4711,lag=0". Valkey adds fields.
type replica struct {
	offset int64         // how much of the stream it has acknowledged
	lag    time.Duration // since the master read that acknowledgement, which may be much older
}

const (
	unreadable  = -1 // a count or an offset that INFO does not show
	maxReplicas = 64 // how many we look at
)

func parseReplicas(f map[string]string) replicas {
	r := replicas{connected: parseCount(f["connected_slaves"]), good: unreadable, offset: parseCount(f["master_repl_offset"])}
	if good, ok := f["min_slaves_good_slaves"]; ok {
		r.required, r.good = true, parseCount(good)
	}
	r.fullSyncs = max(0, parseCount(f["sync_full"]))
	r.garbled = r.connected == unreadable || r.offset == unreadable
	for i := range min(r.connected, maxReplicas) {
		row := f["slave"+strconv.FormatInt(i, 10)]
		state, offset := rowField(row, "state"), parseCount(rowField(row, "offset"))
		lag, err := strconv.ParseInt(rowField(row, "lag"), 10, 32) // negative after the clock was set back
		switch {
		case rowField(row, "type") == "rdb-channel": // Valkey's second connection to a replica that is copying
		case state != "" && state != "online":
			r.copying++
		case state == "" || offset == unreadable || offset > r.offset || err != nil:
			r.garbled = true
		default:
			r.online = append(r.online, replica{offset, time.Duration(lag) * time.Second})
		}
	}
	return r
}

// rowField returns the value of a field in a row of name=value pairs; "" if it has none.
func rowField(row, name string) string {
	for field := range strings.SplitSeq(row, ",") {
		if key, value, _ := strings.Cut(field, "="); key == name {
			return value
		}
	}
	return ""
}

func parseCount(text string) int64 {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < 0 {
		return unreadable
	}
	return n
}

// advised returns the right min-replicas-to-write: all replicas but one, so that a promoted one can reach it, too.
func (r replicas) advised() int64 { return max(1, int64(len(r.online))-1) }

// needed returns how many replicas must acknowledge a probe. INFO does not show min-replicas-to-write, so we assume the advised value. But
// a master that accepts writes has none above its number of good replicas.
func (r replicas) needed() int {
	if r.good == unreadable {
		return int(r.advised())
	}
	return int(max(1, min(r.good, r.advised())))
}

// witnesses returns, for each replica that has acknowledged one of the probes, when the last such probe began.
func (r replicas) witnesses(probes []probe) (asked []clock.Instant) {
	for _, each := range r.online {
		for _, p := range slices.Backward(probes) {
			if each.offset > p.offset {
				asked = append(asked, p.began)
				break
			}
		}
	}
	return asked
}

// present returns how many replicas copy the data, or were heard within limit. A master lists one that is cut off until repl-timeout.
func (r replicas) present(limit time.Duration) int64 {
	n := r.copying
	for _, each := range r.online {
		if each.lag <= limit {
			n++
		}
	}
	return n
}

// silence returns the least lag of a replica. ok is false if INFO shows none.
func (r replicas) silence() (least time.Duration, ok bool) {
	for _, each := range r.online {
		if !ok || each.lag < least {
			least, ok = each.lag, true
		}
	}
	return least, ok
}
