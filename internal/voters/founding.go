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
type settingsCheck struct {
	cfg   *config
	table *nodeTable

	quarantineUntil clock.AtomicMono // until then no new locks; written under table.mu

	// Guarded by table.mu.
	authors           markerAuthors // the last that each node showed, also if it is away by now
	noFirstVoteUntil  clock.Mono    // until then a founder gives no vote
	quarantineFloor   clock.Mono    // the part of quarantined that no stamp can shorten
	unguardedFinds    int           // how often a node has begun to show clients without a guard
	findsAtInspection []int         // by node: sightings, when its last inspection left
}

func newSettingsCheck(cfg *config, t *nodeTable) *settingsCheck {
	return &settingsCheck{cfg: cfg, table: t, authors: make(markerAuthors, len(cfg.Nodes)), findsAtInspection: make([]int, len(cfg.Nodes))}
}

// ownersLocked returns the owner of each node. The caller must not change them.
func (sc *settingsCheck) authorsLocked() markerAuthors { return sc.authors }

// forgetLocked is for a node whose server has passed to another node. A foreign owner stays, because its locks may still be held.
func (sc *settingsCheck) forgetLocked(i int) {
	if !sc.authors[i].isForeign() {
		sc.authors[i] = markerAuthor{}
	}
}

// permission is what a voter may do with a marker that is not our vote.
type writePermission struct {
	action writeAction
	why    error         // why not more, if an operator should know
	note   protocol.Note // takeOver: for our nonce
	until  clock.Mono    // nonceOnly: no vote before then, if that is known
}

func (p writePermission) forbidsWrites() bool { return p.action == awaitOthers || p.action == keepOut }

type writeAction uint8

