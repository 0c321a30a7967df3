package voters

import (
	"time"

	"github.com/redlock/redlock/internal/clock"
)

// This is part of rule 5 (docs/safety.md). When a server's clock jumps against ours, either may be
// the wrong one. To blame the server for our own pause would leave our locks looking valid after
// their keys have expired. To blame ourselves for every server would let one bad node stop the
// pool. A cross-check tells the two apart by the other nodes: a fault of our clock shows on all of
// them, and a server's on that one alone.
//
// This file has the reasoning: what one node's readings say about the jump, and what follows from
// all answers. clock_judge.go runs it.

// crossCheck finds out whose clock is wrong after that of one node, the suspect, has jumped.
type crossCheck struct {
	// Set by clockJudge.open, then read-only.
	number  uint64 // how many cross-checks came before it
	suspect int
	jump    clockJump
	// repeated says that the jump is small, and the suspect is still excluded by an earlier
	// cross-check.
	repeated bool
	deadline clock.Mono  // after which no more answers are awaited
	timer    *time.Timer // ends it then, even if no node is connected

	answers []clockAnswer     // by node; guarded by table.mu
	outcome crossCheckOutcome // set before clockJudge.closed counts the cross-check, then read-only
}

// crossCheckTimeouts is how many node timeouts a cross-check may take. A node may have to finish a
// batch, its master check and an inspection before it reads its clock.
const crossCheckTimeouts = 4

// clockAnswer is what one node's clock says in a cross-check.
type clockAnswer struct {
	verdict clockVerdict
	jump    clockJump // its own, if it has one
	final   bool      // another reading would say no more
}

// clockVerdict is what another node's clock did, compared with ours, while the suspect's jumped.
type clockVerdict uint8

const (
	// cannotTell means that the clock was not read before and after the suspect's jump, or jumped
	// in another way.
	cannotTell clockVerdict = iota
	// steady means that it shows no jump, but its round trips could hide one of that size.
	steady
	// agrees means that it agrees with our clock, which speaks against the suspect: it did not
	// deviate by half as much.
	agrees
	deviates // from our clock like the suspect, which speaks against ours
)

// isSmallJump returns whether another node may be too far away to refute a jump. That takes a jump
// of twice its uncertainty, which is two round trips of up to a node timeout each.
func (cfg *config) isSmallJump(j clockJump) bool { return j.excess <= 4*cfg.BaseTimeout }

// answerCrossCheck returns what another node's readings, b, say about the suspect's jump, j. Only
// two that enclose the jump can refute it:
//
//	suspect                 |-- from --|     jump     |-- to --|
//	other node   |-- base --|                                  |-- last --|
func (cfg *config) answerCrossCheck(b *clockBaselines, j clockJump) clockAnswer {
	own := b.unsettled
	after := b.last.Asked.Mono >= j.to.Heard.Mono

	// 1. The node may have a jump of its own, or no reading since the suspect's.
	switch {
	case own.proven() && own.resembles(j):
		return clockAnswer{deviates, own, true}
	case own.proven() || !after:
		return clockAnswer{cannotTell, own, after}
	}

	// 2. Look for an earlier reading since which it has kept pace with our clock.
	a := clockAnswer{final: true}
	for _, base := range b.all() {
		if base.Heard.Mono <= j.from.Asked.Mono {
			most := measureJump(cfg.Drift, j.direction, base, b.last).most
			// Over the time by which its interval is longer, the node's own drift may have
			// cancelled a part of the jump.
			longer := clock.Elapsed(base.Asked, j.from.Asked) + clock.Elapsed(j.to.Heard, b.last.Heard)
			if most < j.least/2 && most+cfg.Drift.Allowance(longer)-cfg.Drift.Allowance(0) < j.least {
				return clockAnswer{verdict: agrees, final: true}
			}
		}
		// A node that was first read later may have missed a pause of any length. It is believed
		// only about a small jump.
		if base.Asked.Mono <= j.from.Heard.Mono || cfg.isSmallJump(j) {
			a.verdict = steady
		}
		if b.last.roundTrip() > 2*base.roundTrip()+offsetGrain {
			// The last reading was slow for this node, as under load: the next may be better.
			a.final = false
		}
	}
	return a
}

// clockTally is the count of a cross-check's answers.
type clockTally struct {
	agree, deviate int // the nodes with these verdicts; the suspect is among those that deviate
	// sound counts the nodes that give no cause to doubt our clock, including those that agree.
	sound    int
	complete bool // no more answers will come in time
}

// crossCheckOutcome is how a cross-check ends. Unless the wrong clock is ours, this pool excludes
// the suspect for a restart delay. Up to blameSuspect, a greater outcome is more certain of the
// suspect's fault.
type crossCheckOutcome uint8

const (
	outcomePending      crossCheckOutcome = iota // more answers are needed
	blameNobody                                  // the other nodes cannot tell
	blameSuspectLocally                          // the suspect is probably wrong, and is reported
	// blameSuspect means that the suspect is wrong, and also loses its vote for all clients.
	blameSuspect
	// blameOurClock means that we correct our clock, and pause new locks, see ownClockFault.
	blameOurClock
)

// outcome returns whose clock is wrong. A majority decides at once; anything less only when no more
// answers will come. repeated says that the suspect is known for small jumps.
func (t clockTally) outcome(majority int, repeated bool) crossCheckOutcome {
	switch {
	case t.deviate >= majority:
		return blameOurClock
	case t.agree >= majority:
		return blameSuspect
	case !t.complete:
		return outcomePending
	case t.agree > t.deviate: // more clocks speak for ours than against it, counting the suspect
		return blameSuspect
	case t.agree > 0:
		return blameSuspectLocally
	case t.sound >= majority, repeated:
		// Without the suspect nobody would doubt our clock, and one node must not stop the pool.
		return blameNobody
	}
	// Too few nodes speak for our clock. To blame it wrongly costs locks; to trust it wrongly may
	// cost their safety.
	return blameOurClock
}

// ourError returns by how much our own clock was wrong at most: a smaller correction would let
// locks outlive their keys. Each node that has jumped in the suspect's direction gives an upper
// bound. The lowest one counts, unless another node proves more. table.mu must be held.
func (check *crossCheck) ourError() time.Duration {
	// Find the largest error that some node proves, and then the lowest upper bound that is not
	// below it.
	least, most := time.Duration(0), clock.Forever
	for _, a := range check.answers {
		if a.jump.direction == check.jump.direction {
			least = max(least, a.jump.least)
		}
	}
	for _, a := range check.answers {
		if a.jump.direction == check.jump.direction && a.jump.most >= least {
			most = min(most, a.jump.most)
		}
	}
	return most
}
