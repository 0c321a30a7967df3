package voters

import (
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/roster"
)

// Rule 10 (docs/safety.md): if a waiting node did not count for renewals, a restart of a majority
// would end all held locks. So a node in its restart delay may bridge a lock: its renewal counts if
// the node itself has confirmed that lock recently. That is safe if the node has since either had
// the key or granted nothing. Package lease keeps the confirmations; this file tells it whether the
// server is one that can be trusted to grant nothing, and to keep the keys that it is given.

// Abstention asks node i's Voter why its server has answered without a vote. Only that node's
// goroutine may call it.
func (vs *Voters) Abstention(i int) protocol.Abstention { return vs.Voter(i).Abstention() }

// Abstention says why the server has answered without a vote, in the answer that the node's
// goroutine has just read. Waiting lets the answer bridge a lock. Unsound voids the node's
// confirmation of that lock. Unexplained does neither: the answer counts like silence.
func (v *Voter) Abstention() protocol.Abstention {
	switch {
	case v.cfg.Clock.Mono() < v.clocks.excludedUntil(v.node), v.Seat().Contends:
		// Its clock may have expired the key, or it may be granting locks to the clients of another
		// list.
		return protocol.Unsound
	case v.server.Fault != nil && !v.server.NotMaster, v.fault != nil && v.table.duplicateFault(v.node) != nil:
		// It is a master of a kind that never votes, such as one that evicts keys; or it also
		// answers under another node's name.
		return protocol.Unsound
	case v.wantedMarker == protocol.Unmatched && v.table.isMarkerInvalid(v.node):
		// It may have lost keys within its run, and other clients still find its vote.
		return protocol.Unsound
	case v.fault != nil, v.wantedMarker == protocol.Unmatched:
		// It was a replica, lacked replicas or refused a command. That may be over, and has let
		// nobody else take the lock.
		return protocol.Unexplained
	case !v.undecided && v.table.whyUnfit(v.node) != nil:
		// It has no fault, so a marker makes it unfit, such as one of other clients. The table says
		// so only once decide has run.
		return protocol.Unsound
	case v.isWaiting && v.Seat().Stage != roster.Unread:
		return protocol.Waiting
	}
	return protocol.Unexplained
}