const (
	proceed     writeAction = iota // whatever brings the node to its vote
	nonceOnly                      // the same, but no vote yet
	awaitOthers                    // nothing, until the other nodes have answered
	keepOut                        // nothing
	takeOver                       // replace the foreign marker by our nonce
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
func (sc *settingsCheck) quarantine() time.Duration {
	until := sc.quarantineUntil.Load()
	if until == 0 {
		return 0
	}
	return max(0, until.Sub(sc.cfg.Clock.Mono()))
}

// conflict returns why clients with other settings keep this pool from new locks; nil if they do not.
func (sc *settingsCheck) conflict() *Conflict {
	sc.table.mu.Lock()
	defer sc.table.mu.Unlock()
	if sc.authors.areUnguarded() {
		return &Conflict{Why: reasonUnguarded, Final: true}
	}
	if i := sc.authors.firstBlocker(); i >= 0 {
		return &Conflict{Why: reason.Format("node %s: %v", sc.cfg.Nodes[i], sc.cfg.whyNotOurs(i, sc.authors[i])), Final: true}
	}
	left := sc.quarantine()
	if left <= 0 {
		return nil
	}
	if i := sc.authors.firstOfForeignQuorum(); i >= 0 { // it has not been taken over yet, or cannot be
		return &Conflict{Why: reason.Format("clients with other settings may hold locks on node %s: %v", sc.cfg.Nodes[i], sc.cfg.whyNotOurs(i, sc.authors[i]))}
	}
	return &Conflict{Why: quarantineError(left)}
}

func quarantineError(left time.Duration) error {
	return reason.Format("clients with other settings may hold locks on these nodes: no new lock for another %v; stop those clients", Readable(left))
}

// disagrees returns the reason of a node that has no vote because of node i.
func (sc *settingsCheck) blockedBy(i int) error {
	return reason.Format("no vote while node %s belongs to clients with other settings", sc.cfg.Nodes[i])
}

// setOwner stores what node i shows now.
func (sc *settingsCheck) setAuthor(i int, author markerAuthor) {
	sc.table.mu.Lock()
	if sc.authors[i].guard == protocol.GuardOn { // a server that loses its data keeps its clients
		author.guard = protocol.GuardOn
	}
	if author.guard == protocol.GuardOff && sc.authors[i].guard != protocol.GuardOff {
		sc.unguardedFinds++
	}
	changed := sc.authors[i] != author
	sc.outlastForeignLocksLocked(i) // the last owner may have taken locks until this moment
	if changed {
		sc.quarantineFloor = max(sc.quarantineFloor, sc.authors[i].quarantineEnd())
	}
	sc.authors[i] = author
	sc.outlastForeignLocksLocked(i)
	sc.table.mu.Unlock()
	if changed {
		sc.table.wake()
	}
}

// backdate stores that node i had its nonce before this pool saw it.
func (sc *settingsCheck) backdate(i int, since clock.Mono) {
	sc.table.mu.Lock()
	defer sc.table.mu.Unlock()
	sc.authors[i].since = since
	sc.outlastForeignLocksLocked(i)
}

// extendWaitsLocked makes the pool wait for the foreign locks that may be held under node i's marker.
func (sc *settingsCheck) outlastForeignLocksLocked(i int) {
	author := sc.authors[i]
	if author.kind == foreignVote || author.kind == foreignNonce && sc.cfg.Clock.Mono() < sc.abandonedAtLocked() {
		sc.noFirstVoteUntil = max(sc.noFirstVoteUntil, sc.cfg.Clock.Mono().Add(max(sc.cfg.restartDelay, sc.foreignLockTimeLocked(i))))
	}
	if sc.authors.inForeignQuorum(i) {
		sc.quarantineFloor = max(sc.quarantineFloor, sc.cfg.Clock.Mono().Add(sc.longerDelay(author)))
	}
	until := sc.quarantineFloor
	for _, each := range sc.authors {
		until = max(until, each.quarantineEnd())
	}
	sc.quarantineUntil.Store(until)
}

// foreignLocksLocked returns how long locks may outlast node i's foreign marker. A pool renews its locks under its nonce, too,
// and until its next inspection under ours.
func (sc *settingsCheck) foreignLockTimeLocked(i int) time.Duration {
	switch author, rival := sc.authors[i], sc.authors.inForeignQuorum(i); {
	case author.kind == foreignNonce && (rival || author.agreement.Nodes == 1 && sc.authors.isBootstrapping()):
		return sc.longerDelay(author) + shortInterval + sc.cfg.BaseTimeout
	case rival:
		return sc.longerDelay(author)
	}
	return 0
}

// longerWait returns our wait, or that of a foreign owner if it is longer.
func (sc *settingsCheck) longerDelay(author markerAuthor) time.Duration {
	return max(sc.cfg.restartDelay, sc.cfg.restartDelayOf(author.agreement), author.note.Quarantine)
}

// permission decides what may be done with node i's marker, which is not our vote in this run.
func (sc *settingsCheck) permission(i int) writePermission {
	sc.table.mu.Lock()
	defer sc.table.mu.Unlock()
	author := sc.authors[i]
	switch why := sc.cfg.whyNotOurs(i, author); {
	case sc.authors.areUnguarded():
		return writePermission{action: keepOut, why: reasonUnguarded}
	case author.guard == protocol.GuardOff && sc.awaitsReinspectionsLocked():
		return writePermission{action: awaitOthers, why: reasonUnheard}
	case why != nil && sc.mayTakeOverLocked(i):
		return writePermission{action: takeOver, why: why, note: protocol.Note{Quarantine: max(sc.foreignLockTimeLocked(i), sc.quarantine())}}
	case author.kind == foreignNonce && sc.cfg.Clock.Mono() >= sc.abandonedAtLocked() && sc.bootstrapLacksQuorumLocked(i):
		return writePermission{action: keepOut, why: reason.Format("%v. Besides, %v", why, reasonTooFew)}
	case author.kind == foreignNonce:
		return writePermission{action: keepOut, why: reason.Format("%v. If those clients are gone, this pool takes the node over in %v",
			why, Readable(sc.abandonedAtLocked().Sub(sc.cfg.Clock.Mono())))}
	case why != nil:
		return writePermission{action: keepOut, why: why}
	case sc.authors.isBootstrapping():
		return sc.requireFirstSlotLocked(i, sc.bootstrapPermissionLocked(i))
	}
	return sc.requireFirstSlotLocked(i, writePermission{action: proceed})
}

// asFounderLocked is permission for a founder's node that is not foreign.
func (sc *settingsCheck) bootstrapPermissionLocked(i int) writePermission {
	author, now := sc.authors[i], sc.cfg.Clock.Mono()
	partly := author.kind == clearedForUs && author.note.Nodes > 0 && author.note.Nodes < len(sc.table.nodes) // Init does not speak for all nodes

	// A node that hangs is waited for until its dial times out. After Init, where a caller waits for a lock at once, for a node timeout.
	if !sc.table.allHeardLocked(i) && (author.kind != clearedForUs || partly || now < author.since.Add(sc.cfg.BaseTimeout)) {
		return writePermission{action: awaitOthers, why: reasonUnheard}
	}
	p := writePermission{action: proceed}
	for j, other := range sc.authors {
		switch {
		case other.blocksBootstrap(), other.kind == foreignNonce && now < sc.abandonedAtLocked():
			return writePermission{action: keepOut, why: sc.blockedBy(j)}
		case sc.table.nodes[j].state != waiting:
		case other.kind == noAuthor: // our nonce is on its way there, and may come second
			p.action = nonceOnly
		case other.kind == ownNonce && partly:
			p = writePermission{action: nonceOnly, why: reasonDisputed, until: other.since.Add(sc.cfg.restartDelay)}
		}
	}
	if sc.bootstrapLacksQuorumLocked(i) {
		p = writePermission{action: awaitOthers, why: reasonTooFew, until: now.Add(sc.cfg.restartDelay)}
		if author.settingsText == sc.cfg.settingsText { // the node is ours already, and its wait may have to begin anew
			p.action = nonceOnly
		}
		return p
	}
	if until := max(sc.noFirstVoteUntil, sc.quarantineUntil.Load()); now < until {
		p = writePermission{action: nonceOnly, why: reasonDisputed, until: until}
	}
	return p
}

// foundsWithoutQuorumLocked returns whether this pool is a founder for which too few nodes could vote, node i included. A second name of a
// server is away or unfit, so each server counts once.
func (sc *settingsCheck) bootstrapLacksQuorumLocked(i int) bool {
	able := 0
	for j, author := range sc.authors {
		if s := sc.table.nodes[j].state; j == i || s == waiting || s == unfit && author.kind == foreignNonce && author.fit {
			able++
		}
	}
	return sc.authors.isBootstrapping() && able < sc.cfg.Need
}

// mayTakeOverLocked returns whether our nonce may replace the marker of node i, which is not ours.
func (sc *settingsCheck) mayTakeOverLocked(i int) bool {
	vote, _, _ := sc.table.countLocked()
	established := min(vote, sc.authors.count(ownVote)) >= sc.cfg.majority
	switch author := sc.authors[i]; {
	case author.kind == damaged, author.kind == unknownFormat:
		return false
	case author.kind != foreignNonce:
		return established && sc.table.allHeardLocked(i) // or else we could miss that the foreign votes are a quorum
	case established:
		return true
	case sc.authors.firstBlocker() >= 0, !sc.table.allHeardLocked(i):
		return false
	case sc.bootstrapLacksQuorumLocked(i):
		return false
	case !sc.authors.isBootstrapping() && !slices.ContainsFunc(sc.authors, markerAuthor.blocksBootstrap) && sc.longerDelay(author) == sc.cfg.restartDelay:
		return true // left alone, it would become a vote together with our own nonces
	}
	return sc.cfg.Clock.Mono() >= sc.abandonedAtLocked()
}

// abandonedAtLocked returns when the foreign nonces count as abandoned: their clients would have made votes of them by then. Two founders
// may wait for each other. Then the one whose settings sort first acts first, and its new nonce makes the other wait again.
func (sc *settingsCheck) abandonedAtLocked() (at clock.Mono) {
	for _, author := range sc.authors {
		if author.kind != foreignNonce {
			continue
		}
		grace := 2 * (shortInterval + sc.cfg.BaseTimeout)
		if author.settingsText < sc.cfg.settingsText {
			grace *= 2
		}
		at = max(at, author.since.Add(sc.longerDelay(author)+grace))
	}
	return at
}

// firstSlotLocked applies rule 4 of slot.go. Pools with different numbers of votes share only the first slot, so that is where they meet,
// and its timeout is no reason to go on without it.
func (sc *settingsCheck) requireFirstSlotLocked(i int, p writePermission) writePermission {
	if p.action != proceed || sc.cfg.Slot(i).Vote == 0 || sc.authors.count(ownVote) > 0 {
		return p
	}
	p.action = nonceOnly
	switch first := &sc.table.nodes[0]; {
	case first.state == away, first.state == unfit:
		p.why, p.until = reasonFirstSlot, max(p.until, sc.cfg.Clock.Mono().Add(sc.cfg.restartDelay))
	case sc.authors[0].kind == ownNonce && sc.authors[i].kind == clearedForUs:
		p.why, p.until = reasonFirstSlot, max(p.until, first.votesAt)
	}
	return p
}

// stampUse decides about the stamp of node i, whose server has this standing.
func (sc *settingsCheck) stampUse(i int, stage markerStage) stampUse {
	sc.table.mu.Lock()
	defer sc.table.mu.Unlock()
	kind := sc.authors[i].kind
	switch {
	case kind != foreignNonce && (kind != ownNonce || stage != hasNonce), sc.cfg.Guard == 0:
		return leaveStamp
	case sc.authors.isBootstrapping() && !sc.table.allHeardLocked(i), kind == foreignNonce && sc.authors.firstBlocker() >= 0:
		return leaveStamp
	case kind == ownNonce && sc.authors.isBootstrapping() && slices.ContainsFunc(sc.authors, markerAuthor.isForeign):
		return eraseStamp // a founder's wait begins when the foreign marker is gone, and the next process may not see it
	}
	return useStamp
}
