package voters

import (
	"time"

	"github.com/redlock/redlock/internal/reason"
)

// This is part of rule 3 (docs/safety.md). Foreign clients, whose settings differ from ours, may
// have had a quorum of their own list on some of our nodes. Their locks need not be on any node of
// our quorum, so we could be granted the same ones. Replacing their markers stops them, but does
// not end the locks that they hold. So the pool takes no new lock until those have expired: the
// quarantine. Its own held locks stay.

// quarantine returns for how long no new lock may be taken, because clients with other settings may
// hold some; 0 if there is no such time. Every acquire asks, so it takes no mutex, and reads no
// clock unless there has been a quarantine.
func (sc *settingsCheck) quarantine() time.Duration {
	until := sc.quarantineUntil.Load()
	if until == 0 {
		return 0
	}
	return max(0, until.Sub(sc.cfg.Clock.Mono()))
}

// quarantineError returns the reason for a pool whose quarantine has so much time left.
func quarantineError(left time.Duration) error {
	return reason.Format("clients with other settings may hold locks on these nodes: no new lock for another %v; stop those clients", Readable(left))
}

// outlastForeignLocksLocked makes the pool wait for the foreign locks that may be held under node
// i's marker. It is called each time that the marker is seen, so the times count from the last
// sighting.
func (sc *settingsCheck) outlastForeignLocksLocked(i int) {
	author := sc.authors[i]

	// A foreign vote, or a foreign nonce that is not abandoned, postpones the first vote of a
	// bootstrapping pool.
	if author.kind == foreignVote || author.kind == foreignNonce && sc.cfg.Clock.Mono() < sc.abandonedAtLocked() {
		sc.noFirstVoteUntil = max(sc.noFirstVoteUntil, sc.cfg.Clock.Mono().Add(max(sc.cfg.restartDelay, sc.foreignLockTimeLocked(i))))
	}

	// A foreign quorum stops the new locks of any pool.
	if sc.authors.inForeignQuorum(i) {
		sc.quarantineFloor = max(sc.quarantineFloor, sc.cfg.Clock.Mono().Add(sc.longerDelay(author)))
	}

	// So do the notes beside our own nonces. Their ends are computed anew each time, because a
	// stamp may show a nonce to be older.
	until := sc.quarantineFloor
	for _, each := range sc.authors {
		until = max(until, each.quarantineEnd())
	}
	sc.quarantineUntil.Store(until)
}

// foreignLockTimeLocked returns for how long foreign locks may outlast node i's foreign marker; 0
// unless those clients may have a quorum. A nonce for a list of one node counts as such while no
// node votes for us. Locks last longer after a nonce than after a vote: a pool renews its locks
// under its own nonce (rule 10), and goes on doing so under ours until its next inspection.
func (sc *settingsCheck) foreignLockTimeLocked(i int) time.Duration {
	switch author, inQuorum := sc.authors[i], sc.authors.inForeignQuorum(i); {
	case author.kind == foreignNonce && (inQuorum || author.agreement.Nodes == 1 && sc.authors.isBootstrapping()):
		return sc.longerDelay(author) + shortInterval + sc.cfg.BaseTimeout
	case inQuorum:
		return sc.longerDelay(author)
	}
	return 0
}

// longerDelay returns the longest of our restart delay, that of a marker's foreign clients, and a
// quarantine that is noted with the marker.
func (sc *settingsCheck) longerDelay(author markerAuthor) time.Duration {
	return max(sc.cfg.restartDelay, sc.cfg.restartDelayOf(author.agreement), author.note.Quarantine)
}
