package voters

import (
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/reason"
)

// clockCheck finds out whose clock is wrong after that of one node, the suspect, has jumped. The other nodes are its witnesses: a fault of our
// own clock shows on all of them. One check is open at a time.
type clockCheck struct {
	number   uint64 // how many came before it; set by openCheck, then read-only, like the fields below
	suspect  int
	jump     jump
	repeated bool // the jump is small, and the suspect is still excluded by an earlier check
	deadline clock.Mono
	timer    *time.Timer // ends it then, even if no node is connected

	answers []answer // by node; guarded by Voters.mu
	outcome outcome  // set before Voters.checks counts it, then read-only
}

// checkTimeouts is how many node timeouts a check may take. A witness may have to finish a batch, its proof and an inspection before it reads
// its clock.
const checkTimeouts = 4

// answer is what one node's clock says in a check.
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

// outcome is how a check ends. Unless the wrong clock is ours, this pool excludes the suspect for guard + F.
type outcome uint8

const (
	pending        outcome = iota
	undecided              // nobody is blamed
	probablyTheirs         // the suspect is reported
	theirs                 // and it loses its vote for all clients
	ours                   // we correct our clock, and pause new locks, see ownFault
)

// clockFault says why a node is excluded.
type clockFault struct {
	jump     jump
	reported outcome // the most certain one that the operator knows
}

func (f clockFault) Error() string {
	by := f.jump.least.Round(time.Millisecond).String()
	if f.jump.direction == ahead {
		return "its clock went ahead of ours by " + by
	}
	return "its clock fell behind ours by " + by
}

// isSmall returns whether a witness may be too far away to refute a jump. That takes twice its uncertainty, which is two round trips.
func (vs *Voters) isSmall(j jump) bool { return j.excess <= 4*vs.Timeout }

// exclude takes a node's vote away in this pool, unless a check has settled the jump since it was read.
func (vs *Voters) exclude(i int, j jump) {
	now := vs.Clock.Mono()
	vs.mu.Lock()
	defer vs.mu.Unlock()
	if n := &vs.nodes[i]; !n.compare {
		earlier, _ := n.clockFault.(clockFault)
		n.excluded, n.clockFault = now.Add(vs.watch), clockFault{j, earlier.reported}
	}
}

// openCheck opens a check of node i. It returns nil if the jump is settled or has to wait.
func (vs *Voters) openCheck(i int, j jump) *clockCheck {
	now := vs.Clock.Mono()
	vs.mu.Lock()
	n := &vs.nodes[i]
	repeated := now < n.quietUntil && vs.isSmall(j)
	// A wrong rate jumps again and again. Checks without a pause would delay the requests to all other nodes.
	lastCheck := n.quietUntil.Add(-vs.watch)
	if n.compare || vs.check.Load() != nil || repeated && now.Sub(lastCheck) < 3*vs.MaxClockAge() {
		vs.mu.Unlock()
		return nil
	}
	check := &clockCheck{number: vs.checks.Load(), suspect: i, jump: j, repeated: repeated, deadline: now.Add(checkTimeouts * vs.Timeout),
		answers: make([]answer, len(vs.nodes))}
	check.answers[i] = answer{deviates, j, true}
	check.timer = time.AfterFunc(check.deadline.Sub(now), func() { vs.expireCheck(check) })
	vs.check.Store(check)
	vs.mu.Unlock()
	vs.wake()
	return check
}

// expireCheck ends a check at its deadline by the pool's clock, which may lag behind a timer.
func (vs *Voters) expireCheck(check *clockCheck) {
	left := check.deadline.Sub(vs.Now().Mono)
	vs.closeCheck(check)
	if vs.check.Load() == check {
		check.timer.Reset(left)
	}
}

// testify returns what a witness's readings say about the suspect's jump. Only two that enclose the jump can refute it:
//
//	suspect              |-- from --|     jump     |-- to --|
//	witness   |-- base --|                                  |-- last --|
func (vs *Voters) testify(b *baselines, check *clockCheck) answer {
	j, own := check.jump, b.unsettled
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
			most := measure(vs.Drift, j.direction, base, b.last).most
			// Over the time by which its interval is longer, the witness's own drift may have cancelled a part of the jump.
			longer := clock.Elapsed(base.Asked, j.from.Asked) + clock.Elapsed(j.to.Heard, b.last.Heard)
			if most < j.least/2 && most+vs.Drift.Allowance(longer)-vs.Drift.Floor < j.least {
				return answer{verdict: agrees, final: true}
			}
		}
		// A witness that was first read later may have missed a pause of any length. It is believed only about a small jump.
		if base.Asked.Mono <= j.from.Heard.Mono || vs.isSmall(j) {
			a.verdict = steady
		}
		if b.last.width() > 2*base.width()+grain {
			a.final = false // slow for this node, as under load: the next reading may be better
		}
	}
	return a
}

