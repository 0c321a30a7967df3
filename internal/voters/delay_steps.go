package voters

import (
	"cmp"
	"strings"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// Rule 4 (docs/safety.md): a server whose marker is missing or outdated may have forgotten a lock
// that is still held. If it voted at once, it could complete a second quorum for that lock. So the
// first client to notice writes a nonce, a random marker, and the server has no vote until the same
// nonce has been there for a restart delay, guard + F. By then every forgotten lock has expired: a
// replaced master stops granting within F, and no lock outlasts its last grant by more than the
// guard. Another loss of data removes the nonce, and the delay begins anew.

// advanceToVote takes the next step for a node that has no fault, but no vote either. stage is that
// of its marker. Over several calls it writes a nonce, lets the restart delay pass, collects the
// fence counters, and writes the vote. Each call publishes the node's state, and either writes a
// marker or schedules the next inspection.
func (v *Voter) advanceToVote(c Conn, stage markerStage) {
	now := v.cfg.Clock.Mono()

	// 1. The node, or the whole keyspace, may belong to clients with other settings. Then it is
	// unfit, until our nonce has replaced their marker.
	may := v.settings.permission(v.node)
	if may.action == keepOut || may.action == takeOver {
		v.schedule.inspectBy(now.Add(shortInterval))
		v.setState(unfit, may.why, 0)
		if may.action == takeOver && now >= v.marker.notBefore {
			// The advice UseTheirs is for a pool that yields.
			theirs := strings.TrimSuffix(may.why.Error(), ": "+protocol.UseTheirs)
			v.reporter.advise(reason.Text("this pool takes it over from clients with other settings; find and stop them: " + theirs))
			v.writeNonce(c, may.note)
		}
		return
	}

	// 2. Publish until when it waits. An invalidated marker needs a new nonce even if it is one: a
	// wrong clock, for example, may have expired the keys of locks that were renewed there during
	// the delay.
	forgot := stage.needsNonce() || v.table.isMarkerInvalid(v.node)
	quarantine := v.marker.stored.Note().Quarantine
	over := v.delays.began(forMarker).Add(max(v.cfg.restartDelay, quarantine))
	switch {
	case may.action == awaitOthers && now < v.delays.firstSeen(forMarker).Add(v.cfg.BaseTimeout):
		// The other nodes will answer in a moment. Until then the node's state counts as open, so
		// that acquires wait for them, too.
		over = now
		v.schedule.inspectBy(v.delays.firstSeen(forMarker).Add(v.cfg.BaseTimeout))
	case forgot:
		over = now.Add(v.cfg.restartDelay)
	case stage >= cleared: // its marker needs no delay, though its seat may
		over = now
	}
	isNew := stage == unmarked || stage == hasNonce && v.marker.stored.Marker.IsNew()
	seatedAt, unseated := v.seat.seatedAt(&v.delays, stage)
	over = max(over, may.until, seatedAt)
	blamedUntil := v.clocks.blamedUntil()
	prolonged := blamedUntil > over && may.action != awaitOthers && (stage == hasNonce || seatedAt > 0)
	if prolonged {
		over = blamedUntil
	}
	v.gate.update(v.node, func(n *nodeEntry) { n.notice.isNew, n.notice.prolonged = isNew, prolonged })
	v.setState(waiting, cmp.Or(may.why, unseated), over)

	// 3. Take the next step. The cases are in the order in which a node passes them.
	switch {
	case may.action == awaitOthers: // nothing may be written yet
		v.schedule.inspectBy(now.Add(shortInterval))
	case now < v.marker.notBefore: // another client wrote the marker a moment ago
		v.schedule.inspectBy(v.marker.notBefore)
	case stage == legacy:
		v.migrateLegacy(c)
	case forgot:
		v.writeNonce(c, protocol.Note{Quarantine: quarantine})
	case now < over:
		v.schedule.inspectBy(min(now.Add(shortInterval), over))
	case may.action == nonceOnly:
		// The delay is over, but the keyspace may not get its first vote yet.
		v.schedule.inspectBy(now.Add(shortInterval))
	case stage == cleared && seatedAt == 0:
		// The server has never had a lock, and so has lost no fence counter.
		v.writeVote(c, nil)
	case v.clocks.doubtsOurClock(): // a clock in doubt cannot tell that the delay is over
		v.schedule.inspectBy(now.Add(shortInterval))
	default:
		// The vote takes the other nodes' fence counters (rule 9). Until they are there, each call
		// asks again.
		v.schedule.inspectBy(now.Add(v.cfg.BaseTimeout))
		counters, byClock, ok := v.counters.collect(v.node, max(v.delays.firstSeen(forMarker), v.delays.firstSeen(forSeat)))
		// If there is only one node, it has skipped lost fences with its nonce.
		if ok && byClock && len(v.cfg.Nodes) > 1 {
			counters, ok = v.jumpPastLostFences(c, counters)
		}
		if ok {
			v.writeVote(c, counters)
		}
	}
}
