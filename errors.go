package redlock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/lease"
	"github.com/redlock/redlock/internal/reason"
)

// These errors mean that a call got no lock, so the work has not begun. You can retry after ErrHeld
// and ErrNoQuorum.
//
// Compare errors with errors.Is, because calls usually wrap them. There are three kinds: the work
// has not begun (this group), may have begun (the group of ErrLost), or is done (ErrNotReleased).
// errors.Is and errors.As never find one kind inside another.
var (
	// ErrHeld means that somebody else holds the resource, or is next in line for it. The error is
	// a *QuorumError that names the holder, if known.
	ErrHeld = errors.New("redlock: held by another")
	// ErrNoQuorum means that too few nodes answered or agreed, so the resource's holder is unknown.
	// The error is a *QuorumError.
	ErrNoQuorum = errors.New("redlock: no quorum")
	// ErrSettings means that the nodes belong to clients with a different list of nodes,
	// WithQuorum, WithRestartGuard or WithFailover, or that only one side uses WithBestEffort. The
	// pool gets no lock until an operator acts. The error is a *QuorumError that names the
	// differing settings, and also matches ErrNoQuorum.
	//
	// TryLock and Ready return ErrSettings without waiting. Lock, Do and the other waiting calls
	// log the cause and keep waiting: they return the error only when ctx or WithMaxWait ends the
	// wait. To fail at startup instead, call Pool.Ready.
	ErrSettings = errors.New("redlock: other clients of these nodes have other settings")
	// ErrWithin means that the call would wait for itself: its ctx already carries a lock of the
	// same pool on a requested resource. The error is not a *QuorumError.
	ErrWithin = errors.New("redlock: the call would wait for itself")
	// ErrTooManyWaiters means that WithMaxWaiters allows no more calls to wait for the resource.
	ErrTooManyWaiters = errors.New("redlock: too many waiters")
	// ErrHandoffSpent means that the string given to Pool.Adopt was already used, or has expired.
	// Another process may have done the work, or may still be doing it: lock the resource again,
	// and then check whether the work is done.
	ErrHandoffSpent = errors.New("redlock: the handoff is spent")
	// ErrClosed means that the pool is closed.
	ErrClosed = errors.New("redlock: pool closed")
)

// notBegun lists the errors that promise that the work has not begun.
var notBegun = []error{ErrHeld, ErrWithin, ErrNoQuorum, ErrSettings, ErrTooManyWaiters, ErrHandoffSpent, ErrClosed, errQueued, errNotAsked}

// These errors are about a lock that was held, so the work may have begun.
var (
	// ErrLost means that the lock is lost: stop the work. Part of the work may have been done, so
	// check before you retry. The error is a *LostError that says why. It never matches
	// context.Canceled, although a loss cancels the work's ctx.
	ErrLost = errors.New("redlock: lock lost")
	// ErrNotExtended means that no majority confirmed an Extend, or that its ctx ended first. The
	// lock is still held, and its deadline is no earlier than before.
	ErrNotExtended = errors.New("redlock: not extended")
	// ErrUnlocked means that Unlock or Pool.Close ended the lock. This is not a loss.
	ErrUnlocked = errors.New("redlock: unlocked")
	// ErrHandedOver means that Handoff ended this handle. Err, Extend and context.Cause return it;
	// Unlock returns nil. The error also matches ErrUnlocked.
	ErrHandedOver error = handedOverError{}
)

type handedOverError struct{}

func (handedOverError) Error() string        { return "redlock: handed over" }
func (handedOverError) Is(target error) bool { return target == ErrUnlocked }

var errNotHandedOver = errors.New("redlock: not handed over, and released")

// ErrNotReleased is returned by Unlock if the work was done under the lock, but too few nodes have
// confirmed the release. The pool keeps trying in the background. At worst the lock expires after
// its TTL or lease. Unlock and Pool.Close also return this error if too few nodes have stored a
// minimum hold (see WithMinHold).
var ErrNotReleased = errors.New("redlock: not released on enough nodes yet")

// errQueued means that a call gave up behind other calls of this process, so nothing is known about
// the resource or the nodes.
var errQueued = errors.New("redlock: not asked yet, for other calls of this process were before it")

// errNotAsked means that ctx had ended before the call began.
var errNotAsked = errors.New("redlock: no node was asked")

