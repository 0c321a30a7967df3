package redlock

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/voters"
)

// failure returns why the round was not won, node by node. a.mu must be held.
func (r *round) failure() *QuorumError {
	o := roundKinds[r.kind].partOf
	e := &QuorumError{Op: o.String(), Resources: slices.Clone(r.acq.resources()), Need: r.tally.need, Granted: r.tally.granted, verdict: ErrNoQuorum}
	switch {
	case o == protocol.Renew:
		e.verdict = ErrNotExtended
	case o == protocol.Release:
		e.verdict = ErrNotReleased
	case r.verdict == refused && r.kind != storingOnce:
		e.verdict = ErrHeld
	}
	asked, pending, queued := make([]bool, len(r.votes)), make([]error, len(r.votes)), 0
	for i := range r.requests {
		req := &r.requests[i]
		asked[req.node], pending[req.node] = true, reasonPending
		if !req.sent && r.q.nodes[req.node].IsCrowded() {
			pending[req.node] = reasonQueued
			queued++
		}
	}
	if r.Op.Acquires() && !r.begun && queued >= r.tally.need {
		e.verdict = errQueued
	}
	refusals := make([]error, len(r.votes))
	for i, b := range r.votes {
		why := b.Why
		switch {
		case b.Kind == protocol.Granted && b.cast, !asked[i] && !b.cast:
			continue
		case !b.cast:
			why = cmp.Or(r.q.voters.Why(i), pending[i])
		case b.Kind == protocol.Denied:
			why = r.deniedBecause(b.Answer)
		case why == nil:
			why = reason.Unexpected
		}
		refusals[i] = b.Why
		e.Nodes = append(e.Nodes, &NodeError{Node: r.q.voters.Nodes[i], Err: why})
	}
	if r.Op.NeedsKey() {
		e.judgeAdoption(r)
	}
	e.outvoted = r.verdict == unknown && r.tally.denied > 0 && r.tally.nodes-r.tally.silent >= r.tally.need
	e.unfenced = r.kind.raisesFence() && r.mayFenceAnew()
	e.key, e.Holder, e.at = obstacle(r.votes, r.firstKey, r.acq.fair), mostNamed(e.Nodes), time.Now()
	switch {
	case o != protocol.Acquire:
	case r.kind == storingOnce:
		e.outvoted, e.note = false, onceNotStored
	case r.verdict == refused:
		e.expiry = r.nextExpiry(r.tally.nodes)
	default:
		e.expiry = r.nextExpiry(r.tally.nodes - r.tally.silent)
		outlook := r.q.voters.Outlook(refusals)
		if outlook.IsNew && r.Op.NeedsKey() { // the servers have had this very lock
			outlook = voters.Outlook{In: outlook.In}
		}
		e.explainWait(outlook)
	}
	return e
}

// explainWait adds to the error of an acquire when enough nodes will vote.
func (e *QuorumError) explainWait(o voters.Outlook) {
	e.note, e.isNew, e.RetryAfter, e.at = o.Text, o.IsNew, o.In, time.Now()
}

// explainBar adds to the error of an acquire that our own clock keeps the pool from new locks for so long.
func (e *QuorumError) explainBar(bar time.Duration) {
	bar = voters.Readable(bar)
	e.explainWait(voters.Outlook{In: max(e.RetryAfter, bar), Text: "our own clock was wrong: no new lock for another " + bar.String()})
}

// isOnMiniredis returns whether a test has given the pool a miniredis that cannot vote, and a quorum is missing.
func (e *QuorumError) isOnMiniredis() bool {
	return e.verdict == ErrNoQuorum && errors.Is(e, voters.Miniredis)
}

// nextExpiry returns when enough of the keys in the way will have expired for a quorum among so many nodes; 0 if unknown.
func (r *round) nextExpiry(among int) time.Duration {
	var left []time.Duration
	for _, b := range r.votes {
		if b.cast && b.Kind == protocol.Denied && b.Left >= 0 {
			left = append(left, b.Left)
		}
	}
	slices.Sort(left)
	missing := r.tally.need - (among - r.tally.denied)
	if missing < 1 || missing > len(left) {
		return 0
	}
	return left[missing-1] + time.Millisecond // the nodes count whole milliseconds, rounded down
}

func (r *round) deniedBecause(v protocol.Answer) error {
	if v.Revoked {
		return reason.Text("an operator has revoked it")
	}
	if v.Key < 0 {
		return reason.Text("is not ours there any more")
	}
	if r.Op.NeedsKey() && v.Owner == "" {
		return reason.Text("is not there any more")
	}
	if protocol.IsOffer(v.Owner) {
		return reason.Text("another call waits for " + reason.Quote(r.acq.resources()[v.Key]) + ", and comes first")
	}
	d := &denial{Resource: r.acq.resources()[v.Key], Left: v.Left}
	(*Holder)(d).identify(v.Owner, r.q.fences.Time(r.q.clock.Mono()))
	return d
}

// explainConflict adds to the error of an acquire that clients with other settings are in the way, if they are.
func (q *quorum) explainConflict(e *QuorumError) {
	if e.verdict != ErrNoQuorum {
		return
	}
	if q.isShutOut(e) {
		e.cause = ErrSettings
	}
	c := q.voters.Conflict()
	if c == nil {
		return
	}
	e.explainWait(voters.Outlook{In: max(e.RetryAfter, q.voters.Outlook(nil).In, q.voters.Quarantine())})
	if c.Final {
		e.cause, e.RetryAfter = ErrSettings, 0
	}
	if !slices.ContainsFunc(e.Nodes, func(n *NodeError) bool { return strings.Contains(n.Error(), c.Why.Error()) }) {
		e.note = c.Why.Error()
	}
}
