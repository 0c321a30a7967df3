package voters

import (
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// This is part of rule 3 (docs/safety.md): a marker must name our settings, which are the node
// count, the quorum, the guard and F.
//
// The quorums of pools with different lists need not share a node: [A] and [A, B, C] can both have
// one, on A and on B, C. So it is not enough to do without a node that has a foreign marker, one
// with other settings. Such a marker concerns the whole pool. A pool is bootstrapping while none of
// its nodes votes under its settings, and then it has to be the most careful:
//
//   - A bootstrapping pool hears all nodes before it writes. If one votes under other settings, it
//     writes nothing.
//   - It leaves a foreign nonce to its clients for the longer of both restart delays, and writes
//     nothing meanwhile. Then it replaces it.
//   - It gives the first vote when every node in reach has its marker, and no foreign one was seen
//     for a whole restart delay.
//   - A pool whose majority votes takes foreign nodes back.
//   - Where foreign locks may be held, nobody takes a new lock for the longer restart delay. This
//     is the quarantine. A note beside the nonce tells other processes of it.
//
// integration/model/marker_founding.go finds two owners of a lock without each of these. One more
// condition is for availability. A bootstrapping pool marks no node and gives no vote while it
// lacks a quorum of servers that could vote. It would get no lock, its list may well be wrong, and
// its markers would shut the right clients out.
//
// This file has the state. settings_author.go tells whose marker a node has, settings_permission.go
// what may be written beside it, and settings_quarantine.go how long foreign locks may last.

// settingsCheck keeps a pool apart from clients with other settings. It knows whose marker each
// node has, and for how long foreign locks may be held.
type settingsCheck struct {
	cfg   *config
	table *nodeTable

	// quarantineUntil is the time before which no new lock is taken. It is written under table.mu,
	// and read without it.
	quarantineUntil clock.AtomicMono

	// Guarded by table.mu.
	authors markerAuthors // of each node's last shown marker, even if it is away now
	// noFirstVoteUntil is the time before which a bootstrapping pool gives no vote, because it has
	// seen a foreign marker.
	noFirstVoteUntil clock.Mono
	quarantineFloor  clock.Mono // the part of quarantineUntil that no stamp can shorten
}

func newSettingsCheck(cfg *config, t *nodeTable) *settingsCheck {
	return &settingsCheck{cfg: cfg, table: t, authors: make(markerAuthors, len(cfg.Nodes))}
}

// authorsLocked returns the author of each node's marker. The caller must not change them.
func (sc *settingsCheck) authorsLocked() markerAuthors { return sc.authors }

// setAuthor stores whose marker node i shows now, and extends the quarantine if that calls for it.
// If anything has changed, it wakes all nodes, because what may be written to each depends on the
// markers of all.
func (sc *settingsCheck) setAuthor(i int, author markerAuthor) {
	sc.table.mu.Lock()
	if sc.authors[i].guard == protocol.GuardOn { // a server that loses its data keeps its clients
		author.guard = protocol.GuardOn
	}
	changed := sc.authors[i] != author

	// The clients of the previous marker may have taken locks until this moment, and a quarantine
	// that it noted outlasts it.
	sc.outlastForeignLocksLocked(i)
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

// backdate stores that node i had its nonce before this pool saw it, as a stamp has shown. The
// times that count from the nonce move with it.
func (sc *settingsCheck) backdate(i int, since clock.Mono) {
	sc.table.mu.Lock()
	defer sc.table.mu.Unlock()
	sc.authors[i].since = since
	sc.outlastForeignLocksLocked(i)
}

// forgetLocked drops the author of node i, whose server has passed to another node. A foreign
// author stays, because its locks may still be held.
func (sc *settingsCheck) forgetLocked(i int) {
	if !sc.authors[i].isForeign() {
		sc.authors[i] = markerAuthor{}
	}
}

// Conflict is why a pool gets no lock beside clients with other settings.
type Conflict struct {
	Why   error
	Final bool // it lasts until an operator acts; otherwise it is a quarantine
}

// conflict returns why clients with other settings keep this pool from new locks; nil if they do
// not. The keyspace may belong to best-effort clients, a foreign marker may block the pool for
// good, or a quarantine may be running.
func (sc *settingsCheck) conflict() *Conflict {
	sc.table.mu.Lock()
	defer sc.table.mu.Unlock()
	if use := sc.authors.bestEffortUse(); use != nil {
		return &Conflict{Why: reason.Format("node %s: %v", sc.cfg.Nodes[use.Node], use.reason()), Final: true}
	}
	if i := sc.authors.firstBlocker(); i >= 0 {
		return &Conflict{Why: reason.Format("node %s: %v", sc.cfg.Nodes[i], sc.cfg.whyNotOurs(i, sc.authors[i])), Final: true}
	}
	left := sc.quarantine()
	if left <= 0 {
		return nil
	}
	if i := sc.authors.firstOfForeignQuorum(); i >= 0 {
		// Node i has not been taken over yet, or cannot be.
		return &Conflict{Why: reason.Format("clients with other settings may hold locks on node %s: %v",
			sc.cfg.Nodes[i], sc.cfg.whyNotOurs(i, sc.authors[i]))}
	}
	return &Conflict{Why: quarantineError(left)}
}

// blockedBy returns the reason of a node that has no vote because node i has a foreign marker.
func (sc *settingsCheck) blockedBy(i int) error {
	return reason.Format("no vote while node %s belongs to clients with other settings", sc.cfg.Nodes[i])
}
