package voters

import (
	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// claim is whose node a server is, by its marker and its note.
type claim struct {
	kind     claimKind
	settings string             // as the marker has them
	terms    protocol.Agreement // of a foreign vote or nonce
	guard    protocol.GuardUse  // of its clients; never GuardOff unless our own guard is assumed
	note     protocol.Note
	used     bool       // its marker has replaced an earlier one
	replica  bool       // the server only has a copy, and grants nothing
	fit      bool       // INFO shows a kind of server that may vote
	since    clock.Mono // when this pool first saw the marker
}

type claimKind uint8

const (
	unclaimed    claimKind = iota // no marker, or one that Init wrote in another run
	clearedForUs                  // by Init, with no more nodes than we have
	ownNonce
	ownVote
	damaged        // no marker of any version: it costs this node's vote, and is never replaced
	foreignNonce   // of clients with other settings
	foreignVote    // the same
	clearedForMore // by Init, with more nodes than we have
	unknownFormat  // of a later version: it is never replaced
)

// isForeign returns whether the node belongs to other clients.
func (c claim) isForeign() bool { return c.kind >= foreignNonce }

// dissents returns whether the node forbids us to found a keyspace, however long we wait.
func (c claim) dissents() bool { return c.kind >= foreignVote }

// claimOf reads the marker and the note of a server. A vote of an earlier run still says whose node it is.
func (r *rules) claimOf(stored protocol.State, s server, since clock.Mono) claim {
	m := stored.Marker
	c := claim{settings: m.Settings(), note: stored.Note(), used: !m.IsNew() && !m.IsLegacy(), replica: s.moved, fit: s.fault == nil, since: since}
	if c.guard = stored.Guard; !m.AdmitsUnguarded() && !stored.IsTentative() {
		c.guard = protocol.GuardOn
	}
	terms, known := m.Agreement()
	own := r.Guard > 0 && (c.settings == r.settings || known && r.succeeds(terms) && terms.Guard <= r.Guard)
	switch {
	case m == "", m.IsByInit() && m.Run() != s.run, r.Guard == 0 && m.AdmitsUnguarded():
		c.kind = unclaimed
	case m.IsCleared() && c.note.Nodes > len(r.Nodes):
		c.kind = clearedForMore
	case m.IsCleared():
		c.kind = clearedForUs
	case own && m.IsVote() && !m.IsLegacy(): // a migration founds the keyspace anew: on all nodes, or on none
		c.kind = ownVote
	case own, m.IsByInit(): // the second: Init is under way, or was interrupted
		c.kind = ownNonce
	case known && m.IsVote():
		c.kind, c.terms = foreignVote, terms
	case known:
		c.kind, c.terms = foreignNonce, terms
	case m.HasFormat():
		c.kind = unknownFormat
	default:
		c.kind = damaged
	}
	return c
}

// succeeds returns whether old is a redlock/1 keyspace with our quorums. It can be migrated if its guard is no longer than ours.
func (r *rules) succeeds(old protocol.Agreement) bool {
	return old.Legacy && old.Nodes == len(r.Nodes) && old.Need == r.Need
}

// objection returns why node i with this claim has no vote for us, and what to do; nil if the claim is no obstacle.
func (r *rules) objection(i int, c claim) error {
	both := "its clients have agreed on " + reason.Quote(c.settings) + ", this pool is set to " + reason.Quote(r.settings)
	switch {
	case c.kind == damaged:
		return reason.Format("its marker is damaged (%s): run HDEL %s %s on that node alone", reason.Quote(c.settings), r.KeysOf(i).State(), protocol.MarkerField)
	case !c.isForeign():
		return nil
	case r.Guard == 0:
		return protocol.Marker(c.settings).UnguardedError()
	case c.kind == clearedForMore:
		return reason.Format("redlock init was given %d nodes, this pool has %d: name all of them, or run redlock init again with the right list",
			c.note.Nodes, len(r.Nodes))
	case r.succeeds(c.terms):
		return reason.Format("%s: to migrate the keyspace, set WithRestartGuard(%v) (--guard %[2]v) or more", both, c.terms.Guard)
	}
	return reason.Format("%s: use the same nodes, WithQuorum, WithRestartGuard and WithFailover for all clients, or another key prefix; "+
		"to change them, stop all clients, wait for the old guard, and run HDEL %s %s on every node", both, r.stateKeys(i), protocol.MarkerField)
}

// stateKeys returns what to call the state hashes of all nodes in a message about node i.
func (r *rules) stateKeys(i int) string {
	if r.Slot(i).InCluster() {
		return r.KeysOf(i).State() + " (each slot has its own tag)"
	}
	return r.Keys.State()
}

// Identify returns the run_id (for a slot, with its tag) in the replies to Inspection, "" if there is none, and whether that kind of server may vote.
func (r *rules) Identify(i int, inspection []redis.Cmder) (runID string, fit bool) {
	got := r.read(i, inspection)
	return got.server.process, got.fault == nil && !got.server.moved
}

// Assign says that a server is node i's from now on. What it has shown under another node's name must not count a second time.
func (vs *Voters) Assign(i int, runID string) {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	if vs.nodes[i].process == runID {
		return
	}
	for j := range vs.nodes {
		n := &vs.nodes[j]
		n.wanted = nil // counters are collected by node, so that begins anew
		if runID != "" && n.process == runID {
			if n.process = ""; !vs.claims[j].isForeign() {
				vs.claims[j] = claim{}
			}
		}
	}
}

// claims are those of all nodes, in the pool's order.
type claims []claim

// count returns how many nodes have a claim of this kind.
func (cs claims) count(kind claimKind) (n int) {
	for _, c := range cs {
		if c.kind == kind {
			n++
		}
	}
	return n
}

// founding returns whether no node votes under our settings. One exception: a majority that waits for its votes again keeps the keyspace
// against foreign votes for a list of the same length, as every quorum of theirs needs one of our nodes.
func (cs claims) founding() bool {
	if cs.count(ownVote) > 0 {
		return false
	}
	returning := 0
	for _, c := range cs {
		switch {
		case c.kind == ownNonce && c.used:
			returning++
		case c.isForeign() && c.terms.Nodes != len(cs):
			return true
		}
	}
	return returning <= len(cs)/2 || cs.count(foreignVote) == 0
}

// isRivalQuorum returns whether node i is one of enough foreign nodes to grant or bridge locks without the others.
func (cs claims) isRivalQuorum(i int) bool {
	same := 0
	for _, c := range cs {
		if c.mayHoldForeignLocks() && c.terms == cs[i].terms && !c.replica {
			same++
		}
	}
	return cs[i].mayHoldForeignLocks() && same >= cs[i].terms.Need
}

// mayHoldForeignLocks returns whether the node votes for clients with other settings, or waits to do so again.
func (c claim) mayHoldForeignLocks() bool {
	return c.kind == foreignVote || c.kind == foreignNonce && c.used
}

// rival returns the first node of a rival quorum; -1 if there is none.
func (cs claims) rival() int {
	for i := range cs {
		if cs.isRivalQuorum(i) {
			return i
		}
	}
	return -1
}

// dissenter returns a node because of which this pool gets no lock until an operator acts; -1 if there is none. One is enough to refuse a
// founder. Any other pool is refused if it cannot have a majority.
func (cs claims) dissenter() int {
	first, agree := -1, len(cs)
	for i, c := range cs {
		if c.dissents() {
			if agree--; first < 0 {
				first = i
			}
		}
	}
	if !cs.founding() && agree > len(cs)/2 {
		return -1
	}
	return first
}
