package voters

import (
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/voters/serverinfo"
)

// A server's marker names the settings of the clients that wrote it, and is a vote or a nonce
// (which precedes a vote). This file classifies markers by their author: us, redlock init, or
// foreign clients, whose settings differ from ours. It then answers questions about the markers of
// all nodes together. settings.go says why one foreign marker concerns the whole pool.

// markerAuthor says which clients a server belongs to, by its marker and the note beside it.
type markerAuthor struct {
	kind         authorKind
	settingsText string             // as the marker has them
	agreement    protocol.Agreement // the same, parsed; only for a foreign vote or nonce
	// guard is whether its clients have a guard; never GuardOff unless our own guard is assumed.
	guard protocol.GuardUse
	note  protocol.Note // the node count of redlock init, or a nonce's quarantine
	// used says that the marker has replaced an earlier one, so the server may have granted locks
	// before.
	used    bool
	replica bool       // the server only has a copy of the marker, and grants nothing
	fit     bool       // INFO shows a kind of server that may vote
	since   clock.Mono // since when the marker is known to have been there
}

// authorKind is who wrote a marker, and how far they have come. The order matters to isForeign and
// blocksBootstrap.
type authorKind uint8

const (
	noAuthor     authorKind = iota // no marker, or one that Init wrote in another run
	clearedForUs                   // by Init, with no more nodes than we have
	ownNonce                       // of clients with our settings
	ownVote                        // the same; it may be of an earlier run
	// damaged stands for what is no marker of any version: it costs this node's vote, and is never
	// replaced.
	damaged
	foreignNonce   // of clients with other settings
	foreignVote    // the same
	clearedForMore // by Init, with more nodes than we have
	unknownFormat  // of a later version: it is never replaced
)

// isForeign returns whether the node belongs to other clients.
func (author markerAuthor) isForeign() bool { return author.kind >= foreignNonce }

// blocksBootstrap returns whether the marker forbids us to give a keyspace its first vote, however
// long we wait. A foreign nonce does not: its clients may be gone.
func (author markerAuthor) blocksBootstrap() bool { return author.kind >= foreignVote }

// mayHoldForeignLocks returns whether the node votes for clients with other settings, or waits to
// do so again. A waiting node still renews their locks (rule 10).
func (author markerAuthor) mayHoldForeignLocks() bool {
	return author.kind == foreignVote || author.kind == foreignNonce && author.used
}

// quarantineEnd returns until when the note beside our nonce forbids new locks. A process that
// takes a node over from foreign clients leaves such a note for those that have not seen the
// foreign marker. The result is 0 if there is no such note.
func (author markerAuthor) quarantineEnd() clock.Mono {
	if author.kind != ownNonce || author.note.Quarantine == 0 {
		return 0
	}
	return author.since.Add(author.note.Quarantine)
}

// authorOf classifies the marker that server s stores, and has had since the given time. A vote of
// an earlier run still says whose node it is.
func (cfg *config) authorOf(stored protocol.State, s serverinfo.Server, since clock.Mono) markerAuthor {
	m := stored.Marker
	author := markerAuthor{settingsText: m.Settings(), note: stored.Note(), used: !m.IsNew() && !m.IsLegacy(),
		replica: s.NotMaster, fit: s.Fault == nil, since: since}
	// A marker that shuts best-effort clients out for good shows a guard, whatever the server's
	// field for that says. But the marker is read before the guard, and a best-effort client may
	// have removed a tentative nonce in between.
	justRemoved := m.IsNew() && stored.Guard == protocol.GuardOff
	if author.guard = stored.Guard; !m.AdmitsUnguarded() && !stored.IsTentative() && !justRemoved {
		author.guard = protocol.GuardOn
	}
	terms, known := protocol.Agreement{}, false
	// Parsing is slow, and only settings that may be foreign need it.
	if m != "" && !m.IsByInit() && (cfg.Mode() == BestEffort || author.settingsText != cfg.settingsText) {
		terms, known = m.Agreement()
	}
	// A marker is ours if it has our settings, or is one of redlock/1 that we can migrate: its
	// guard must be no longer than ours.
	own := cfg.Mode() == Guarded && (author.settingsText == cfg.settingsText || known && cfg.isLegacyOfOurs(terms) && terms.Guard <= cfg.Guard)
	switch {
	case m == "", m.IsByInit() && m.Run() != s.Run, cfg.Mode() == BestEffort && m.AdmitsUnguarded():
		author.kind = noAuthor
	case m.IsCleared() && author.note.Nodes > len(cfg.Nodes):
		author.kind = clearedForMore
	case m.IsCleared():
		author.kind = clearedForUs
	case own && m.IsVote() && !m.IsLegacy():
		// A vote of redlock/1 counts only as a nonce, so that a migration bootstraps the keyspace
		// anew: on all nodes, or on none.
		author.kind = ownVote
	case own, m.IsByInit(): // the second: Init is under way, or was interrupted
		author.kind = ownNonce
	case known && m.IsVote():
		author.kind, author.agreement = foreignVote, terms
	case known:
		author.kind, author.agreement = foreignNonce, terms
	case m.HasFormat():
		author.kind = unknownFormat
	default:
		author.kind = damaged
	}
	return author
}