// QuorumError says why a call did not get its lock. It matches ErrHeld or ErrNoQuorum, and also
// ctx's error if the caller's ctx ended the call. If ctx ended before any node was asked, only
// ctx's error matches. A QuorumError wraps a *NodeError for each node that did not grant.
//
// Test ctx.Err() before you report an outage: a call that is cancelled while healthy nodes are
// being asked also matches ErrNoQuorum.
type QuorumError struct {
	Op        string       // "acquire"; "inspect" for Inspect and Holdings
	Resources []string     // sorted, without duplicates
	Need      int          // how many nodes had to grant
	Granted   int          // how many did
	Nodes     []*NodeError // the other nodes, in the pool's order
	Holder    *Holder      // the holder that most denying nodes name; nil if unknown

	// RetryAfter is the time until enough nodes vote, if they only have to wait, as after a
	// restart. A service can send it with a 503. RetryAfter is 0 if the time is unknown, and with
	// ErrHeld: see Holder.Left.
	RetryAfter time.Duration

	verdict  error          // the sentinel error that is matched and printed
	cause    error          // a second sentinel to match, ErrSettings; or nil
	ctxErr   error          // the caller's ctx.Err()
	cutShort bool           // the caller gave up while a quorum could still have answered in time
	note     string         // explains the verdict in the message
	saysWait bool           // note covers the nodes in their restart delay, so causes omits them
	at       time.Time      // the times in Holder and RetryAfter count from here
	failure  *lease.Failure // the failed round; nil if there was none
}

// Error names the resources, and either their holder or the nodes that caused the failure. The
// fields have the details.
func (e *QuorumError) Error() string {
	separator := ": "
	if e.note != "" {
		separator = "; "
	}
	return "redlock: " + e.Op + " " + reason.Names(e.Resources) + ": " + e.summary() + listNodes(separator, e.causes())
}

// summary is the part of the message between the resources and the nodes.
func (e *QuorumError) summary() string {
	var b strings.Builder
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
	if e.note != "" {
		b.WriteString(": " + e.note)
	}
	return b.String()
}

// causes returns the node errors to list in the message, leaving out what the holder or e.note
// already explains. A node that may have failed only because others did (a reason.Symptom) is left
// out if those others rule out a quorum.
func (e *QuorumError) causes() []*NodeError {
	if e.cause == ErrSettings || e.verdict == ErrHeld && e.Holder != nil {
		return nil
	}
	nodes, isSymptom := slices.Clone(e.Nodes), func(n *NodeError) bool { return errors.As(n.Err, new(reason.Symptom)) }
	if failed := slices.DeleteFunc(slices.Clone(nodes), isSymptom); e.Granted+len(nodes)-len(failed) < e.Need {
		nodes = failed
	}
	if e.saysWait { // e.note says when the restarted nodes will vote
		return slices.DeleteFunc(nodes, func(n *NodeError) bool { return n.Err == lease.ReasonPending || errors.As(n.Err, new(reason.Wait)) })
	}
	return nodes
}

// Unwrap returns the sentinel errors, ctx's error if any, and the nodes' errors.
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

// findings returns the details of the failed round, or an empty Failure if there was no round.
func (e *QuorumError) findings() *lease.Failure { return cmp.Or(e.failure, &noRound) }

var noRound lease.Failure

// isTaken returns whether an acquire failed because of other callers' keys: their denials ruled out
// a quorum, or the denying nodes would have completed one.
func (e *QuorumError) isTaken() bool {
	return e.verdict == ErrHeld || e.findings().Held || e.findings().Outvoted
}

// withContext returns a copy of e that also unwraps to ctxErr, which may be nil. Holder and
// RetryAfter are brought up to date, because a waiting call may give up long after its last
// attempt. The copy has its own slices, which the caller may sort.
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

// unconfirmed is a QuorumError about a lock that is or was held, such as ErrNotExtended or
// ErrNotReleased. It is a separate type because a *QuorumError promises that the work has not
// begun.
type unconfirmed QuorumError

func (e *unconfirmed) Error() string   { return (*QuorumError)(e).Error() }
func (e *unconfirmed) Unwrap() []error { return (*QuorumError)(e).Unwrap() }

// ownCopy returns a copy of err for an event, because the caller who gets the original may sort its
// slices.
func ownCopy(err error) error {
	switch e := err.(type) {
	case *QuorumError:
		return e.withContext(e.ctxErr)
	case *unconfirmed:
		return (*unconfirmed)((*QuorumError)(e).withContext(e.ctxErr))
	}
	return err
}

// NodeError is one node's reason for not granting. Err is text for operators, and never matches
// this package's errors or a ctx's errors: one node's "held" or timeout says nothing about the
// other nodes.
type NodeError struct {
	Node string // the node's address, without credentials
	Err  error
}

// Error returns the node's address and its reason.
func (e *NodeError) Error() string { return "redlock: node " + e.Node + ": " + e.Err.Error() }

// Unwrap returns the reason.
func (e *NodeError) Unwrap() error { return e.Err }

// listNodes formats the nodes' reasons for the end of an error message, after a separator.
func listNodes(separator string, nodes []*NodeError) string {
	if len(nodes) == 0 {
		return ""
	}
	return separator + strings.Join(groupNodes(nodes), "; ")
}

