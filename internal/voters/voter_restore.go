package voters

import (
	"cmp"
	"context"
	"strings"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/fence"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// The steps by which a Voter gets its node's vote back.

// restore brings a node that has lost its vote one step nearer to it.
func (v *Voter) advanceToVote(c Conn, stage markerStage) {
	now := v.cfg.Clock.Mono()

	// 1. The node, or the whole keyspace, may belong to other clients.
	may := v.settings.permission(v.node)
	if may.action == keepOut || may.action == takeOver {
		v.schedule.inspectBy(now.Add(shortInterval))
		v.setState(unfit, may.why, 0)
		if may.action == takeOver && now >= v.marker.notBefore {
			theirs := strings.TrimSuffix(may.why.Error(), ": "+protocol.UseTheirs) // that advice is for a pool that yields
			v.reporter.advise(reason.Text("this pool takes it over from clients with other settings; find and stop them: " + theirs))
			v.writeNonce(c, may.note)
		}
		return
	}

	// 2. Say until when it waits. A wrong clock begins a wait anew, too: it may have expired the keys that the node bridges.
	forgot := stage.needsNonce() || v.table.isMarkerInvalid(v.node)
	quarantine := v.marker.stored.Note().Quarantine
	over := v.delays.began(forMarker).Add(max(v.cfg.restartDelay, quarantine))
	switch {
	case may.action == awaitOthers && now < v.delays.firstSeen(forMarker).Add(v.cfg.BaseTimeout): // acquires wait that long for the answers, too
		over = now
		v.schedule.inspectBy(v.delays.firstSeen(forMarker).Add(v.cfg.BaseTimeout))
	case forgot:
		over = now.Add(v.cfg.restartDelay)
	case stage >= cleared:
		over = now
	}
	isNew := stage == unmarked || stage == hasNonce && v.marker.stored.Marker.IsNew()
	v.gate.update(v.node, func(n *nodeEntry) { n.notice.isNew = isNew })
	seatedAt, unseated := v.seat.seatedAt(&v.delays, stage)
	over = max(over, may.until, seatedAt)
	v.setState(waiting, cmp.Or(may.why, unseated), over)

	// 3. Take the next step.
	switch {
	case may.action == awaitOthers:
		v.schedule.inspectBy(now.Add(shortInterval))
	case now < v.marker.notBefore: // another client wrote it a moment ago
		v.schedule.inspectBy(v.marker.notBefore)
	case stage == legacy:
		v.migrateLegacy(c)
	case forgot:
		v.writeNonce(c, protocol.Note{Quarantine: quarantine})
	case now < over:
		v.schedule.inspectBy(min(now.Add(shortInterval), over))
	case may.action == nonceOnly:
		v.schedule.inspectBy(now.Add(shortInterval))
	case stage == cleared && seatedAt == 0:
		v.writeVote(c, nil)
	case v.clocks.doubtsOurClock(): // a guard cannot be measured by a clock in doubt
		v.schedule.inspectBy(now.Add(shortInterval))
	default:
		v.schedule.inspectBy(now.Add(v.cfg.BaseTimeout))
		counters, byClock, ok := v.counters.collect(v.node, max(v.delays.firstSeen(forMarker), v.delays.firstSeen(forSeat)))
		if ok && byClock && len(v.cfg.Nodes) > 1 { // the only node has done so with its nonce
			counters, ok = v.skipLostFences(c, counters)
		}
		if ok {
			v.writeVote(c, counters)
		}
	}
}

// migrate replaces a redlock/1 marker, which shuts its clients out. Their least ACL rule has no GETRANGE, without which we could neither renew
// nor release. Then they keep the node.
func (v *Voter) migrateLegacy(c Conn) {
	trial := redis.NewStringCmd(context.Background(), "getrange", v.stateKey+":probe", 0, 0)
	switch {
	case !c.Exchange(trial):
	case redis.HasErrorPrefix(trial.Err(), "NOPERM"):
		v.markUnfit("it is not migrated from "+protocol.LegacyFormat, reason.Text("grant its user +getrange"))
	default:
		v.reporter.advise(reason.Format("it is being migrated from %s, whose clients are refused from now on: it waits as after a restart", protocol.LegacyFormat))
		v.writeNonce(c, protocol.Note{})
	}
}

// writeNonce makes every client wait for guard + F from when the nonce is first seen.
func (v *Voter) writeNonce(c Conn, n protocol.Note) {
	var counters map[string]string
	if len(v.cfg.Nodes) == 1 {
		var ok bool
		if counters, ok = v.skipLostFences(c, nil); !ok {
			return
		}
	}
	nonce := v.cfg.agreement.Nonce(v.server.Run, v.marker.stored.Marker).With(n)
	if v.settings.isTentative(v.node) {
		nonce.Guard = protocol.GuardTentative
	}
	v.replaceMarker(c, nonce, counters)
}

// writeVote gives the node its vote, after its fence counters are raised to the given ones.
func (v *Voter) writeVote(c Conn, counters map[string]string) {
	v.replaceMarker(c, protocol.State{Marker: v.cfg.agreement.Vote(v.server.Run)}, counters)
}

// replace writes another marker if the last one is still there. Then it decides by the marker that is there afterwards.
func (v *Voter) replaceMarker(c Conn, to protocol.State, counters map[string]string) {
	mark := protocol.Mark{Key: v.stateKey, From: v.marker.stored, To: to, Counters: withResyncs(counters, v.prober.resyncs)}
	if to.Marker.IsVote() {
		var seated bool
		if mark.Roster, seated = v.seat.writeWithVote(); !seated {
			return
		}
	}
	now, replaced, ok, err := v.sendMark(c, mark)
	if !ok {
		return
	}
	if err != nil {
		v.markUnfit("its marker cannot be written", err)
		return
	}
	if !replaced {
		v.marker.backOff(v.cfg.Clock.Mono())
	}
	v.setMarker(now)
	v.decide(c)
}

// mark sends m, and returns its result. ok is false if the connection broke.
func (v *Voter) sendMark(c Conn, m protocol.Mark) (now protocol.State, replaced, ok bool, err error) {
	load := redis.NewStringCmd(context.Background(), "script", "load", protocol.MarkScript().Source)
	cmds, asked := m.Commands(), v.cfg.Now()
	first, lastUse := []redis.Cmder{load}, protocol.ReadGuardField(m.Key)
	if m.From.Marker.AdmitsUnguarded() && !m.To.Marker.AdmitsUnguarded() {
		first = append(first, lastUse)
	}
	if !c.Exchange(append(first, cmds...)...) { // together, or a SCRIPT FLUSH could come between
		return now, false, false, nil
	}
	if now, replaced, err = m.Result(cmds); err != nil {
		return now, false, true, cmp.Or(load.Err(), err)
	}
	if replaced && protocol.GuardUse(lastUse.Val()) == protocol.GuardOff {
		v.reporter.advise(reasonGuardTurnedOn)
	}
	v.seat.setReading(now, v.server, asked)
	return now, replaced, true, nil
}

// markUnfit takes the vote of a server that refuses what its vote needs.
func (v *Voter) markUnfit(what string, err error) {
	v.fault, v.redial = refusalError(what, err), true // an old master refuses writes, too
	v.schedule.inspectAt(v.cfg.Clock.Mono().Add(shortInterval))
	v.setState(unfit, v.fault, 0)
}

// skipLost returns the counters for a node that may have lost the last fences, when too few others can tell them. known are those that the
// others did tell. ok is that of readCounters.
func (v *Voter) skipLostFences(c Conn, known map[string]string) (_ map[string]string, ok bool) {
	own, micros, ok := v.readCounters(c)
	if !ok {
		return nil, false
	}
	if raiseCounters(own, known); !v.cfg.skipAhead(own, micros) {
		return known, true
	}
	v.reporter.advise(reasonCountersAhead)
	return own, true
}

// readCounters returns the node's counters and its time in microseconds. It leaves out damaged ones and reports them. ok is false if the
// server did not answer, or has another marker than we thought.
func (v *Voter) readCounters(c Conn) (counters map[string]string, micros uint64, ok bool) {
	ctx := context.Background()
	args := []any{"hmget", v.stateKey, protocol.MarkerField} // and not HGETALL: acquires need HMGET, and this shows that the user may call it
	for _, stripe := range fence.StripeNames {
		args = append(args, stripe)
	}
	now, all := redis.NewTimeCmd(ctx, "time"), redis.NewSliceCmd(ctx, args...)
	seats, asked := protocol.ReadRoster(v.stateKey), v.cfg.Now() // a node that returns needs the latest records, too
	if !c.Exchange(seats, now, all) {
		return nil, 0, false
	}
	v.HeardRoster(seats, asked)
	fields := all.Val()
	if err := cmp.Or(all.Err(), now.Err()); err != nil || len(fields) != 1+fence.Stripes {
		if v.schedule.inspectAt(v.cfg.Clock.Mono().Add(shortInterval)); !v.explainer.votes(v.node) {
			v.markUnfit("its fence counters cannot be read", cmp.Or(err, error(reason.Unexpected)))
		}
		return nil, 0, false
	}
	if there, _ := fields[0].(string); protocol.Marker(there) != v.marker.stored.Marker {
		v.schedule.inspectSoon()
		return nil, 0, false
	}
	micros = uint64(max(0, now.Val().UnixMicro()))
	counters, anyDamaged := parseCounters(fields[1:], micros)
	if anyDamaged {
		v.reporter.advise(v.cfg.DamagedCounterError(v.node))
	}
	return counters, micros, true
}
