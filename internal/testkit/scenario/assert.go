package scenario

import (
	"errors"
	"slices"
	"sync"
	"testing"

	. "github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

// notBegun are the errors which promise that no work ran under the lock.
var notBegun = []error{ErrHeld, ErrWithin, ErrNoQuorum, ErrSettings, ErrTooManyWaiters, ErrHandoffSpent, ErrClosed}

// RequireBegun checks that nobody can take err for one that says that no work was done.
func RequireBegun(t *testing.T, err error) {
	t.Helper()
	for _, e := range notBegun {
		require.NotErrorIs(t, err, e)
	}
	var q *QuorumError
	require.False(t, errors.As(err, &q), "%v", err)
}

// RequireLost checks that err tells of a loss, and of nothing else that a caller decides by.
func RequireLost(t *testing.T, err error, why LossReason) {
	t.Helper()
	require.ErrorIs(t, err, ErrLost)
	for _, other := range append(notBegun, ErrNotExtended, ErrNotReleased, ErrUnlocked) {
		require.NotErrorIs(t, err, other)
	}
	var lost *LostError
	require.ErrorAs(t, err, &lost)
	require.Equal(t, why, lost.Reason)
	var q *QuorumError
	require.False(t, errors.As(err, &q))
}

// NodeReasons collects the per-node reasons of an error.
func NodeReasons(t *testing.T, err error) map[string]string {
	t.Helper()
	several, ok := err.(interface{ Unwrap() []error })
	require.True(t, ok, "%v", err)
	m := map[string]string{}
	for _, e := range several.Unwrap() {
		if n, ok := e.(*NodeError); ok {
			m[n.Node] = n.Err.Error()
		}
	}
	return m
}

// Recorder keeps the events of a pool. The zero value is ready to use.
type Recorder struct {
	mu     sync.Mutex
	events map[string][]Event
}

// Observer starts a new recording of all events.
func (r *Recorder) Observer() Observer {
	r.Reset()
	note := func(e Event) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.events[e.Name] = append(r.events[e.Name], e)
	}
	return Observer{Acquired: note, GaveUp: note, Denied: note, Renewed: note, RenewalFailed: note, Degraded: note, Restored: note, Lost: note,
		LockDelay: note, Released: note, NodeLost: note, NodeBack: note, VoteLost: note, VoteBack: note, ClockStepped: note, UndoPending: note, Warning: note}
}

// Of returns the events that have the name.
func (r *Recorder) Of(name string) []Event {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.events[name])
}

// Reset forgets all events.
func (r *Recorder) Reset() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.events = map[string][]Event{}
}
