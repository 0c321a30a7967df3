package clockcheck

import (
	"time"

	"github.com/redlock/redlock/internal/clock"
)

// inquiry finds out whose clock is wrong after that of one node, the suspect, has jumped. The other nodes are its witnesses: a fault of our
// own clock shows on all of them.
type inquiry struct {
	number   uint64 // how many came before it; set by Arbiter.open, then read-only, like the fields below
	suspect  int
	jump     jump
	repeated bool // the jump is small, and the suspect is still excluded by an earlier inquiry
	deadline clock.Mono
	timer    *time.Timer // ends it then, even if no node is connected

	answers []answer // by node; guarded by the host's mutex
	outcome outcome  // set before Arbiter.closed counts the inquiry, then read-only
}

// inquiryTimeouts is how many node timeouts an inquiry may take. A witness may have to finish a batch, its proof and an inspection before it reads
// its clock.
const inquiryTimeouts = 4

// answer is what one node's clock says in an inquiry.
type answer struct {
	verdict verdict
	jump    jump // its own, if it has one
	final   bool // another reading would say no more
}

type verdict uint8

const (
	cannotTell verdict = iota // it was not read before and after the suspect's jump, or it jumped in another way
	steady                    // it shows no jump, but its round trips could hide one of that size
	agrees                    // with our clock: it did not deviate by half as much
	deviates                  // from our clock alike
)

// isSmall returns whether a witness may be too far away to refute a jump. That takes twice its uncertainty, which is two round trips.
func (c *Config) isSmall(j jump) bool { return j.excess <= 4*c.Timeout }

// answerBy returns what a witness's readings say about the suspect's jump. Only two that enclose the jump can refute it:
//
//	suspect              |-- from --|     jump     |-- to --|
//	witness   |-- base --|                                  |-- last --|
func (c *Config) answerBy(b *baselines, j jump) answer {
	own := b.unsettled
	after := b.last.Asked.Mono >= j.to.Heard.Mono
	switch {
	case own.proven() && own.resembles(j):
		return answer{deviates, own, true}
	case own.proven() || !after:
		return answer{cannotTell, own, after}
	}
	a := answer{final: true}
	for _, base := range b.all() {
		if base.Heard.Mono <= j.from.Asked.Mono {
			most := measure(c.Drift, j.direction, base, b.last).most
			// Over the time by which its interval is longer, the witness's own drift may have cancelled a part of the jump.
			longer := clock.Elapsed(base.Asked, j.from.Asked) + clock.Elapsed(j.to.Heard, b.last.Heard)
			if most < j.least/2 && most+c.Drift.Allowance(longer)-c.Drift.Floor < j.least {
				return answer{verdict: agrees, final: true}
			}
		}
		// A witness that was first read later may have missed a pause of any length. It is believed only about a small jump.
		if base.Asked.Mono <= j.from.Heard.Mono || c.isSmall(j) {
			a.verdict = steady
		}
		if b.last.width() > 2*base.width()+grain {
			a.final = false // slow for this node, as under load: the next reading may be better
		}
	}
	return a
}

// tally is the count of an inquiry's answers.
type tally struct {
	agree, deviate int
	sound          int  // witnesses that show no jump and are not excluded
	complete       bool // no more answers will come in time
}

// outcome is how an inquiry ends. Unless the wrong clock is ours, this pool excludes the suspect for guard + F.
type outcome uint8

const (
	pending        outcome = iota
	undecided              // nobody is blamed
	probablyTheirs         // the suspect is reported
	theirs                 // and it loses its vote for all clients
	ours                   // we correct our clock, and pause new locks, see ownFault
)

// ourError returns by how much our own clock was wrong at most: a smaller correction would let locks outlive their keys. Each node that
// deviates gives an upper bound; the lowest one counts, unless another node proves more. The host must be locked.
func (q *inquiry) ourError() time.Duration {
	least, most := time.Duration(0), clock.Forever
	for _, a := range q.answers {
		if a.jump.direction == q.jump.direction {
			least = max(least, a.jump.least)
		}
	}
	for _, a := range q.answers {
		if a.jump.direction == q.jump.direction && a.jump.most >= least {
			most = min(most, a.jump.most)
		}
	}
	return most
}

// outcome returns whose clock is wrong.
func (t tally) outcome(majority int, repeated bool) outcome {
	switch {
	case t.deviate >= majority:
		return ours
	case t.agree >= majority:
		return theirs
	case !t.complete:
		return pending
	case t.agree > t.deviate:
		return theirs
	case t.agree > 0:
		return probablyTheirs
	case t.sound >= majority, repeated:
		return undecided // without the suspect nobody would doubt our clock, and one node must not stop the pool
	}
	return ours // to believe that costs locks; not to believe it may cost their safety
}
