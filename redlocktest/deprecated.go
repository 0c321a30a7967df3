package redlocktest

import (
	"cmp"
	"context"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
)

// Former names of constants.
const (
	// Deprecated: Use [WriteRefused].
	Refused = WriteRefused
	// Deprecated: Use [WriteUnknown].
	Unknown = WriteUnknown
	// Deprecated: Use [NodeEvent].
	NodeSays = NodeEvent
	// Deprecated: Use [ClientEnded].
	Ended = ClientEnded
	// Deprecated: Use [Leftover].
	Left = Leftover
	// Deprecated: Use [LeaseEnded].
	LeaseOver = LeaseEnded
	// Deprecated: Use [MaxHoldReached].
	MaxHoldOver = MaxHoldReached
)

// Holding is a lock whose use is recorded.
//
// Deprecated: Use [RecordedLock].
type Holding = RecordedLock

// Hold records a lock that was not taken through the recorder.
//
// Deprecated: Use [Recorder.AddLock].
func (r *Recorder) Hold(lock *redlock.Lock, began time.Duration) *RecordedLock {
	return r.AddLock(lock, began)
}

// LookForLeft records the keys that are left on the servers, and returns their number.
//
// Deprecated: Use [History.FindLeftovers].
func (h *History) LookForLeft(ctx context.Context, prefix string, servers ...*redis.Client) (int, error) {
	return h.FindLeftovers(ctx, prefix, servers...)
}

// formerTexts maps the Text of a NodeEvent to the one in Summary.NodeSays and in old history files.
var formerTexts = map[string]string{"vote lost": "unsteady", "vote back": "steady"}

// upgraded returns a record from a file as it would be written today.
func (r Record) upgraded() Record {
	if r.Kind != NodeEvent {
		return r
	}
	for text, former := range formerTexts {
		if r.Text == former {
			r.Text = text
		}
	}
	return r
}

func (s *Summary) fillDeprecated() {
	s.Unsure, s.Left, s.LongestStill = s.Unconfirmed, s.Leftovers, s.LongestFreeze
	s.NodeSays = map[string]int{}
	for text, n := range s.NodeEvents {
		s.NodeSays[cmp.Or(formerTexts[text], text)] += n
	}
}
