package redlock

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/lease"
	"github.com/redlock/redlock/internal/node"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/voters"
)

// explainer turns failed rounds and lost locks into errors for callers. It adds what the pool knows
// about nodes that did not answer.
type explainer struct {
	nodes  *node.Set
	voters *voters.Voters
	need   int
	clock  clock.Clock
}

const reasonQueued = reason.Text("not asked yet: other requests of this process were before it")

const onceNotStored = `its hold could not be stored, so the job has not run; if a silent node keeps the hold, "redlock release" ends it`

var lossReasons = [...]LossReason{
	lease.Silence: LossSilence, lease.LeaseOver: LossLease, lease.MaxHold: LossMaxHold, lease.Taken: LossTaken, lease.Revoked: LossRevoked,
}

// loss converts l to the *LostError that callers see. It is called with the acquisition's mutex
// held.
func (x explainer) loss(l *lease.Loss) error {
	e := &LostError{Reason: lossReasons[l.Reason], Deadline: l.Deadline, resources: l.Resources, ahead: l.Ahead}
	if l.Failure != nil {
		failed := x.failure(l.Failure)
		e.nodes, e.causes = failed.Nodes, failed.causes()
	}
	return e
}

// noQuorum returns an ErrNoQuorum for an acquire that has no failed round to report.
func (x explainer) noQuorum(resources []string, note string) *QuorumError {
	return &QuorumError{Op: protocol.Acquire.String(), Resources: slices.Clone(resources), Need: x.need, verdict: ErrNoQuorum, note: note}
}

func (x explainer) notAsked(resources []string, ctxErr error) *QuorumError {
	e := x.noQuorum(resources, "")
	e.verdict, e.ctxErr = errNotAsked, ctxErr
	return e
}

// lacksNodes returns whether so many nodes failed in the round, or are late, that the rest cannot
// form a quorum. Late nodes count as failed, or else callers with short deadlines would hide an
// outage.
func (x explainer) lacksNodes(f *lease.Failure) bool {
	healthy := 0
	for i, b := range f.Ballots {
		answered := b.Cast && (b.Kind == protocol.Granted || b.Kind == protocol.Denied)
		if answered || !b.Cast && !x.nodes.IsLate(i) {
			healthy++
		}
	}
	return healthy < f.Need
}

// failure returns the *QuorumError that callers see for a failed round (one request to every node).
func (x explainer) failure(f *lease.Failure) *QuorumError {
	e := &QuorumError{Op: f.PartOf.String(), Resources: slices.Clone(f.Resources), Need: f.Need, Granted: f.Granted, verdict: ErrNoQuorum,
		failure: f, at: time.Now()}

	// 1. Collect why each node that was asked did not grant. For a node whose answer is missing
	// (not Cast), use what the pool knows about the node.
	refusals, queued := make([]error, len(f.Ballots)), 0
	for i, b := range f.Ballots {
		why, pending := b.Refusal().Why, error(lease.ReasonPending)
		if !b.Skipped && !b.Sent && x.nodes.All[i].IsCrowded() {
			pending = reasonQueued
			queued++
		}
		switch {
		case b.Kind == protocol.Granted && b.Cast, b.Skipped && !b.Cast:
			continue
		case !b.Cast:
			why = cmp.Or(x.voters.Why(i), pending)
		case b.Kind == protocol.Denied:
			why = x.denial(f, b.Refusal())
		case why == nil:
			why = reason.Unexpected
		}
		refusals[i] = b.Refusal().Why
		e.Nodes = append(e.Nodes, &NodeError{Node: x.voters.Nodes[i], Err: why})
	}
	e.Holder = mostNamed(e.Nodes)

	// 2. Choose the sentinel error that e matches. If restarted nodes have no vote yet, say until
	// when.
	switch {
	case f.PartOf == protocol.Renew:
		e.verdict = ErrNotExtended
	case f.PartOf == protocol.Release:
		e.verdict = ErrNotReleased
	case f.OnceNotStored:
		e.note = onceNotStored
	case f.Held:
		e.verdict = ErrHeld
	default:
		if f.Op.Acquires() && !f.Begun && queued >= f.Need { // no request has left this process
			e.verdict = errQueued
		}
		forecast := x.voters.ForecastQuorum(refusals)
		if forecast.IsNew && f.Op.NeedsKey() {
			// The nodes have held this very lock before its handoff, so drop the text, which would
			// say that they may be new.
			forecast = voters.QuorumForecast{In: forecast.In}
		}
		e.explainForecast(forecast)
	}
	return e
}

