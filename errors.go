package redlock

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/lease"
	"github.com/redlock/redlock/internal/reason"
)

// These errors say that a call got no lock, so the work has not begun. After ErrHeld and ErrNoQuorum you can make the call again.
//
// Compare errors with errors.Is, because calls usually wrap them. An error says that the work has not begun (this group), that it may have
// (the group of ErrLost), or that it is done (ErrNotReleased). errors.Is and errors.As never find one of these kinds in another.
var (
	// ErrHeld says that somebody else holds the resource, or is due to get it. The error is a *QuorumError that names the holder.
	ErrHeld = errors.New("redlock: held by another")
	// ErrNoQuorum says that too few nodes answered or agreed, so nobody can know who holds the resource. The error is a *QuorumError.
	ErrNoQuorum = errors.New("redlock: no quorum")
	// ErrSettings says that the nodes belong to clients with another list of nodes, WithQuorum,
	// WithRestartGuard or WithFailover, or that only one side has WithBestEffort. The pool gets no
	// lock until an operator acts. The error is a *QuorumError that names the settings that
	// differ, and also matches ErrNoQuorum.
	//
	// TryLock and Ready return it without waiting. Lock, Do and the other waiting calls log the
	// cause and keep waiting: they return it only when ctx or WithMaxWait ends the wait. To fail
	// at startup instead, call Pool.Ready.
	ErrSettings = errors.New("redlock: other clients of these nodes have other settings")
	// ErrWithin says that the ctx of the call already has a lock of the same pool on this resource, or on some of these: the call would wait for
	// itself. It also matches ErrHeld, but is no *QuorumError.
	ErrWithin error = withinError{}
	// ErrTooManyWaiters says that WithMaxWaiters allows no more calls to wait for the resource.
	ErrTooManyWaiters = errors.New("redlock: too many waiters")
	// ErrHandoffSpent says that the string given to Pool.Adopt was used, or that the time for it is over. Another process may have done the
	// work, or may still be doing it: lock the resource anew, and then look whether the work is done.
	ErrHandoffSpent = errors.New("redlock: the handoff is spent")
	// ErrClosed says that the pool is closed.
	ErrClosed = errors.New("redlock: pool closed")
)

// notBegun are the errors that promise that no work was done.
var notBegun = []error{ErrHeld, ErrWithin, ErrNoQuorum, ErrSettings, ErrTooManyWaiters, ErrHandoffSpent, ErrClosed, errQueued, errNotAsked}

type withinError struct{}

func (withinError) Error() string        { return "redlock: the call would wait for itself" }
func (withinError) Is(target error) bool { return target == ErrHeld }

// These errors are about a lock that was held, so the work may have begun.
var (
	// ErrLost says that the lock is lost: stop the work. Part of it may have been done, so check before you repeat it. The error is a
	// *LostError that says why.
	ErrLost = errors.New("redlock: lock lost")
	// ErrNotExtended says that no majority confirmed an Extend, or that its ctx ended first. The lock is still held, and its deadline is no
	// earlier than before.
	ErrNotExtended = errors.New("redlock: not extended")
	// ErrUnlocked says that Unlock or Pool.Close released the lock. That is no loss.
	ErrUnlocked = errors.New("redlock: unlocked")
	// ErrHandedOver says that Handoff ended this handle. Err, Extend and context.Cause return it; Unlock returns nil. It also matches ErrUnlocked.
	ErrHandedOver error = handedOverError{}
)

type handedOverError struct{}

func (handedOverError) Error() string        { return "redlock: handed over" }
func (handedOverError) Is(target error) bool { return target == ErrUnlocked }

// errNotHandedOver is the verdict of a Handoff that failed.
var errNotHandedOver = errors.New("redlock: not handed over, and released")

// ErrNotReleased is returned by Unlock. The work was done under the lock, but too few nodes have confirmed the release. It goes on in the
// background. At worst the lock expires after its TTL or lease. Unlock and Pool.Close also return it if a minimum hold is not stored.
var ErrNotReleased = errors.New("redlock: not released on enough nodes yet")

// errQueued is the verdict of a call that gave up before any node was asked: nothing is known about the resource or the nodes.
var errQueued = errors.New("redlock: not asked yet, for other calls of this process were before it")

// errNotAsked is the verdict of a call whose ctx had ended before it began.
var errNotAsked = errors.New("redlock: no node was asked")

