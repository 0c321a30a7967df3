package payments

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
)

// event is something that must happen in a run. Otherwise the run has not tested what it claims to.
type event int

const (
	requestCancelled event = iota
	keyReused
	ownerPaused
	ownerKilled
	keyDeleted
	pausedOwnerLostKeys
	lockLost
	fenceRefused
	leaderChanged
)

var eventNames = [...]string{
	requestCancelled:    "a request was cancelled after it was sent",
	keyReused:           "one idempotency key was used for two transfers at once",
	ownerPaused:         "an owner was paused beyond its TTL, until the next owner was at work",
	ownerKilled:         "an owner was killed and restarted",
	keyDeleted:          "the hot account's key was deleted",
	pausedOwnerLostKeys: "the keys of a paused owner were deleted, until the next owner was at work",
	lockLost:            "a process noticed that it had lost a lock",
	fenceRefused:        "the fence refused a stale owner",
	leaderChanged:       "the outbox got a new leader",
}

// tally counts events.
type tally [len(eventNames)]atomic.Int64

func (t *tally) add(e event) { t[e].Add(1) }

// missing returns an error for each event that has not happened.
func (t *tally) missing() (err error) {
	for e, name := range eventNames {
		if t[e].Load() == 0 {
			err = errors.Join(err, errors.New("the run has not shown that "+name))
		}
	}
	return err
}

func (t *tally) String() string {
	var text strings.Builder
	for e, name := range eventNames {
		fmt.Fprintf(&text, "%6d x %s\n", t[e].Load(), name)
	}
	return text.String()
}
