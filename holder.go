package redlock

import (
	"strconv"
	"time"

	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/token"
)

// Holder describes who holds a resource, according to the lock's keys.
type Holder struct {
	Resource string
	Label    string // the lock's WithLabel; by default host and process id
	// Since is when the acquire began, by the nodes' clocks. It is zero for a key that this library
	// did not write.
	Since   time.Time
	Held    time.Duration // from Since until the reporting call ended
	Left    time.Duration // from then until the keys expire, unless renewed; negative: never
	Reads   bool          // the lock is a read lock
	Revoked bool          // an operator has revoked the lock, so it is no longer renewed

	// Only Inspect and Holdings set these fields.
	Nodes  int    // how many nodes report this holder
	Permit int    // which permit of a semaphore; 0 for other locks
	ID     string // identifies the lock for "redlock release"
}

// identify fills in h from the owner token in a key's value. now is the nodes' time; if now is
// zero, h.Held is left unchanged.
func (h *Holder) identify(value string, now time.Time) {
	o, ok := token.Read(value)
	if h.Since, h.Label, h.Reads, h.Revoked = o.Since, o.Label, o.Reads, o.Revoked; ok && !now.IsZero() {
		h.Held = max(0, now.Sub(o.Since)).Truncate(time.Millisecond)
	}
}

// String says who holds the resource, since when, and for how long at most.
func (h *Holder) String() string {
	text := "held by another"
	if h.Label != "" {
		text = "held by " + strconv.Quote(h.Label)
	}
	if h.Since.IsZero() {
		text += " library or program"
	} else {
		text += " since " + h.Since.UTC().Format(time.RFC3339) + " (" + h.Held.String() + " so far)"
	}
	if h.Left < 0 {
		return text + ", without expiry"
	}
	if h.Revoked {
		return text + ", revoked: free within " + h.Left.String()
	}
	return text + ", for at most another " + h.Left.String() + " unless renewed"
}

// after returns a copy of h with its times advanced by d.
func (h *Holder) after(d time.Duration) *Holder {
	later := *h
	later.Held += d
	if h.Left >= 0 {
		later.Left = max(0, h.Left-d)
	}
	return &later
}

// heldError is a Holder used as the Err of a NodeError.
type heldError Holder

func (d *heldError) Error() string { return (*Holder)(d).String() + ": " + reason.Quote(d.Resource) }

// sameAs returns whether n names the same lock as h.
func (h *Holder) sameAs(n *NodeError) bool {
	d, ok := n.Err.(*heldError)
	return ok && d.Resource == h.Resource && d.Label == h.Label && d.Since.Equal(h.Since)
}

// mostNamed returns the holder that most nodes name, or nil if there is none. In a tie, the longest
// time left wins.
func mostNamed(nodes []*NodeError) (most *Holder) {
	votes := 0
	for _, n := range nodes {
		d, ok := n.Err.(*heldError)
		if !ok {
			continue
		}
		h, same := (*Holder)(d), 0
		for _, other := range nodes {
			if h.sameAs(other) {
				same++
			}
		}
		if same > votes || same == votes && h.Left > most.Left {
			most, votes = h, same
		}
	}
	return most
}