// QuorumError says why a call did not get its lock. It matches ErrHeld or ErrNoQuorum, and the error of the caller's ctx if that ended the
// call. If ctx ended before any node was asked, it matches only ctx's error. errors.As finds a *NodeError in it for each node that did not
// grant.
//
// Test for ctx's error first: a call that is cancelled while healthy nodes are being asked also
// matches ErrNoQuorum.
type QuorumError struct {
	Op        string       // "acquire"
	Resources []string     // sorted, without duplicates
	Need      int          // how many nodes had to grant
	Granted   int          // how many did
	Nodes     []*NodeError // the others, in the pool's order
	Holder    *Holder      // the holder that most of the denying nodes name; nil if none denied

	// RetryAfter is how long until enough nodes vote, if that is only a matter of time, as after a restart. A service can answer 503 with it.
	// It is 0 if that is unknown, and with ErrHeld: see Holder.Left.
	RetryAfter time.Duration

	verdict  error          // the sentinel that it matches, and the beginning of its text
	cause    error          // what else it matches; nil if nothing
	ctxErr   error          // the caller's ctx error, nil while that ctx was alive
	cutShort bool           // the caller gave up on nodes that could still have answered in time
	note     string         // explains the verdict in the text
	saysWait bool           // the note says when the nodes will vote, so the text leaves out those in their restart delay
	at       time.Time      // when the nodes had answered, from which Holder and RetryAfter count
	failure  *lease.Failure // nil if no round speaks for the call
}

// Error names the resources, and who holds them or which nodes are the cause. The fields have the rest.
func (e *QuorumError) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "redlock: %s %s: ", e.Op, reason.Names(e.Resources))
	if e.ctxErr != nil {
		fmt.Fprintf(&b, "%v: ", e.ctxErr)
	}
	switch {
	case e.cause == ErrSettings:
		return b.String() + e.note
	case e.verdict != ErrHeld || e.Holder == nil:
		b.WriteString(strings.TrimPrefix(e.verdict.Error(), "redlock: "))
	case len(e.Resources) > 1:
		b.WriteString((*heldError)(e.Holder).Error())
	default:
		b.WriteString(e.Holder.String())
	}
	if e.verdict != ErrHeld && e.Granted > 0 {
		did := cmp.Or(map[string]string{"release": "released", "inspect": "answered"}[e.Op], "granted")
		fmt.Fprintf(&b, " (%s by %d, needed %d)", did, e.Granted, e.Need)
	}
	list := listNodes(e.causes())
	if e.note != "" {
		b.WriteString(": " + e.note)
		list = strings.Replace(list, ": ", "; ", 1)
	}
	return b.String() + list
}

// causes returns the nodes whose reasons say why the call has failed, unless the holder or the note says so already.
func (e *QuorumError) causes() []*NodeError {
	if e.cause == ErrSettings || e.verdict == ErrHeld && e.Holder != nil {
		return nil
	}
	nodes, isSymptom := slices.Clone(e.Nodes), func(n *NodeError) bool { return errors.As(n.Err, new(reason.Symptom)) }
	if failed := slices.DeleteFunc(slices.Clone(nodes), isSymptom); e.Granted+len(nodes)-len(failed) < e.Need {
		nodes = failed // the others could not have made a quorum
	}
	if e.saysWait {
		return slices.DeleteFunc(nodes, func(n *NodeError) bool { return n.Err == lease.ReasonPending || errors.As(n.Err, new(reason.Wait)) })
	}
	return nodes
}

// Unwrap returns the verdict, the ctx's error if there is one, and the nodes' errors.
func (e *QuorumError) Unwrap() []error {
	errs := []error{e.verdict}
	if e.cause != nil {
		errs = append(errs, e.cause)
	}
	if e.ctxErr != nil {
		errs = append(errs, e.ctxErr)
	}
	return withNodes(errs, e.Nodes)
}

// findings returns what the failed round has found out. It is empty if there was no round.
func (e *QuorumError) findings() *lease.Failure { return cmp.Or(e.failure, &noRound) }

var noRound lease.Failure

// isTaken returns whether an acquire has failed for others' keys, and not for too few answers alone.
func (e *QuorumError) isTaken() bool {
	return e.verdict == ErrHeld || e.findings().Held || e.findings().Outvoted
}

// withContext returns a copy of e that also unwraps to the error of a ctx, which may be nil. Its times are brought up to date, because a
// waiting call may give up long after its last attempt. It has slices of its own, which the caller may sort.
func (e *QuorumError) withContext(ctxErr error) *QuorumError {
	c := *e
	c.Resources, c.Nodes, c.ctxErr = slices.Clone(e.Resources), slices.Clone(e.Nodes), ctxErr
	c.at = time.Now()
	age := c.at.Sub(e.at).Truncate(time.Millisecond)
	if e.Holder != nil {
		c.Holder = e.Holder.after(age)
	}
	if e.RetryAfter > 0 {
		c.RetryAfter = max(time.Millisecond, e.RetryAfter-age)
	}
	return &c
}

// unconfirmed is a QuorumError about a lock that is or was ours: ErrNotExtended or ErrNotReleased. It has its own type, because a
// *QuorumError says that the work was not begun.
type unconfirmed QuorumError

func (e *unconfirmed) Error() string   { return (*QuorumError)(e).Error() }
func (e *unconfirmed) Unwrap() []error { return (*QuorumError)(e).Unwrap() }

// ownCopy returns a copy of err for another reader, because the caller may sort the slices of the original.
func ownCopy(err error) error {
	switch e := err.(type) {
	case *QuorumError:
		return e.withContext(e.ctxErr)
	case *unconfirmed:
		return (*unconfirmed)((*QuorumError)(e).withContext(e.ctxErr))
	}
	return err
}

