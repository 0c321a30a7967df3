package voters

import (
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/voters/serverinfo"
)

// owner says which clients a server belongs to, by its marker and its note.
type markerAuthor struct {
	kind         authorKind
	settingsText string             // as the marker has them
	agreement    protocol.Agreement // of a foreign vote or nonce
	guard        protocol.GuardUse  // of its clients; never GuardOff unless our own guard is assumed
	note         protocol.Note
	used         bool       // its marker has replaced an earlier one
	replica      bool       // the server only has a copy, and grants nothing
	fit          bool       // INFO shows a kind of server that may vote
	since        clock.Mono // when this pool first saw the marker
}

type authorKind uint8

const (
	noAuthor     authorKind = iota // no marker, or one that Init wrote in another run
	clearedForUs                   // by Init, with no more nodes than we have
	ownNonce
	ownVote
	damaged        // no marker of any version: it costs this node's vote, and is never replaced
	foreignNonce   // of clients with other settings
	foreignVote    // the same
	clearedForMore // by Init, with more nodes than we have
	unknownFormat  // of a later version: it is never replaced
)

// isForeign returns whether the node belongs to other clients.
func (author markerAuthor) isForeign() bool { return author.kind >= foreignNonce }

// vetoes returns whether the node forbids us to found a keyspace, however long we wait.
func (author markerAuthor) blocksBootstrap() bool { return author.kind >= foreignVote }

// mayHoldForeignLocks returns whether the node votes for clients with other settings, or waits to do so again.
func (author markerAuthor) mayHoldForeignLocks() bool {
	return author.kind == foreignVote || author.kind == foreignNonce && author.used
}

// quarantineEnd returns until when the note of our nonce forbids new locks. It is 0 if there is no such note.
func (author markerAuthor) quarantineEnd() clock.Mono {
	if author.kind != ownNonce || author.note.Quarantine == 0 {
		return 0
	}
	return author.since.Add(author.note.Quarantine)
}

// ownerOf reads the marker and the note of a server. A vote of an earlier run still says whose node it is.
func (cfg *config) authorOf(stored protocol.State, s serverinfo.Server, since clock.Mono) markerAuthor {
	m := stored.Marker
	author := markerAuthor{settingsText: m.Settings(), note: stored.Note(), used: !m.IsNew() && !m.IsLegacy(), replica: s.NotMaster, fit: s.Fault == nil, since: since}
	if author.guard = stored.Guard; !m.AdmitsUnguarded() && !stored.IsTentative() {
		author.guard = protocol.GuardOn
	}
	terms, known := protocol.Agreement{}, false
	if m != "" && !m.IsByInit() && (cfg.Guard == 0 || author.settingsText != cfg.settingsText) { // parsing is slow, and only foreign settings need it
		terms, known = m.Agreement()
	}
	own := cfg.Guard > 0 && (author.settingsText == cfg.settingsText || known && cfg.isLegacyOfOurs(terms) && terms.Guard <= cfg.Guard)
	switch {
	case m == "", m.IsByInit() && m.Run() != s.Run, cfg.Guard == 0 && m.AdmitsUnguarded():
		author.kind = noAuthor
	case m.IsCleared() && author.note.Nodes > len(cfg.Nodes):
		author.kind = clearedForMore
	case m.IsCleared():
		author.kind = clearedForUs
	case own && m.IsVote() && !m.IsLegacy(): // a migration founds the keyspace anew: on all nodes, or on none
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

// succeeds returns whether old is a redlock/1 keyspace with our quorums. It can be migrated if its guard is no longer than ours.
func (cfg *config) isLegacyOfOurs(old protocol.Agreement) bool {
	return old.Legacy && old.Nodes == len(cfg.Nodes) && old.Need == cfg.Need
}

// objection returns why node i with this owner has no vote for us, and what to do; nil if the owner is no obstacle.
func (cfg *config) whyNotOurs(i int, author markerAuthor) error {
	switch {
	case author.kind == damaged:
		return reason.Format("its marker is damaged (%s): run HDEL %s %s on that node alone", reason.Quote(author.settingsText), cfg.KeysOf(i).State(), protocol.MarkerField)
	case !author.isForeign():
		return nil
	case cfg.Guard == 0:
		return protocol.Marker(author.settingsText).UnguardedError()
	case author.kind == clearedForMore:
		return reason.Format("redlock init was given %d nodes, this pool has %d: name all of them, or run redlock init again with the right list",
			author.note.Nodes, len(cfg.Nodes))
	case author.kind == unknownFormat:
		return reason.Format("its clients have another version of this library (%s): use theirs", reason.Quote(author.settingsText))
	case cfg.isLegacyOfOurs(author.agreement):
		return reason.Format("%s: to migrate the keyspace from %s, set WithRestartGuard(%v) or more", author.agreement.Contrast(cfg.agreement), protocol.LegacyFormat, author.agreement.Guard)
	}
	return reason.Text(author.agreement.Contrast(cfg.agreement) + ": " + protocol.UseTheirs)
}

// owners are those of all nodes, in the pool's order.
type markerAuthors []markerAuthor

// count returns how many nodes have an owner of this kind.
func (all markerAuthors) count(kind authorKind) (n int) {
	for _, author := range all {
		if author.kind == kind {
			n++
		}
	}
	return n
}

// isFounding returns whether no node votes under our settings. One exception: a majority that waits for its votes again keeps the keyspace
// against foreign votes for a list of the same length, as every quorum of theirs needs one of our nodes.
func (all markerAuthors) isBootstrapping() bool {
	if all.count(ownVote) > 0 {
		return false
	}
	returning := 0
	for _, author := range all {
		switch {
		case author.kind == ownNonce && author.used:
			returning++
		case author.isForeign() && author.agreement.Nodes != len(all):
			return true
		}
	}
	return returning <= len(all)/2 || all.count(foreignVote) == 0
}

// isRivalQuorum returns whether node i is one of enough foreign nodes to grant or bridge locks without the others.
func (all markerAuthors) inForeignQuorum(i int) bool {
	same := 0
	for _, author := range all {
		if author.mayHoldForeignLocks() && author.agreement == all[i].agreement && !author.replica {
			same++
		}
	}
	return all[i].mayHoldForeignLocks() && same >= all[i].agreement.Need
}

// rival returns the first node of a rival quorum; -1 if there is none.
func (all markerAuthors) firstOfForeignQuorum() int {
	for i := range all {
		if all.inForeignQuorum(i) {
			return i
		}
	}
	return -1
}

// firstVeto returns a node because of which this pool gets no lock until an operator acts; -1 if there is none. One is enough to refuse a
// founder. Any other pool is refused if it cannot have a majority.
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