// isLegacyOfOurs returns whether old is a keyspace of the format redlock/1 with our node count and
// quorum. It can be migrated if its guard is no longer than ours.
func (cfg *config) isLegacyOfOurs(old protocol.Agreement) bool {
	return old.Legacy && old.Nodes == len(cfg.Nodes) && old.Need == cfg.Need
}

// whyNotOurs returns why node i, with a damaged or foreign marker, has no vote for us, and what an
// operator should do. It returns nil for any other marker.
func (cfg *config) whyNotOurs(i int, author markerAuthor) error {
	switch {
	case author.kind == damaged:
		return reason.Format("its marker is damaged (%s): run HDEL %s %s on that node alone",
			reason.Quote(author.settingsText), cfg.KeysOf(i).State(), protocol.MarkerField)
	case !author.isForeign():
		return nil
	case cfg.Mode() == BestEffort:
		return protocol.Marker(author.settingsText).UnguardedError()
	case author.kind == clearedForMore:
		return reason.Format("redlock init was given %d nodes, this pool has %d: name all of them, or run redlock init again with the right list",
			author.note.Nodes, len(cfg.Nodes))
	case author.kind == unknownFormat:
		return reason.Format("its clients have another version of this library (%s): use theirs", reason.Quote(author.settingsText))
	case cfg.isLegacyOfOurs(author.agreement):
		return reason.Format("%s: to migrate its data from %s, set WithRestartGuard(%v) or more",
			author.agreement.Contrast(cfg.agreement), protocol.LegacyFormat, author.agreement.Guard)
	}
	return reason.Text(author.agreement.Contrast(cfg.agreement) + ": " + protocol.UseTheirs)
}

// markerAuthors are those of all nodes, in the pool's order.
type markerAuthors []markerAuthor

// count returns how many nodes have a marker of this kind.
func (all markerAuthors) count(kind authorKind) (n int) {
	for _, author := range all {
		if author.kind == kind {
			n++
		}
	}
	return n
}

// isBootstrapping returns whether the keyspace is not established for us, because no node has a
// vote under our settings.
//
// There is one exception. Suppose that a majority of the nodes has restarted, and waits under our
// nonces. Meanwhile a stray client with other settings may have got votes on the rest. If we
// bootstrapped, those votes could get us refused. So the keyspace stays ours, provided that all
// foreign markers are for as many nodes as we have. Every quorum of that client then needs one of
// our nodes, so it can take no lock.
func (all markerAuthors) isBootstrapping() bool {
	if all.count(ownVote) > 0 {
		return false
	}
	// Look for the exception: count our nodes that wait to vote again, and give up at a foreign
	// marker for another length of list.
	returning := 0
	for _, author := range all {
		switch {
		case author.kind == ownNonce && author.used:
			returning++
		case author.isForeign() && author.agreement.Nodes != len(all):
			return true
		}
	}
	staysOurs := returning > len(all)/2 && all.count(foreignVote) > 0
	return !staysOurs
}

// inForeignQuorum returns whether node i is one of so many nodes with the same foreign settings
// that those clients can take or renew locks on them alone. Only then may they hold a lock that our
// own quorum would not see.
func (all markerAuthors) inForeignQuorum(i int) bool {
	same := 0
	for _, author := range all {
		if author.mayHoldForeignLocks() && author.agreement == all[i].agreement && !author.replica {
			same++
		}
	}
	return all[i].mayHoldForeignLocks() && same >= all[i].agreement.Need
}

// firstOfForeignQuorum returns the first node for which inForeignQuorum is true; -1 if there is
// none.
func (all markerAuthors) firstOfForeignQuorum() int {
	for i := range all {
		if all.inForeignQuorum(i) {
			return i
		}
	}
	return -1
}

// firstBlocker returns a node because of whose marker this pool gets no lock until an operator
// acts; -1 if there is none. One such marker is enough to refuse a bootstrapping pool. Any other
// pool is refused only if the remaining nodes are no majority, which could take the node back.
func (all markerAuthors) firstBlocker() int {
	first, agree := -1, len(all)
	for i, author := range all {
		if author.blocksBootstrap() {
			if agree--; first < 0 {
				first = i
			}
		}
	}
	if !all.isBootstrapping() && agree > len(all)/2 {
		return -1
	}
	return first
}