// NodeError is one node's reason for not granting. Err is text for operators. It never matches this package's errors, nor those of a ctx: a
// node's own "held" or timeout does not speak for the others.
type NodeError struct {
	Node string // the node's address, without credentials
	Err  error
}

// Error returns the node's address and its reason.
func (e *NodeError) Error() string { return "redlock: node " + e.Node + ": " + e.Err.Error() }

// Unwrap returns the reason.
func (e *NodeError) Unwrap() error { return e.Err }

// listNodes returns the end of an error: what each node said. Nodes with the same reason share it.
func listNodes(nodes []*NodeError) string {
	var b strings.Builder
	for rest := slices.Clone(nodes); len(rest) > 0; {
		why, separator := reason.Brief(rest[0].Err, rest[0].Node), []string{": ", "; "}[min(b.Len(), 1)]
		rest = slices.DeleteFunc(rest, func(n *NodeError) bool {
			if !reason.Alike(reason.Brief(n.Err, n.Node), why) {
				return false
			}
			b.WriteString(separator + "node " + n.Node)
			separator = ", "
			return true
		})
		b.WriteString(": " + why.Error())
	}
	return b.String()
}

func withNodes(errs []error, nodes []*NodeError) []error {
	for _, n := range nodes {
		errs = append(errs, n)
	}
	return errs
}

// LossReason is why a lock was lost, as text for operators. Compare it with the constants.
type LossReason string

// The reasons for a loss.
const (
	// LossSilence: no majority renewed the lock by its deadline. Nodes were silent or had no vote, or this process was frozen.
	LossSilence LossReason = "no majority renewed it by its deadline"
	// LossTaken: too many nodes no longer hold the lock, so no majority is left. They lost its keys, or another client has them.
	LossTaken LossReason = "too many nodes do not hold it any more"
	// LossRevoked: an operator has revoked the lock, with "redlock release".
	LossRevoked LossReason = "an operator has revoked it"
	// LossMaxHold: the time of WithMaxHold is over.
	LossMaxHold LossReason = "held for as long as WithMaxHold allows"
	// LossLease: the time of WithLease is over.
	LossLease LossReason = "its lease is over"
)

// LostError says why a lock was lost, or why it is about to be: it is also the cause of a ctx that WithGrace has ended. It matches ErrLost.
type LostError struct {
	Reason LossReason
	// Deadline is when the lock's validity ends, or ended. A lock that is lost earlier keeps the keys that it still has until then, or until
	// Unlock. After LossRevoked they keep others out, so the work has that long to stop. After LossTaken there may be another owner already.
	Deadline time.Time

	resources []string
	nodes     []*NodeError
	causes    []*NodeError // those of them that the text names
	ahead     bool         // it begins a grace
}

// Nodes returns the nodes that did not confirm the last renewal, and why; none if it did not fail.
func (e *LostError) Nodes() []*NodeError { return slices.Clone(e.nodes) }

// Error names the resources, the reason, and the nodes that are its cause.
func (e *LostError) Error() string {
	state := " lost: "
	if e.ahead {
		state = " is about to be lost: "
	}
	return "redlock: lock on " + reason.Names(e.resources) + state + string(e.Reason) + listNodes(e.causes)
}

// Unwrap returns ErrLost and the nodes' errors.
func (e *LostError) Unwrap() []error { return withNodes([]error{ErrLost}, e.nodes) }

// workError is the error of work that was done under a lock and did not get another lock. It has the text and matches of that error, except
// for those that say that the work was not begun: that is not true for this lock.
type workError struct{ err error }

func (e *workError) Error() string { return e.err.Error() }

// Is is asked by errors.Is. There is no Unwrap, which would show the rest.
func (e *workError) Is(target error) bool {
	return !slices.Contains(notBegun, target) && errors.Is(e.err, target)
}

// As is asked by errors.As.
func (e *workError) As(target any) bool {
	if _, ok := target.(**QuorumError); ok {
		return false
	}
	return errors.As(e.err, target)
}

// afterWork returns the error of work that ended with err. ended is how its lock ended; nil if it is still held.
func afterWork(err, ended error) error {
	if slices.ContainsFunc(notBegun, func(e error) bool { return errors.Is(err, e) }) {
		err = &workError{err}
	}
	if !errors.Is(ended, ErrLost) || errors.Is(err, ended) {
		return err
	}
	return errors.Join(err, ended)
}

// usageError returns the error for a mistake in a call's arguments. Its text says what to do.
func usageError(format string, args ...any) error {
	return fmt.Errorf("redlock: "+format, args...)
}

var errNilContext = usageError("the ctx is nil; pass context.Background() if nothing should end the call")

// tooManyWaiters returns the error of a call that may not wait.
func tooManyWaiters(most int, resource string) error {
	return fmt.Errorf("%w for %s: WithMaxWaiters allows %d in a process", ErrTooManyWaiters, reason.Quote(resource), most)
}
