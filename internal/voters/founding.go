package voters

import (
	"slices"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// The quorums of pools with different lists need not share a node: [A] and [A, B, C] can both have one. So a foreign marker concerns the
// whole pool, not only its node. integration/model/marker_founding.go finds two owners without each of these rules.
//
// A pool founds the keyspace if none of its nodes votes under its settings.
//
//  1. A founder hears all nodes before it writes. If one votes under other settings, it writes nothing.
//  2. It leaves a foreign nonce to its clients for the longer of both waits, and writes nothing meanwhile. Then it replaces it.
//  3. It gives the first vote when every node in reach has its marker, and no foreign one was seen for a whole wait.
//  4. A pool whose majority votes takes foreign nodes back.
//  5. Where foreign locks may be held, nobody takes a new lock for the longer wait: the quarantine. The nonce's note tells other processes.
//
// One more rule is for availability. A founder marks no node and gives no vote while it lacks a quorum of servers that could vote. It
// would get no lock, its list may well be wrong, and its markers would shut the right clients out.

// founding applies these rules. It knows whose marker each node has, and for how long foreign locks may be held.
type founding struct {
	rules *rules
	table *table

	quarantined clock.AtomicMono // until then no new locks; written under table.mu

	// Guarded by table.mu.
	owners       owners     // the last that each node showed, also if it is away by now
	disputed     clock.Mono // until then a founder gives no vote
	foreignUntil clock.Mono // the part of quarantined that no stamp can shorten
	sightings    int        // how often a node has begun to show clients without a guard
	reread       []int      // by node: sightings, when its last inspection left
}

func newFounding(r *rules, t *table) *founding {
	return &founding{rules: r, table: t, owners: make(owners, len(r.Nodes)), reread: make([]int, len(r.Nodes))}
}

// ownersLocked returns the owner of each node. The caller must not change them.
func (f *founding) ownersLocked() owners { return f.owners }

// forgetLocked is for a node whose server has passed to another node. A foreign owner stays, because its locks may still be held.
func (f *founding) forgetLocked(i int) {
	if !f.owners[i].isForeign() {
		f.owners[i] = owner{}
	}
}

// permission is what a voter may do with a marker that is not our vote.
type permission struct {
	action action
	why    error         // why not more, if an operator should know
	note   protocol.Note // takeOver: for our nonce
	until  clock.Mono    // nonceOnly: no vote before then, if that is known
}

func (p permission) forbidsWrites() bool { return p.action == awaitOthers || p.action == keepOut }

type action uint8

const (
	proceed     action = iota // whatever brings the node to its vote
	nonceOnly                 // the same, but no vote yet
	awaitOthers               // nothing, until the other nodes have answered
	keepOut                   // nothing
	takeOver                  // replace the foreign marker by our nonce
)

const (
	reasonUnheard  = reason.Symptom("no node votes yet: all have to answer or time out first")
	reasonTooFew   = reason.Symptom("no node votes yet: a quorum of different servers has to answer and be able to vote first")
	reasonDisputed = reason.Text("no node votes yet, and another one may have served clients with other settings: their locks have to expire first")
)

// Conflict is why a pool gets no lock beside clients with other settings.
type Conflict struct {
	Why   error
	Final bool // it lasts until an operator acts
}

// quarantine returns for how long no new lock may be taken, because clients with other settings may hold some; 0 if there is no such time.
func (f *founding) quarantine() time.Duration {
	until := f.quarantined.Load()
	if until == 0 {
		return 0
	}
	return max(0, until.Sub(f.rules.Clock.Mono()))
}

// conflict returns why clients with other settings keep this pool from new locks; nil if they do not.
func (f *founding) conflict() *Conflict {
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	if f.owners.unguarded() {
		return &Conflict{Why: reasonUnguarded, Final: true}
	}
	if i := f.owners.firstVeto(); i >= 0 {
		return &Conflict{Why: reason.Format("node %s: %v", f.rules.Nodes[i], f.rules.objection(i, f.owners[i])), Final: true}
	}
	left := f.quarantine()
	if left <= 0 {
		return nil
	}
	if i := f.owners.rival(); i >= 0 { // it has not been taken over yet, or cannot be
		return &Conflict{Why: reason.Format("clients with other settings may hold locks on node %s: %v", f.rules.Nodes[i], f.rules.objection(i, f.owners[i]))}
	}
	return &Conflict{Why: quarantineError(left)}
}

func quarantineError(left time.Duration) error {
	return reason.Format("clients with other settings may hold locks on these nodes: no new lock for another %v; stop those clients", Readable(left))
}

// disagrees returns the reason of a node that has no vote because of node i.
func (f *founding) disagrees(i int) error {
	return reason.Format("no vote while node %s belongs to clients with other settings", f.rules.Nodes[i])
}

// setOwner stores what node i shows now.
func (f *founding) setOwner(i int, o owner) {
	f.table.mu.Lock()
	if f.owners[i].guard == protocol.GuardOn { // a server that loses its data keeps its clients
		o.guard = protocol.GuardOn
	}
	if o.guard == protocol.GuardOff && f.owners[i].guard != protocol.GuardOff {
		f.sightings++
	}
	changed := f.owners[i] != o
	f.extendWaitsLocked(i) // the last owner may have taken locks until this moment
	if changed {
		f.foreignUntil = max(f.foreignUntil, f.owners[i].quarantineEnd())
	}
	f.owners[i] = o
	f.extendWaitsLocked(i)
	f.table.mu.Unlock()
	if changed {
		f.table.wake()
	}
}

// backdate stores that node i had its nonce before this pool saw it.
func (f *founding) backdate(i int, since clock.Mono) {
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	f.owners[i].since = since
	f.extendWaitsLocked(i)
}

// extendWaitsLocked makes the pool wait for the foreign locks that may be held under node i's marker.
func (f *founding) extendWaitsLocked(i int) {
	o := f.owners[i]
	if o.kind == foreignVote || o.kind == foreignNonce && f.rules.Clock.Mono() < f.abandonedAtLocked() {
		f.disputed = max(f.disputed, f.rules.Clock.Mono().Add(max(f.rules.restartDelay, f.foreignLocksLocked(i))))
	}
	if f.owners.isRivalQuorum(i) {
		f.foreignUntil = max(f.foreignUntil, f.rules.Clock.Mono().Add(f.longerWait(o)))
	}
	until := f.foreignUntil
	for _, each := range f.owners {
		until = max(until, each.quarantineEnd())
	}
	f.quarantined.Store(until)
}

// foreignLocksLocked returns how long locks may outlast node i's foreign marker. A pool renews its locks under its nonce, too,
// and until its next inspection under ours.
func (f *founding) foreignLocksLocked(i int) time.Duration {
	switch o, rival := f.owners[i], f.owners.isRivalQuorum(i); {
	case o.kind == foreignNonce && (rival || o.terms.Nodes == 1 && f.owners.isFounding()):
		return f.longerWait(o) + inspectOthers + f.rules.Timeout
	case rival:
		return f.longerWait(o)
	}
	return 0
}

// longerWait returns our wait, or that of a foreign owner if it is longer.
func (f *founding) longerWait(o owner) time.Duration {
	return max(f.rules.restartDelay, f.rules.waitOf(o.terms), o.note.Quarantine)
}

// permission decides what may be done with node i's marker, which is not our vote in this run.
func (f *founding) permission(i int) permission {
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	o := f.owners[i]
	switch why := f.rules.objection(i, o); {
	case f.owners.unguarded():
		return permission{action: keepOut, why: reasonUnguarded}
	case o.guard == protocol.GuardOff && f.awaitsRereadsLocked():
		return permission{action: awaitOthers, why: reasonUnheard}
	case why != nil && f.mayTakeOverLocked(i):
		return permission{action: takeOver, why: why, note: protocol.Note{Quarantine: max(f.foreignLocksLocked(i), f.quarantine())}}
	case o.kind == foreignNonce && f.rules.Clock.Mono() >= f.abandonedAtLocked() && f.foundsWithoutQuorumLocked(i):
		return permission{action: keepOut, why: reason.Format("%v. Besides, %v", why, reasonTooFew)}
	case o.kind == foreignNonce:
		return permission{action: keepOut, why: reason.Format("%v. If those clients are gone, this pool takes the node over in %v",
			why, Readable(f.abandonedAtLocked().Sub(f.rules.Clock.Mono())))}
	case why != nil:
		return permission{action: keepOut, why: why}
	case f.owners.isFounding():
		return f.firstSlotLocked(i, f.asFounderLocked(i))
	}
	return f.firstSlotLocked(i, permission{action: proceed})
}

// asFounderLocked is permission for a founder's node that is not foreign.
func (f *founding) asFounderLocked(i int) permission {
	o, now := f.owners[i], f.rules.Clock.Mono()
	partly := o.kind == clearedForUs && o.note.Nodes > 0 && o.note.Nodes < len(f.table.nodes) // Init does not speak for all nodes

	// A node that hangs is waited for until its dial times out. After Init, where a caller waits for a lock at once, for a node timeout.
	if !f.table.allHeardLocked(i) && (o.kind != clearedForUs || partly || now < o.since.Add(f.rules.Timeout)) {
		return permission{action: awaitOthers, why: reasonUnheard}
	}
	p := permission{action: proceed}
	for j, other := range f.owners {
		switch {
		case other.vetoes(), other.kind == foreignNonce && now < f.abandonedAtLocked():
			return permission{action: keepOut, why: f.disagrees(j)}
		case f.table.nodes[j].state != waiting:
		case other.kind == unowned: // our nonce is on its way there, and may come second
			p.action = nonceOnly
		case other.kind == ownNonce && partly:
			p = permission{action: nonceOnly, why: reasonDisputed, until: other.since.Add(f.rules.restartDelay)}
		}
	}
	if f.foundsWithoutQuorumLocked(i) {
		p = permission{action: awaitOthers, why: reasonTooFew, until: now.Add(f.rules.restartDelay)}
		if o.settings == f.rules.settings { // the node is ours already, and its wait may have to begin anew
			p.action = nonceOnly
		}
		return p
	}
	if until := max(f.disputed, f.quarantined.Load()); now < until {
		p = permission{action: nonceOnly, why: reasonDisputed, until: until}
	}
	return p
}

// foundsWithoutQuorumLocked returns whether this pool is a founder for which too few nodes could vote, node i included. A second name of a
// server is away or unfit, so each server counts once.
func (f *founding) foundsWithoutQuorumLocked(i int) bool {
	able := 0
	for j, o := range f.owners {
		if s := f.table.nodes[j].state; j == i || s == waiting || s == unfit && o.kind == foreignNonce && o.fit {
			able++
		}
	}
	return f.owners.isFounding() && able < f.rules.Need
}

// mayTakeOverLocked returns whether our nonce may replace the marker of node i, which is not ours.
func (f *founding) mayTakeOverLocked(i int) bool {
	vote, _, _ := f.table.countLocked()
	established := min(vote, f.owners.count(ownVote)) >= f.rules.majority
	switch o := f.owners[i]; {
	case o.kind == damaged, o.kind == unknownFormat:
		return false
	case o.kind != foreignNonce:
		return established && f.table.allHeardLocked(i) // or else we could miss that the foreign votes are a quorum
	case established:
		return true
	case f.owners.firstVeto() >= 0, !f.table.allHeardLocked(i):
		return false
	case f.foundsWithoutQuorumLocked(i):
		return false
	case !f.owners.isFounding() && !slices.ContainsFunc(f.owners, owner.vetoes) && f.longerWait(o) == f.rules.restartDelay:
		return true // left alone, it would become a vote together with our own nonces
	}
	return f.rules.Clock.Mono() >= f.abandonedAtLocked()
}

// abandonedAtLocked returns when the foreign nonces count as abandoned: their clients would have made votes of them by then. Two founders
// may wait for each other. Then the one whose settings sort first acts first, and its new nonce makes the other wait again.
func (f *founding) abandonedAtLocked() (at clock.Mono) {
	for _, o := range f.owners {
		if o.kind != foreignNonce {
			continue
		}
		grace := 2 * (inspectOthers + f.rules.Timeout)
		if o.settings < f.rules.settings {
			grace *= 2
		}
		at = max(at, o.since.Add(f.longerWait(o)+grace))
	}
	return at
}

// firstSlotLocked applies rule 4 of slot.go. Pools with different numbers of votes share only the first slot, so that is where they meet,
// and its timeout is no reason to go on without it.
func (f *founding) firstSlotLocked(i int, p permission) permission {
	if p.action != proceed || f.rules.Slot(i).Vote == 0 || f.owners.count(ownVote) > 0 {
		return p
	}
	p.action = nonceOnly
	switch first := &f.table.nodes[0]; {
	case first.state == away, first.state == unfit:
		p.why, p.until = reasonFirstSlot, max(p.until, f.rules.Clock.Mono().Add(f.rules.restartDelay))
	case f.owners[0].kind == ownNonce && f.owners[i].kind == clearedForUs:
		p.why, p.until = reasonFirstSlot, max(p.until, first.until)
	}
	return p
}

// stampUse decides about the stamp of node i, whose server has this standing.
func (f *founding) stampUse(i int, s standing) stampUse {
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	kind := f.owners[i].kind
	switch {
	case kind != foreignNonce && (kind != ownNonce || s != hasNonce), f.rules.Guard == 0:
		return leaveStamp
	case f.owners.isFounding() && !f.table.allHeardLocked(i), kind == foreignNonce && f.owners.firstVeto() >= 0:
		return leaveStamp
	case kind == ownNonce && f.owners.isFounding() && slices.ContainsFunc(f.owners, owner.isForeign):
		return eraseStamp // a founder's wait begins when the foreign marker is gone, and the next process may not see it
	}
	return useStamp
}
