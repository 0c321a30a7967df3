package protocol

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

// The fields of a node's state hash that hold its Resyncs. Each is "<number> run=<process>". It
// names the process alone: the count is the process's, and a master that its replicas have left
// forgets its promotion.
//
// The first field shows that the others are about this process, and that its statistics have not
// been reset. Clients of the last release notice no fail-back without it.
const (
	fullResyncsField   = "resyncs"
	deniedResyncsField = "denied"
	// followedField holds when the replicas last acknowledged a probe, at the earliest: in Unix
	// milliseconds by the master's clock.
	followedField = "followed"
)

// Resyncs counts how often a master's process has sent all its data. The state hash stores the
// counts that are accounted for: the master was not replaced during those resynchronisations, or
// has begun a wait since.
type Resyncs struct {
	Process string
	Full    int64 // sync_full of INFO: every copy, including backups and replicas that start empty
	// Denied is sync_partial_err: the copies for replicas that had asked to continue a stream, and
	// could not.
	Denied int64
}

// StoredResyncs is the text of a state hash's Resyncs, by field. A field may be missing or damaged.
type StoredResyncs map[string]string

// ReadResyncs returns the command that reads the counts in the hash with this key.
func ReadResyncs(key string) *redis.SliceCmd {
	return redis.NewSliceCmd(context.Background(), "hmget", key, fullResyncsField, deniedResyncsField, followedField)
}

// ParseResyncs reads the reply to ReadResyncs. After an error it returns no field.
func ParseResyncs(reply *redis.SliceCmd) StoredResyncs {
	stored := StoredResyncs{}
	if values := reply.Val(); len(values) == 3 {
		stored[fullResyncsField], _ = values[0].(string)
		stored[deniedResyncsField], _ = values[1].(string)
		stored[followedField], _ = values[2].(string)
	}
	return stored
}

// Write returns the command that stores s in the hash with this key.
func (s StoredResyncs) Write(key string) redis.Cmder {
	args := []any{"hset", key}
	for _, field := range slices.Sorted(maps.Keys(s)) {
		args = append(args, field, s[field])
	}
	return redis.NewCmd(context.Background(), args...)
}

// Update returns the fields of s that have to change so that it records r, and that the replicas
// followed the master age ago; nil if none. now is the master's time, or zero if that is unknown.
// The stored time moves in steps of at least a second, so that a large fleet writes little. It
// moves back only if it lies in the future.
func (r Resyncs) Update(s StoredResyncs, now time.Time, age time.Duration) StoredResyncs {
	text := func(n int64) string { return formatNumberOf(n, r.Process) }
	next := StoredResyncs{fullResyncsField: text(r.Full), deniedResyncsField: text(r.Denied)}
	if stored := r.Followed(s); !now.IsZero() && (now.Add(-age).Sub(stored) >= time.Second || stored.After(now)) {
		next[followedField] = text(now.Add(-age).UnixMilli())
	}
	maps.DeleteFunc(next, func(field, value string) bool { return s[field] == value })
	if len(next) == 0 {
		return nil
	}
	return next
}

// Followed returns when the replicas were last known to follow the master, by its clock; 1970 if s
// does not say that of this process.
func (r Resyncs) Followed(s StoredResyncs) time.Time {
	ms, _ := r.parseField(s[followedField])
	return time.UnixMilli(ms)
}

// DeniedSince returns how many denials are not accounted for; 0 if nothing is stored about this
// process.
//
// Each denial leads to a full copy, so no more denials are new than copies are. That matters for
// stored data that has only the count of copies, or in which the count of denials lags behind.
func (r Resyncs) DeniedSince(s StoredResyncs) int64 {
	full, ok := r.parseField(s[fullResyncsField])
	if !ok {
		return 0
	}
	denied, _ := r.parseField(s[deniedResyncsField])

	// A count that has fallen shows a CONFIG RESETSTAT, after which all denials are new.
	if r.Full < full {
		full, denied = 0, 0
	}
	if r.Denied < denied {
		denied = 0
	}
	return min(r.Full-full, r.Denied-denied)
}

func (r Resyncs) parseField(field string) (n int64, ok bool) { return parseNumberOf(field, r.Process) }

func formatNumberOf(n int64, owner string) string { return strconv.FormatInt(n, 10) + runInfix + owner }

// parseNumberOf reads a field that is about a process or a run. It returns 0 and false if the field
// is missing, damaged or about another one.
func parseNumberOf(field, owner string) (n int64, ok bool) {
	text, ok := strings.CutSuffix(field, runInfix+owner)
	n, err := strconv.ParseInt(text, 10, 64)
	if !ok || err != nil || n < 0 {
		return 0, false
	}
	return n, true
}