// groupNodes returns each of the nodes' reasons once, after the nodes that have it.
func groupNodes(nodes []*NodeError) (groups []string) {
	for rest := slices.Clone(nodes); len(rest) > 0; {
		why, names := reason.Brief(rest[0].Err, rest[0].Node), []string(nil)
		rest = slices.DeleteFunc(rest, func(n *NodeError) bool {
			alike := reason.Alike(reason.Brief(n.Err, n.Node), why)
			if alike {
				names = append(names, "node "+n.Node)
			}
			return alike
		})
		groups = append(groups, strings.Join(names, ", ")+": "+why.Error())
	}
	return groups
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
	// LossSilence: no majority renewed the lock by its deadline. Nodes were silent or had no vote,
	// or this process was frozen.
	LossSilence LossReason = "no majority renewed it by its deadline"
	// LossTaken: so many nodes no longer hold the lock that no majority is left. They lost the
	// keys, or another client has taken them.
	LossTaken LossReason = "too many nodes do not hold it any more"
	// LossRevoked: an operator has revoked the lock, with "redlock release".
	LossRevoked LossReason = "an operator has revoked it"
	// LossMaxHold: the lock reached the limit of WithMaxHold.
	LossMaxHold LossReason = "held for as long as WithMaxHold allows"
	// LossLease: the lease (WithLease) ran out.
	LossLease LossReason = "its lease is over"
)

// LostError says why a lock was lost. As the cause of a ctx that WithGrace has ended, it says why
// the lock is about to be lost. It matches ErrLost.
type LostError struct {
	Reason LossReason
	// Deadline is when the lock's validity ends, or ended. A lock that is lost earlier keeps its
	// remaining keys until Deadline or Unlock. After LossRevoked those keys keep other callers out,
	// so the work has until then to stop. After LossTaken there may already be another owner.
	Deadline time.Time

	resources []string
	nodes     []*NodeError
	causes    []*NodeError // the subset of nodes that the message lists
	ahead     bool         // the lock is not lost yet; its grace period has begun
}

// Nodes returns the nodes that did not confirm the last renewal, and why. The result is empty
// unless that renewal failed.
func (e *LostError) Nodes() []*NodeError { return slices.Clone(e.nodes) }

// Error names the resources, the reason, and the nodes that caused the loss.
func (e *LostError) Error() string {
	state := " lost: "
	if e.ahead {
		state = " is about to be lost: "
	}
	return "redlock: lock on " + reason.Names(e.resources) + state + string(e.Reason) + listNodes(": ", e.causes)
}

// Unwrap returns ErrLost and the nodes' errors.
func (e *LostError) Unwrap() []error { return withNodes([]error{ErrLost}, e.nodes) }

// workError wraps an error such as ErrHeld that occurred after the user's function had begun under
// a lock, typically because the function failed to get a second lock. It hides notBegun and
// *QuorumError, which would claim that no work was done.
type workError struct{ err error }

func (e *workError) Error() string { return e.err.Error() }

// Is implements errors.Is. There is no Unwrap, which would expose the hidden errors.
func (e *workError) Is(target error) bool {
	return !slices.Contains(notBegun, target) && errors.Is(e.err, target)
}

// Hidden returns the wrapped error, for reason.Split.
func (e *workError) Hidden() error { return e.err }

// As implements errors.As.
func (e *workError) As(target any) bool {
	if _, ok := target.(**QuorumError); ok {
		return false
	}
	return errors.As(e.err, target)
}

// afterWork returns the error of Do or Lead after the user's function has returned err. It hides
// matches such as ErrHeld, which would claim that the function never ran. ended is why the lock
// ended, or nil; it is joined to err if it matches ErrLost. A loss hides context.Canceled, which
// would claim a shutdown.
func afterWork(err, ended error) error {
	if slices.ContainsFunc(notBegun, func(e error) bool { return errors.Is(err, e) }) {
		err = &workError{err}
	}
	if errors.Is(ended, ErrLost) && !errors.Is(err, ended) {
		err = errors.Join(err, ended)
	}
	if errors.Is(err, ErrLost) && errors.Is(err, context.Canceled) {
		return reason.NotCanceled{Err: err}
	}
	return err
}

// lossOf returns the loss of a lock that has ended ctx; nil if ctx has not ended, or for another
// reason.
func lossOf(ctx context.Context) error {
	if cause := context.Cause(ctx); errors.Is(cause, ErrLost) {
		return cause
	}
	return nil
}

// afterWait returns the error of a call that got no lock. If the loss of an enclosing lock has
// cancelled the call, that loss takes the place of context.Canceled and of the refusal.
func afterWait(ctx context.Context, err error) error {
	if !errors.Is(err, context.Canceled) || lossOf(ctx) == nil {
		return err
	}
	return reason.Settled{Err: fmt.Errorf("%w; that has ended this call: %v", lossOf(ctx), err)}
}

// usageError returns the error for a mistake in a call's arguments. The message should say what to
// do.
func usageError(format string, args ...any) error {
	return fmt.Errorf("redlock: "+format, args...)
}

var errNilContext = usageError("the ctx is nil; pass context.Background() if nothing should end the call")

func tooManyWaiters(most int, resource string) error {
	return fmt.Errorf("%w for %s: WithMaxWaiters allows %d in a process", ErrTooManyWaiters, reason.Quote(resource), most)
}
