package protocol

import (
	"time"

	"github.com/redis/go-redis/v9"
)

// Following is the record that a master without min-replicas-to-write has had a replica in its
// present run, and of when a replica last followed it. A master that is cut off soon lists no
// replica, so only the record tells a new pool that a successor is possible.
//
// The record shares followedField with Resyncs, but names the whole run, and not only the process.
// So it says nothing about a promoted replica, and what Resyncs has stored under
// min-replicas-to-write does not count once an operator has removed that setting with the replicas.
type Following struct {
	Run Run
	// At is by the master's clock, in whole milliseconds; 1970 if no replica has acknowledged a probe.
	At time.Time
}

// ParseFollowing reads the record of a run. ok is false if s has none.
func ParseFollowing(s StoredResyncs, run Run) (_ Following, ok bool) {
	ms, ok := parseNumberOf(s[followedField], string(run))
	return Following{Run: run, At: time.UnixMilli(ms)}, ok
}

// Fields returns the record as fields of the state hash.
func (f Following) Fields() StoredResyncs {
	return StoredResyncs{followedField: formatNumberOf(max(0, f.At.UnixMilli()), string(f.Run))}
}

// ForgetFollowing returns the command with which an operator removes the record from the hash with
// this key. It needs no ACL permission that locks do not need.
func ForgetFollowing(key string) string { return "HSET " + key + " " + followedField + " none" }

// ReadStateAndFollowing is ReadState for a pool that also needs the record. It has as many commands.
func ReadStateAndFollowing(key string) []redis.Cmder {
	return []redis.Cmder{readField(key, MarkerField), readFields(key, NoteField, followedField), ReadRoster(key)}
}

// FollowingIn returns the stored text of the record, given the replies to ReadStateAndFollowing.
func FollowingIn(replies []redis.Cmder) StoredResyncs {
	return StoredResyncs{followedField: valuesOf(replies[1])[1]}
}
