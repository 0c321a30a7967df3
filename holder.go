package redlock

import (
	"strconv"
	"time"

	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/token"
)

// Holder is who holds a resource, as its keys say.
type Holder struct {
	Resource string        // what it holds
	Label    string        // WithLabel of its lock; host and process id unless that was given
	Since    time.Time     // when its acquire began, by the nodes' clocks; zero: it is no lock of this library
	Held     time.Duration // from then until the call ended
	Left     time.Duration // from there until its keys run out, unless it renews them; negative: they never do
	Reads    bool          // it shares the resource with other readers
	Revoked  bool          // an operator has revoked the lock, so it is not renewed any more

	// Only Inspect and Holdings set these.
	Nodes  int    // how many nodes name it
	Permit int    // which permit of a semaphore it holds; 0 for other locks
	ID     string // names the lock for "redlock release"
}

// identify sets what the value of a key says. now is the nodes' time; zero: Held is known.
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

// after returns h as it is d later: a waiting call may have asked long before it gave up.
func (h *Holder) after(d time.Duration) *Holder {
	later := *h
	later.Held += d
	if h.Left >= 0 {
		later.Left = max(0, h.Left-d)
	}
	return &later
}

// heldError is a Holder as the reason of a node.
type heldError Holder

func (d *heldError) Error() string { return (*Holder)(d).String() + ": " + reason.Quote(d.Resource) }

// sameAs returns whether a node names the same lock.
func (h *Holder) sameAs(n *NodeError) bool {
	d, ok := n.Err.(*heldError)
	return ok && d.Resource == h.Resource && d.Label == h.Label && d.Since.Equal(h.Since)
}

// mostNamed returns the holder that most nodes name, with the most time left; nil if none names any.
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
