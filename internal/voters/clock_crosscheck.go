package voters

import (
	"time"

	"github.com/redlock/redlock/internal/clock"
)

// inquiry finds out whose clock is wrong after that of one node, the suspect, has jumped. The other nodes are its witnesses: a fault of our
// own clock shows on all of them.
type crossCheck struct {
	number   uint64 // how many came before it; set by Arbiter.open, then read-only, like the fields below
	suspect  int
	jump     clockJump
	repeated bool // the jump is small, and the suspect is still excluded by an earlier inquiry
	deadline clock.Mono
	timer    *time.Timer // ends it then, even if no node is connected

	answers []clockAnswer     // by node; guarded by the host's mutex
	outcome crossCheckOutcome // set before Arbiter.closed counts the inquiry, then read-only
}

// inquiryTimeouts is how many node timeouts an inquiry may take. A witness may have to finish a batch, its proof and an inspection before it reads
// its clock.
const crossCheckTimeouts = 4

// answer is what one node's clock says in an inquiry.
type clockAnswer struct {
	verdict clockVerdict
	jump    clockJump // its own, if it has one
	final   bool      // another reading would say no more
}

type clockVerdict uint8

const (
	cannotTell clockVerdict = iota // it was not read before and after the suspect's jump, or it jumped in another way
	steady                         // it shows no jump, but its round trips could hide one of that size
	agrees                         // with our clock: it did not deviate by half as much
	deviates                       // from our clock alike
)

// isSmall returns whether a witness may be too far away to refute a jump. That takes twice its uncertainty, which is two round trips.
func (cfg *config) isSmallJump(j clockJump) bool { return j.excess <= 4*cfg.BaseTimeout }

// answerBy returns what a witness's readings say about the suspect's jump. Only two that enclose the jump can refute it:
//
//	suspect              |-- from --|     jump     |-- to --|
//	witness   |-- base --|                                  |-- last --|
func (cfg *config) answerCrossCheck(b *clockBaselines, j clockJump) clockAnswer {
	own := b.unsettled
	after := b.last.Asked.Mono >= j.to.Heard.Mono
	switch {
	case own.proven() && own.resembles(j):
		return clockAnswer{deviates, own, true}
	case own.proven() || !after:
		return clockAnswer{cannotTell, own, after}
	}
	a := clockAnswer{final: true}
	for _, base := range b.all() {
		if base.Heard.Mono <= j.from.Asked.Mono {
			most := measureJump(cfg.Drift, j.direction, base, b.last).most
			// Over the time by which its interval is longer, the witness's own drift may have cancelled a part of the jump.
			longer := clock.Elapsed(base.Asked, j.from.Asked) + clock.Elapsed(j.to.Heard, b.last.Heard)
			if most < j.least/2 && most+cfg.Drift.Allowance(longer)-cfg.Drift.Floor < j.least {
				return clockAnswer{verdict: agrees, final: true}
			}
		}
		// A witness that was first read later may have missed a pause of any length. It is believed only about a small jump.
		if base.Asked.Mono <= j.from.Heard.Mono || cfg.isSmallJump(j) {
			a.verdict = steady
		}
		if b.last.roundTrip() > 2*base.roundTrip()+offsetGrain {
			a.final = false // slow for this node, as under load: the next reading may be better
		}
	}
	return a
}

// tally is the count of an inquiry's answers.
type clockTally struct {
	agree, deviate int
	sound          int  // witnesses that show no jump and are not excluded
	complete       bool // no more answers will come in time
}

// outcome is how an inquiry ends. Unless the wrong clock is ours, this pool excludes the suspect for guard + F.
type crossCheckOutcome uint8

const (
	outcomePending      crossCheckOutcome = iota
	blameNobody                           // nobody is blamed
	blameSuspectLocally                   // the suspect is reported
	blameSuspect                          // and it loses its vote for all clients
	blameOurClock                         // we correct our clock, and pause new locks, see ownFault
)

// ourError returns by how much our own clock was wrong at most: a smaller correction would let locks outlive their keys. Each node that
// deviates gives an upper bound; the lowest one counts, unless another node proves more. The host must be locked.
func (check *crossCheck) ourError() time.Duration {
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

// outcome returns whose clock is wrong.
func (t clockTally) outcome(majority int, repeated bool) crossCheckOutcome {
	switch {
	case t.deviate >= majority:
		return blameOurClock
	case t.agree >= majority:
		return blameSuspect
	case !t.complete:
		return outcomePending
	case t.agree > t.deviate:
		return blameSuspect
	case t.agree > 0:
		return blameSuspectLocally
	case t.sound >= majority, repeated:
		return blameNobody // without the suspect nobody would doubt our clock, and one node must not stop the pool
	}
	return blameOurClock // to believe that costs locks; not to believe it may cost their safety
}