func (vs *Voters) answerCheck(check *clockCheck, i int, a answer) {
	vs.mu.Lock()
	if !check.answers[i].final || a.verdict == agrees || a.jump.proven() {
		check.answers[i] = a
	}
	vs.mu.Unlock()
	vs.closeCheck(check)
}

// closeCheck ends a check if its outcome is certain, or if no more answers will come in time.
func (vs *Voters) closeCheck(check *clockCheck) {
	now := vs.Clock.Mono()
	vs.mu.Lock()
	result := vs.countAnswersLocked(check, now).outcome(vs.majority, check.repeated)
	if result == pending || !vs.check.CompareAndSwap(check, nil) {
		vs.mu.Unlock()
		return
	}
	check.timer.Stop()
	check.outcome = result
	vs.checks.Add(1)
	if result == ours {
		by := check.ourError()
		how, missed := "stood still for", by
		if check.jump.direction == behind {
			how, missed = "went ahead by", 0
		}
		vs.blameOurClockLocked(check, now, missed)
		vs.mu.Unlock()
		vs.Pool.ClockMissed(missed)
		vs.Pool.Report(Event{Kind: ClockWrong, Why: reason.Format("our own clock %s %v, by most of the nodes' clocks", how, by.Round(time.Millisecond))})
	} else {
		event, isNews := vs.settleSuspectLocked(check, now)
		vs.mu.Unlock()
		if isNews {
			vs.Pool.Report(event)
		}
	}
	vs.wake()
}

// testimony is the count of a check's answers.
type testimony struct {
	agree, deviate int
	sound          int  // witnesses that show no jump and are not excluded
	complete       bool // no more answers will come in time
}

// countAnswersLocked counts the answers so far. vs.mu must be held.
func (vs *Voters) countAnswersLocked(check *clockCheck, now clock.Mono) testimony {
	t := testimony{complete: true}
	for i, a := range check.answers {
		n := &vs.nodes[i]
		switch {
		case a.verdict == agrees:
			t.agree++
			t.sound++
		case a.verdict == deviates:
			t.deviate++
		case a.verdict == steady && now >= n.excluded, n.state == unseen: // no lock rests on one that was never connected
			t.sound++
		}
		if !a.final && n.state != unseen && n.state != away && now < check.deadline {
			t.complete = false
		}
	}
	return t
}

// outcome returns whose clock is wrong.
func (t testimony) outcome(majority int, repeated bool) outcome {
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
	return ours // believing that costs locks; not believing it may cost their safety
}

// settleSuspectLocked excludes the suspect of a check that has ended, and returns what to tell the operator. vs.mu must be held.
func (vs *Voters) settleSuspectLocked(check *clockCheck, now clock.Mono) (_ Event, isNews bool) {
	n := &vs.nodes[check.suspect]
	if check.jump.acrossRuns { // another machine has another clock, which has expired no key
		n.excluded, n.clockFault, n.compare = 0, nil, true
		return Event{}, false
	}
	known := pending
	if earlier, ok := n.clockFault.(clockFault); ok && now < n.quietUntil {
		known = earlier.reported
	}
	fault := clockFault{check.jump, max(known, min(check.outcome, probablyTheirs))}
	n.excluded, n.quietUntil, n.clockFault = now.Add(vs.watch), now.Add(vs.watch), fault
	n.revoked, n.compare = n.revoked || check.outcome == theirs, true

	event := Event{Kind: ClockWrong, Node: vs.Nodes[check.suspect], Why: reason.Text(fault.Error())}
	if check.outcome == undecided {
		event.Kind = Advice
		event.Why = reason.Format("%v, and the other nodes cannot tell which clock is wrong: this pool does without its vote for %v. "+
			"Check the time synchronisation of both machines", fault, Readable(vs.watch))
	}
	return event, fault.reported > known
}

// ourError returns by how much our own clock was wrong at most: a smaller correction would let locks outlive their keys. Each node that
// deviates gives an upper bound; the lowest one counts, unless another node proves more. Voters.mu must be held.
func (check *clockCheck) ourError() time.Duration {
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
