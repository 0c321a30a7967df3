package protocol

import (
	"context"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"
)

// The fields of a node's state hash that hold its Resyncs. Each is "<count> run=<process>". It names the process alone: the count is the
// process's, and a master that its replicas have left forgets its promotion.
//
// Earlier releases know only the first field, and take a master's vote if it lags behind sync_full. So we keep it current, and its text as it is.
const (
	fullResyncsField   = "resyncs"
	deniedResyncsField = "denied"
)

// Resyncs counts how often a master's process has sent all its data. The state hash stores the counts that are accounted for: the master
// was not replaced during those resynchronisations, or has begun a wait since.
type Resyncs struct {
	Process string
	Full    int64 // sync_full of INFO: every copy, including backups and replicas that start empty
	Denied  int64 // sync_partial_err: the copies for replicas that had asked to continue a stream, and could not
}

// StoredResyncs is the text of a state hash's Resyncs, by field. A field may be missing or damaged.
type StoredResyncs map[string]string

// ReadResyncs returns the command that reads the counts in the hash with this key.
func ReadResyncs(key string) *redis.SliceCmd {
	return redis.NewSliceCmd(context.Background(), "hmget", key, fullResyncsField, deniedResyncsField)
}

// ParseResyncs reads the reply to ReadResyncs. After an error both fields are empty.
func ParseResyncs(reply *redis.SliceCmd) StoredResyncs {
	var values [2]any
	copy(values[:], reply.Val())
	full, _ := values[0].(string)
	denied, _ := values[1].(string)
	return StoredResyncs{fullResyncsField: full, deniedResyncsField: denied}
}

// Write returns the command that stores the counts in the hash with this key.
func (s StoredResyncs) Write(key string) redis.Cmder {
	return redis.NewCmd(context.Background(), "hset", key, fullResyncsField, s[fullResyncsField], deniedResyncsField, s[deniedResyncsField])
}

// Stored returns the text that records r.
func (r Resyncs) Stored() StoredResyncs {
	text := func(count int64) string { return strconv.FormatInt(count, 10) + runInfix + r.Process }
	return StoredResyncs{fullResyncsField: text(r.Full), deniedResyncsField: text(r.Denied)}
}

// DeniedSince returns how many denials are not accounted for; 0 if nothing is stored about this process.
//
// An earlier release accounts for a denial by the count of full copies alone. Each denial leads to such a copy, so no more denials are new
// than copies are.
func (r Resyncs) DeniedSince(s StoredResyncs) int64 {
	full, ok := r.parseCount(s[fullResyncsField])
	if !ok {
		return 0
	}
	denied, _ := r.parseCount(s[deniedResyncsField]) // 0 if only earlier releases have used the master

	// A count that has fallen shows a CONFIG RESETSTAT, after which all denials are new.
	if r.Full < full {
		full, denied = 0, 0
	}
	if r.Denied < denied {
		denied = 0
	}
	return min(r.Full-full, r.Denied-denied)
}

// parseCount reads a field. It returns 0 and false if that is missing, damaged or about another process.
func (r Resyncs) parseCount(field string) (count int64, ok bool) {
	text, ok := strings.CutSuffix(field, runInfix+r.Process)
	count, err := strconv.ParseInt(text, 10, 64)
	if !ok || err != nil || count < 0 {
		return 0, false
	}
	return count, true
}
