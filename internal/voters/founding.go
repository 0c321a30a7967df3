package voters

import (
	"slices"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// The quorums of pools with different lists need not share a node: [A] and [A, B, C] can both have one. So a foreign marker concerns the
// whole pool, not only its node. internal/model/marker_founding.go finds two owners without each of these rules.
//
// A pool founds the keyspace if none of its nodes votes under its settings.
//
//  1. A founder hears all nodes before it writes. If one votes under other settings, it writes nothing.
//  2. It leaves a foreign nonce to its clients for the longer of both waits, and writes nothing meanwhile. Then it replaces it.
//  3. It gives the first vote when every node in reach has its marker, and no foreign one was seen for a whole wait.
//  4. A pool whose majority votes takes foreign nodes back.
//  5. Where foreign locks may be held, nobody takes a new lock for the longer wait: the quarantine. The nonce's note tells other processes.
//
// One more rule is for availability. A founder claims no node and gives no vote while it lacks a quorum of servers that could vote. It
// would get no lock, its list may well be wrong, and its markers would shut the right clients out.

// ruling is what a voter may do with a marker that is not our vote.
type ruling struct {
	action action
	why    error         // why not more, if an operator should know
	note   protocol.Note // takeOver: for our nonce
	until  clock.Mono    // nonceOnly: no vote before then, if that is known
}

func (r ruling) forbidsWrites() bool { return r.action == listen || r.action == keepOut }

type action uint8

const (
	proceed   action = iota // whatever brings the node to its vote
	nonceOnly               // the same, but no vote yet
	listen                  // nothing, until the other nodes have answered
	keepOut                 // nothing
	takeOver                // replace the foreign marker by our nonce
)

const (
	reasonUnheard  = reason.Text("no node votes yet: all have to answer or time out first")
	reasonTooFew   = reason.Text("no node votes yet: a quorum of different servers has to answer and be able to vote first")
	reasonDisputed = reason.Text("no node votes yet, and another one may have served clients with other settings: their locks have to expire first")
)

// Conflict is why a pool gets no lock beside clients with other settings.
type Conflict struct {
	Why   error
	Final bool // it lasts until an operator acts
}

// Quarantine returns for how long no new lock may be taken, because clients with other settings may hold some; 0 if there is no such time.
func (vs *Voters) Quarantine() time.Duration {
	until := vs.quarantined.Load()
	if until == 0 {
		return 0
	}
	return max(0, until.Sub(vs.Clock.Mono()))
}

// Conflict returns why clients with other settings keep this pool from new locks; nil if they do not.
func (vs *Voters) Conflict() *Conflict {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	if vs.claims.unguarded() {
		return &Conflict{Why: reasonUnguarded, Final: true}
	}
	if i := vs.claims.dissenter(); i >= 0 {
		return &Conflict{Why: reason.Format("node %s: %v", vs.Nodes[i], vs.objection(i, vs.claims[i])), Final: true}
	}
	left := vs.Quarantine()
	if left <= 0 {
		return nil
	}
	if i := vs.claims.rival(); i >= 0 { // it has not been taken over yet, or cannot be
		return &Conflict{Why: reason.Format("clients with other settings may hold locks on node %s: %v", vs.Nodes[i], vs.objection(i, vs.claims[i]))}
	}
	return &Conflict{Why: quarantineError(left)}
}

func quarantineError(left time.Duration) error {
	return reason.Format("clients with other settings may hold locks on these nodes: no new lock for another %v; stop those clients", Readable(left))
}

// disagrees returns the reason of a node that has no vote because of node i.
func (vs *Voters) disagrees(i int) error {
	return reason.Format("no vote while node %s belongs to clients with other settings", vs.Nodes[i])
}

// setClaim stores what node i shows now.
func (vs *Voters) setClaim(i int, c claim) {
	vs.mu.Lock()
	if vs.claims[i].guard == protocol.GuardOn { // a server that loses its data keeps its clients
		c.guard = protocol.GuardOn
	}
	changed := vs.claims[i] != c
	vs.allowForLocked(i) // the last claim may have been good until this moment
	if changed {
		vs.foreignUntil = max(vs.foreignUntil, vs.claims[i].quarantineEnd())
	}
	vs.claims[i] = c
	vs.allowForLocked(i)
	vs.mu.Unlock()
	if changed {
		vs.wake()
	}
}

// backdate stores that node i had its nonce before this pool saw it.
func (vs *Voters) backdate(i int, since clock.Mono) {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	vs.claims[i].since = since
	vs.allowForLocked(i)
}

// allowForLocked makes the pool wait for the foreign locks that may be held under node i's claim. vs.mu must be held.
func (vs *Voters) allowForLocked(i int) {
	c := vs.claims[i]
	if c.kind == foreignVote || c.kind == foreignNonce && vs.Clock.Mono() < vs.abandonedAtLocked() {
		vs.disputed = max(vs.disputed, vs.Clock.Mono().Add(max(vs.watch, vs.foreignLocksLocked(i))))
	}
	if vs.claims.isRivalQuorum(i) {
		vs.foreignUntil = max(vs.foreignUntil, vs.Clock.Mono().Add(vs.longerWait(c)))
	}
	until := vs.foreignUntil
	for _, each := range vs.claims {
		until = max(until, each.quarantineEnd())
	}
	vs.quarantined.Store(until)
}

// quarantineEnd returns until when the note of our nonce forbids new locks; monotonic. It is 0 if there is no such note.
func (c claim) quarantineEnd() clock.Mono {
	if c.kind != ownNonce || c.note.Quarantine == 0 {
		return 0
	}
	return c.since.Add(c.note.Quarantine)
}

// foreignLocksLocked returns how long locks may outlast node i's foreign marker. A pool renews its locks under its nonce, too,
// and until its next inspection under ours. vs.mu must be held.
func (vs *Voters) foreignLocksLocked(i int) time.Duration {
	switch c, rival := vs.claims[i], vs.claims.isRivalQuorum(i); {
	case c.kind == foreignNonce && (rival || c.terms.Nodes == 1 && vs.claims.founding()):
		return vs.longerWait(c) + inspectOthers + vs.Timeout
	case rival:
		return vs.longerWait(c)
	}
	return 0
}

// longerWait returns our wait, or that of a foreign claim if it is longer.
func (vs *Voters) longerWait(c claim) time.Duration {
	return max(vs.watch, vs.waitOf(c.terms), c.note.Quarantine)
}

// rule decides what may be done with node i's marker, which is not our vote in this run.
func (vs *Voters) rule(i int) ruling {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	c := vs.claims[i]
	switch why := vs.objection(i, c); {
	case vs.claims.unguarded():
		return ruling{action: keepOut, why: reasonUnguarded}
	case why != nil && vs.mayTakeOverLocked(i):
		return ruling{action: takeOver, why: why, note: protocol.Note{Quarantine: max(vs.foreignLocksLocked(i), vs.Quarantine())}}
	case c.kind == foreignNonce && vs.Clock.Mono() >= vs.abandonedAtLocked() && vs.foundsWithoutQuorumLocked(i):
		return ruling{action: keepOut, why: reason.Format("%v. Besides, %v", why, reasonTooFew)}
	case c.kind == foreignNonce:
		return ruling{action: keepOut, why: reason.Format("%v. If those clients are gone, this pool takes the node over in %v",
			why, Readable(vs.abandonedAtLocked().Sub(vs.Clock.Mono())))}
	case why != nil:
		return ruling{action: keepOut, why: why}
	case vs.claims.founding():
		return vs.firstSlotLocked(i, vs.ruleFounderLocked(i))
	}
	return vs.firstSlotLocked(i, ruling{action: proceed})
}

// ruleFounderLocked is rule for a founder's node that is not foreign. vs.mu must be held.
func (vs *Voters) ruleFounderLocked(i int) ruling {
	c, now := vs.claims[i], vs.Clock.Mono()
	partly := c.kind == clearedForUs && c.note.Nodes > 0 && c.note.Nodes < len(vs.nodes) // Init does not speak for all nodes

	// A node that hangs is waited for until its dial times out. After Init, where a caller waits for a lock at once, for a node timeout.
	if !vs.allHeardLocked(i) && (c.kind != clearedForUs || partly || now < c.since.Add(vs.Timeout)) {
		return ruling{action: listen, why: reasonUnheard}
	}
	r := ruling{action: proceed}
	for j, other := range vs.claims {
		switch {
		case other.dissents(), other.kind == foreignNonce && now < vs.abandonedAtLocked():
			return ruling{action: keepOut, why: vs.disagrees(j)}
		case vs.nodes[j].state != waiting:
		case other.kind == unclaimed: // our nonce is on its way there, and may come second
			r.action = nonceOnly
		case other.kind == ownNonce && partly:
			r = ruling{action: nonceOnly, why: reasonDisputed, until: other.since.Add(vs.watch)}
		}
	}
	if vs.foundsWithoutQuorumLocked(i) {
		r = ruling{action: listen, why: reasonTooFew, until: now.Add(vs.watch)}
		if c.settings == vs.settings { // the node is ours already, and its wait may have to begin anew
			r.action = nonceOnly
		}
		return r
	}
	if until := max(vs.disputed, vs.quarantined.Load()); now < until {
		r = ruling{action: nonceOnly, why: reasonDisputed, until: until}
	}
	return r
}

// foundsWithoutQuorumLocked returns whether this pool is a founder for which too few nodes could vote, node i included. A second name of a
// server is away or unfit, so each server counts once. vs.mu must be held.
func (vs *Voters) foundsWithoutQuorumLocked(i int) bool {
	able := 0
	for j, c := range vs.claims {
		if s := vs.nodes[j].state; j == i || s == waiting || s == unfit && c.kind == foreignNonce && c.fit {
			able++
		}
	}
	return vs.claims.founding() && able < vs.Need
}

// mayTakeOverLocked returns whether our nonce may replace the marker of node i, which is not ours. vs.mu must be held.
func (vs *Voters) mayTakeOverLocked(i int) bool {
	vote, _, _ := vs.countLocked()
	established := min(vote, vs.claims.count(ownVote)) >= vs.majority
	switch c := vs.claims[i]; {
	case c.kind == damaged, c.kind == unknownFormat:
		return false
	case c.kind != foreignNonce:
		return established && vs.allHeardLocked(i) // or else we could miss that the foreign votes are a quorum
	case established:
		return true
	case vs.claims.dissenter() >= 0, !vs.allHeardLocked(i):
		return false
	case vs.foundsWithoutQuorumLocked(i):
		return false
	case !vs.claims.founding() && !slices.ContainsFunc(vs.claims, claim.dissents) && vs.longerWait(c) == vs.watch:
		return true // left alone, it would become a vote together with our own nonces
	}
	return vs.Clock.Mono() >= vs.abandonedAtLocked()
}

// abandonedAtLocked returns when the foreign nonces count as abandoned: their clients would have made votes of them by then. Two founders
// may wait for each other. Then the one whose settings sort first acts first, and its new nonce makes the other wait again. vs.mu must be held.
func (vs *Voters) abandonedAtLocked() (at clock.Mono) {
	for _, c := range vs.claims {
		if c.kind != foreignNonce {
			continue
		}
		grace := 2 * (inspectOthers + vs.Timeout)
		if c.settings < vs.settings {
			grace *= 2
		}
		at = max(at, c.since.Add(vs.longerWait(c)+grace))
	}
	return at
}

// allHeardLocked returns whether all nodes but node i have answered or timed out. vs.mu must be held.
func (vs *Voters) allHeardLocked(i int) bool {
	for j := range vs.nodes {
		if n := &vs.nodes[j]; j != i && (n.state == unseen || n.reconnecting) {
			return false
		}
	}
	return true
}
