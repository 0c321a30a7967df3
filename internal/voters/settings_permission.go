package voters

import (
	"slices"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// This file decides what a pool may write to a node that lacks our vote, given the markers of all
// nodes. It is part of rule 3 (docs/safety.md): two pools with different settings must never both
// have a quorum. settings.go lists the conditions that it applies.
//
// A marker is foreign if it has other settings than ours. It is a vote, or a nonce that becomes one
// after a restart delay. A pool is bootstrapping while no node votes under its settings. A
// quarantine is a time without new locks, in which foreign ones expire.

// writePermission is what a Voter may do with a marker that is not our vote.
type writePermission struct {
	action writeAction
	why    error         // why it may not do more, if an operator should know
	note   protocol.Note // for takeOver: the quarantine to store with our nonce
	until  clock.Mono    // no vote is given before this time; 0 if no such time is known
}

// forbidsWrites returns whether the server must be left exactly as it is.
func (p writePermission) forbidsWrites() bool { return p.action == awaitOthers || p.action == keepOut }

// writeAction is what may be written to a node.
type writeAction uint8

const (
	proceed     writeAction = iota // whatever brings the node to its vote
	nonceOnly                      // a nonce, but no vote yet
	awaitOthers                    // nothing, until more of the other nodes have answered
	keepOut                        // nothing: the node is unfit
	takeOver                       // our nonce, in place of the foreign marker
)

// Why a node of a bootstrapping pool has no vote yet.
const (
	reasonUnheard  = reason.Symptom("no node votes yet: all have to answer or time out first")
	reasonTooFew   = reason.Symptom("no node votes yet: a quorum of different servers has to answer and be able to vote first")
	reasonDisputed = reason.Text("no node votes yet, and another one may have served clients with other settings: their locks have to expire first")
)

// permission decides what may be done with node i's marker, which is not our vote for the server's
// present run. It asks three questions in turn:
//
//  1. Does the keyspace belong to best-effort clients? Then nothing is written
//     (settings_unguarded.go).
//  2. Is the marker foreign or damaged? Then it is taken over, or the reason says whether and when
//     it will be.
//  3. Otherwise the marker is ours, Init's or missing. Do the other nodes stand in the way?
func (sc *settingsCheck) permission(i int) writePermission {
	sc.table.mu.Lock()
	defer sc.table.mu.Unlock()
	author, bestEffort := sc.authors[i], sc.authors.bestEffortUse()
	switch why := sc.cfg.whyNotOurs(i, author); {
	case bestEffort != nil && author.guard == protocol.GuardOff:
		return writePermission{action: keepOut, why: bestEffort.reason()}
	case bestEffort != nil:
		return writePermission{action: keepOut, why: sc.blockedBy(bestEffort.Node)}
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

// bootstrapPermissionLocked is permission for a bootstrapping pool, and a node i whose own marker
// is not foreign. The first vote establishes the keyspace for us, so it is given only when no other
// node can belong to other clients, or hold their locks.
func (sc *settingsCheck) bootstrapPermissionLocked(i int) writePermission {
	author, now := sc.authors[i], sc.cfg.Clock.Mono()

	// If Init was given fewer nodes than we have, it has not declared the others free of locks.
	partly := author.kind == clearedForUs && author.note.Nodes > 0 && author.note.Nodes < len(sc.table.nodes)

	// 1. Hear all nodes. One that hangs is waited for until its dial times out. But after an Init
	// of all nodes, where a caller expects a lock at once, it is waited for only for a node
	// timeout.
	if !sc.table.allHeardLocked(i) && (author.kind != clearedForUs || partly || now < author.since.Add(sc.cfg.BaseTimeout)) {
		return writePermission{action: awaitOthers, why: reasonUnheard}
	}

	// 2. Look at their markers.
	p := writePermission{action: proceed}
	for j, other := range sc.authors {
		switch {
		case other.blocksBootstrap(), other.kind == foreignNonce && now < sc.abandonedAtLocked():
			return writePermission{action: keepOut, why: sc.blockedBy(j)}
		case sc.table.nodes[j].state != waiting: // it is not about to get a marker from us
		case other.kind == noAuthor:
			// Our nonce is on its way there, and a foreign one may come first.
			p.action = nonceOnly
		case other.kind == ownNonce && partly:
			// Init has not covered that node, which may have forgotten a lock.
			p = writePermission{action: nonceOnly, why: reasonDisputed, until: other.since.Add(sc.cfg.restartDelay)}
		}
	}

	// 3. Leave no marker that would only shut other clients out.
	if sc.bootstrapLacksQuorumLocked(i) {
		p = writePermission{action: awaitOthers, why: reasonTooFew, until: now.Add(sc.cfg.restartDelay)}
		if author.settingsText == sc.cfg.settingsText {
			// The node is ours already, and its delay may have to begin anew.
			p.action = nonceOnly
		}
		return p
	}

	// 4. Let the locks expire that may have been taken under foreign markers, even if those markers
	// are gone.
	if until := max(sc.noFirstVoteUntil, sc.quarantineUntil.Load()); now < until {
		p = writePermission{action: nonceOnly, why: reasonDisputed, until: until}
	}
	return p
}

// bootstrapLacksQuorumLocked returns whether this pool is bootstrapping, and has too few nodes that
// could vote for a quorum. Those are node i, the waiting nodes, and those that are unfit only for a
// foreign nonce. A second name of a server is away or unfit, so each server counts once.
func (sc *settingsCheck) bootstrapLacksQuorumLocked(i int) bool {
	able := 0
	for j, author := range sc.authors {
		if s := sc.table.nodes[j].state; j == i || s == waiting || s == unfit && author.kind == foreignNonce && author.fit {
			able++
		}
	}
	return sc.authors.isBootstrapping() && able < sc.cfg.Need
}

// mayTakeOverLocked returns whether our nonce may replace the marker of node i, which is foreign or
// damaged. A pool is established if a majority votes for it. Only such a pool replaces a foreign
// vote. Any other has to wait until a foreign nonce is abandoned, with one exception.
func (sc *settingsCheck) mayTakeOverLocked(i int) bool {
	vote, _, _ := sc.table.countLocked()
	established := min(vote, sc.authors.count(ownVote)) >= sc.cfg.majority
	switch author := sc.authors[i]; {
	case author.kind == damaged, author.kind == unknownFormat:
		return false
	case author.kind != foreignNonce:
		// Unless all nodes are heard, we could miss that the foreign votes are a quorum.
		return established && sc.table.allHeardLocked(i)
	case established: // from here on, the marker is a foreign nonce
		return true
	case sc.authors.firstBlocker() >= 0, !sc.table.allHeardLocked(i):
		// The keyspace is, or may be, that of other clients.
		return false
	case sc.bootstrapLacksQuorumLocked(i):
		return false
	case !sc.authors.isBootstrapping() && !slices.ContainsFunc(sc.authors, markerAuthor.blocksBootstrap) &&
		sc.longerDelay(author) == sc.cfg.restartDelay:
		// The exception: the keyspace is ours, though no majority votes, and their delay is no
		// longer than ours. Left alone, their nonce would become a vote together with our own
		// nonces.
		return true
	}
	return sc.cfg.Clock.Mono() >= sc.abandonedAtLocked()
}

// abandonedAtLocked returns when all foreign nonces count as abandoned: their clients would have
// made votes of them by then, with some grace for their inspections. Two bootstrapping pools may
// wait for each other. Then the one whose settings sort first has the shorter grace and acts first,
// and its new nonce makes the other wait again.
func (sc *settingsCheck) abandonedAtLocked() (at clock.Mono) {
	for _, author := range sc.authors {
		if author.kind != foreignNonce {
			continue
		}
		// Their clients inspect a waiting node once in each shortInterval.
		grace := 2 * (shortInterval + sc.cfg.BaseTimeout)
		if author.settingsText < sc.cfg.settingsText {
			grace *= 2
		}
		at = max(at, author.since.Add(sc.longerDelay(author)+grace))
	}
	return at
}

// requireFirstSlotLocked narrows the permission p for a node that is a cluster's hash slot, but not
// the first: it gets no vote until some slot votes under our settings. Pools with different numbers
// of votes share only the first slot, so that is the only place where they would see each other's
// markers, and its timeout is no reason to go on without it.
func (sc *settingsCheck) requireFirstSlotLocked(i int, p writePermission) writePermission {
	if p.action != proceed || sc.cfg.Slot(i).Index == 0 || sc.authors.count(ownVote) > 0 {
		return p
	}
	p.action = nonceOnly

	// Give a reason if the node will wait for the first slot noticeably: that cannot vote, or has a
	// delay that Init has spared this one.
	switch first := &sc.table.nodes[0]; {
	case first.state == away, first.state == unfit:
		p.why, p.until = reasonFirstSlot, max(p.until, sc.cfg.Clock.Mono().Add(sc.cfg.restartDelay))
	case sc.authors[0].kind == ownNonce && sc.authors[i].kind == clearedForUs:
		p.why, p.until = reasonFirstSlot, max(p.until, first.votesAt)
	}
	return p
}

// stampUse decides what to do with the stamp of node i, whose marker is at this stage. A stamp
// tells later processes since when a nonce has been there (delay.go): for our own nonce when its
// delay is over, and for a foreign one when it is abandoned.
func (sc *settingsCheck) stampUse(i int, stage markerStage) stampUse {
	sc.table.mu.Lock()
	defer sc.table.mu.Unlock()
	kind := sc.authors[i].kind
	switch {
	case kind != foreignNonce && (kind != ownNonce || stage != hasNonce), sc.cfg.Mode() == BestEffort:
		// There is no nonce whose age matters.
		return leaveStamp
	case sc.authors.isBootstrapping() && !sc.table.allHeardLocked(i), kind == foreignNonce && sc.authors.firstBlocker() >= 0:
		// The pool may write nothing: it is bootstrapping and has not heard all nodes, or it is
		// refused for good.
		return leaveStamp
	case sc.authors.bestEffortUse() != nil:
		// The pool is refused, too, though the server has a nonce that was written earlier.
		return leaveStamp
	case kind == ownNonce && sc.authors.isBootstrapping() && slices.ContainsFunc(sc.authors, markerAuthor.isForeign):
		// A bootstrapping pool's delay begins only when the foreign marker is gone. The next
		// process may not see that marker, and must get no credit.
		return eraseStamp
	}
	return useStamp
}
