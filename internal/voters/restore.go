package voters

import (
	"cmp"
	"context"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// How a node that has lost its vote gets it back.

// restore brings a node that has lost its vote one step nearer to it.
func (v *Voter) restore(c Conn, s standing) {
	vs := v.vs
	now := vs.Clock.Mono()

	// 1. Other clients may have a claim to the node, or to the whole keyspace.
	r := vs.rule(v.index)
	if r.action == keepOut || r.action == takeOver {
		v.dueAt = min(v.dueAt, now.Add(inspectOthers))
		v.setState(unfit, r.why, 0)
		if r.action == takeOver && now >= v.writeAt {
			v.adviseOnce(reason.Format("this pool takes it over from clients with other settings; find and stop them: %v", r.why))
			v.writeNonce(c, r.note)
		}
		return
	}

	// 2. Say until when it waits. A wrong clock begins a wait anew, too: it may have expired the keys that the node bridges.
	forgot := s.needsNonce() || vs.isRevoked(v.index)
	quarantine := v.found.Note().Quarantine
	over := v.waitBegan().Add(max(vs.watch, quarantine))
	switch {
	case r.action == listen && now < v.since.Add(vs.Timeout): // acquires wait that long for the answers, too
		over = now
		v.dueAt = min(v.dueAt, v.since.Add(vs.Timeout))
	case forgot:
		over = now.Add(vs.watch)
	case s >= cleared:
		over = now
	}
	isNew := s == unmarked || s == watched && v.found.Marker.IsNew()
	vs.update(v.index, func(n *status) { n.isNew = isNew })
	seatedAt, unseated := v.seatedAt(s)
	over = max(over, r.until, seatedAt)
	v.setState(waiting, cmp.Or(r.why, unseated), over)

	// 3. Take the next step.
	switch {
	case r.action == listen:
		v.dueAt = min(v.dueAt, now.Add(inspectOthers))
	case now < v.writeAt: // another client wrote it a moment ago
		v.dueAt = min(v.dueAt, v.writeAt)
	case s == legacy:
		v.migrate(c)
	case forgot:
		v.writeNonce(c, protocol.Note{Quarantine: quarantine})
	case now < over:
		v.dueAt = min(v.dueAt, now.Add(inspectOthers), over)
	case r.action == nonceOnly:
		v.dueAt = min(v.dueAt, now.Add(inspectOthers))
	case s == cleared && seatedAt == 0:
		v.writeVote(c, nil)
	case v.doubtsOurClock(): // a guard cannot be measured by a clock in doubt
		v.dueAt = min(v.dueAt, now.Add(inspectOthers))
	default:
		v.dueAt = min(v.dueAt, now.Add(vs.Timeout))
		counters, byClock, ok := vs.collected(v.index, max(v.since, v.seat.since))
		if ok && byClock && len(vs.nodes) > 1 { // the only node has done so with its nonce
			counters, ok = v.skipLost(c, counters)
		}
		if ok {
			v.writeVote(c, counters)
		}
	}
}

// migrate replaces a redlock/1 marker, which shuts its clients out. Their least ACL rule has no GETRANGE, without which we could neither renew
// nor release. Then they keep the node.
func (v *Voter) migrate(c Conn) {
	probe := redis.NewStringCmd(context.Background(), "getrange", v.keys.State()+":probe", 0, 0)
	switch {
	case !c.Exchange(probe):
	case redis.HasErrorPrefix(probe.Err(), "NOPERM"):
		v.markUnfit("it is not migrated from "+protocol.LegacyFormat+" until its user has +getrange", probe.Err())
	default:
		v.adviseOnce(reason.Format("it is being migrated from %s, whose clients are refused from now on: it waits as after a restart", protocol.LegacyFormat))
		v.writeNonce(c, protocol.Note{})
	}
}

// writeNonce makes every client wait for guard + F from when the nonce is first seen.
func (v *Voter) writeNonce(c Conn, n protocol.Note) {
	vs := v.vs
	var counters map[string]string
	if len(vs.nodes) == 1 {
		var ok bool
		if counters, ok = v.skipLost(c, nil); !ok {
			return
		}
	}
	nonce := vs.terms.Nonce(v.server.run, v.found.Marker).With(n)
	if vs.guessesGuard() {
		nonce.Guard = protocol.GuardTentative
	}
	v.replace(c, nonce, counters)
}

// writeVote gives the node its vote, after its fence counters are raised to the given ones.
func (v *Voter) writeVote(c Conn, counters map[string]string) {
	v.replace(c, protocol.State{Marker: v.vs.terms.Vote(v.server.run)}, counters)
}

// replace writes another marker if the last one is still there. Then it decides by the marker that is there afterwards.
func (v *Voter) replace(c Conn, to protocol.State, counters map[string]string) {
	mark := protocol.Mark{Key: v.keys.State(), From: v.found, To: to, Counters: v.withResyncs(counters)}
	if to.Marker.IsVote() && v.vs.roster != nil {
		w, stands := v.vs.roster.Serve(v.index, v.seat.witnessed)
		if mark.Roster = protocol.Swap(w); !stands {
			return
		}
	}
	now, replaced, ok, err := v.mark(c, mark)
	if !ok {
		return
	}
	if err != nil {
		v.markUnfit("its marker cannot be written", err)
		return
	}
	if !replaced { // another client was first: write again soon; if that goes on, once a second
		v.fails++
		v.writeAt = v.vs.Clock.Mono().Add(min(inspectOthers, pauseBetween<<min(v.fails, 10)))
	}
	v.setMarker(now)
	v.decide(c)
}

// mark sends m, and returns its result. ok is false if the connection broke.
func (v *Voter) mark(c Conn, m protocol.Mark) (now protocol.State, replaced, ok bool, err error) {
	load := redis.NewStringCmd(context.Background(), "script", "load", protocol.MarkScript.Source)
	cmds, asked := m.Commands(), v.vs.Now()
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
		v.adviseOnce(turnedGuardOn(m.Key))
	}
	v.setRoster(now, asked)
	return now, replaced, true, nil
}

// markUnfit takes the vote of a server that refuses what its vote needs.
func (v *Voter) markUnfit(what string, err error) {
	v.fault, v.redial = reason.Text(what+": "+reason.ServerText(err.Error()).Error()), true // an old master refuses writes, too
	v.dueAt = v.vs.Clock.Mono().Add(inspectOthers)
	v.setState(unfit, v.fault, 0)
}