// denial returns why a node denied a round. For an acquire, the reason is the holder, if the node
// names one.
func (x explainer) denial(f *lease.Failure, v protocol.Answer) error {
	switch {
	case v.Revoked:
		return reason.Text("an operator has revoked it")
	case v.Key < 0: // a renewal's denial names no key
		return reason.Text("another owner has the key, or it has expired")
	case f.Op.NeedsKey() && v.Owner == "": // Handoff and Adopt need the key to exist
		return reason.Text("the key has expired, or was released")
	case protocol.IsOffer(v.Owner): // the node keeps the free key for its first waiter
		return reason.Text("another call waits for " + reason.Quote(f.Resources[v.Key]) + ", and comes first")
	}
	d := &heldError{Resource: f.Resources[v.Key], Left: v.Left}
	(*Holder)(d).identify(v.Owner, x.nodes.Fences.Time(x.clock.Mono()))
	return d
}

// hold returns the error for a failure to keep a lock's keys for the rest of its minimum hold, or
// nil if the finished round r has not failed.
func (x explainer) hold(r *lease.Round) error {
	f := r.HoldFailure()
	if f == nil {
		return nil
	}
	e := x.failure(f)
	e.Op, e.verdict = protocol.Hold.String(), holdNotStored(r.Acquisition)
	return (*unconfirmed)(e)
}

// holdNotStored returns the error for keys whose final expiry too few nodes have set. Without a
// minimum hold, that only makes them stay longer.
func holdNotStored(a *lease.Acquisition) error {
	if a.MinHold == 0 {
		return ErrNotReleased
	}
	return holdNotStoredError{}
}

// holdNotStoredError is ErrNotReleased for an Unlock within the minimum hold.
type holdNotStoredError struct{}

func (holdNotStoredError) Error() string {
	return "redlock: the minimum hold is not stored on enough nodes, and may end early"
}

func (holdNotStoredError) Is(target error) bool { return target == ErrNotReleased }

// conflict updates the error of an acquire if clients with other settings are blocking this pool.
// If only an operator can resolve the conflict, e then matches ErrSettings. Otherwise e says how
// long the pool waits for those clients' locks to expire.
func (x explainer) conflict(e *QuorumError) {
	if e.verdict != ErrNoQuorum {
		return
	}
	// This pool has no restart guard, and too many nodes belong to clients that have one.
	if x.isRuledOut(e, isGuarded) {
		first := e.Nodes[slices.IndexFunc(e.Nodes, func(n *NodeError) bool { return isGuarded(n.Err) })]
		e.cause, e.note = ErrSettings, "node "+first.Node+": "+first.Err.Error()
	}
	c := x.voters.Conflict()
	if c == nil {
		return
	}
	e.explainForecast(voters.QuorumForecast{In: max(e.RetryAfter, x.voters.ForecastQuorum(nil).In, x.voters.Quarantine())})
	if c.Final {
		e.cause, e.RetryAfter = ErrSettings, 0
	}
	// Do not repeat a reason that the message already lists for a node.
	if c.Final || !slices.ContainsFunc(e.Nodes, func(n *NodeError) bool { return strings.Contains(n.Error(), c.Why.Error()) }) {
		e.note = c.Why.Error()
	}
}

// isOutage returns whether an acquire failed only for lack of nodes that may vote again at any
// moment. Quick retries are then worthwhile. With a restart guard this is never so, because a
// server that returns must wait before it votes.
func (x explainer) isOutage(failed *QuorumError) bool {
	lackedAnswers := failed.verdict == ErrNoQuorum && failed.cause == nil && !failed.isTaken() && failed.Granted < failed.Need
	if x.voters.Mode() == voters.Guarded || !lackedAnswers {
		return false
	}
	return !x.isRuledOut(failed, func(why error) bool { return !x.voters.IsOutage(why) })
}

// isGuarded returns whether a node refused this pool because the node's clients use a restart guard
// and the pool does not.
func isGuarded(why error) bool { return errors.As(why, new(protocol.GuardedError)) }

// isRuledOut returns whether the predicate matches the reasons of so many nodes that the rest
// cannot form a quorum.
func (x explainer) isRuledOut(failed *QuorumError, such func(why error) bool) bool {
	others := len(x.nodes.All)
	for _, n := range failed.Nodes {
		if such(n.Err) {
			others--
		}
	}
	return others < x.need
}

// explainForecast sets e's message and RetryAfter to say when enough nodes will vote.
func (e *QuorumError) explainForecast(f voters.QuorumForecast) {
	e.note, e.saysWait, e.RetryAfter, e.at = f.Text, f.Text != "", f.In, time.Now()
}

// explainClockPause records in e that the pool takes no new locks for clockPause, because the local
// clock was wrong.
func (e *QuorumError) explainClockPause(clockPause time.Duration) {
	clockPause = voters.Readable(clockPause)
	text := "our own clock was wrong: no new lock for another " + clockPause.String() + voters.ClockStopsAdvice
	e.explainForecast(voters.QuorumForecast{In: max(e.RetryAfter, clockPause), Text: text})
}

// isOnMiniredis returns whether a quorum is missing and a node is a miniredis test server that
// cannot vote, however long the caller waits.
func (e *QuorumError) isOnMiniredis() bool {
	return e.verdict == ErrNoQuorum && errors.Is(e, voters.Miniredis)
}
