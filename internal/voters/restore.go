package voters

import (
	"context"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/reason"
)

// How a node that has lost its vote gets it back.

// restore brings a node that has lost its vote one step nearer to it.
func (v *Voter) restore(c Conn, m marker) {
	vs := v.vs
	now := vs.Clock.Mono()

	// 1. Other clients may have a claim to the node, or to the whole keyspace.
	r := vs.rule(v.index)
	if r.action == keepOut || r.action == takeOver {
		v.dueAt = min(v.dueAt, now+inspectOthers)
		v.setState(unfit, r.why, 0)
		if r.action == takeOver && now >= v.writeAt {
			v.adviseOnce(reason.Format("this pool takes it over from clients with other settings; find and stop them: %v", r.why))
			v.writeNonce(c, r.note)
		}
		return
	}

	// 2. Say until when it waits.
	forgot := m.run != v.server.run || v.found == v.votingMarker() // the second: it was revoked
	quarantine := parseNote(v.note, v.found).quarantine
	over := v.since + max(vs.watch, quarantine)
	switch {
	case r.action == listen && now < v.since+vs.Timeout: // acquires wait that long for the answers, too
		over = now
		v.dueAt = min(v.dueAt, v.since+vs.Timeout)
	case forgot:
		over = now + vs.watch
	case m.isCleared():
		over = now
	}
	isNew := v.found == "" || m.isNew() && !forgot
	vs.update(v.index, func(n *status) { n.isNew = isNew })
	over = max(over, r.until)
	v.setState(waiting, r.why, over)

	// 3. Take the next step.
	switch {
	case r.action == listen:
		v.dueAt = min(v.dueAt, now+inspectOthers)
	case now < v.writeAt: // another client wrote it a moment ago
		v.dueAt = min(v.dueAt, v.writeAt)
	case m.isLegacy():
		v.migrate(c)
	case forgot:
		v.writeNonce(c, note{quarantine: quarantine})
	case now < over:
		v.dueAt = min(v.dueAt, now+inspectOthers, over)
	case r.action == nonceOnly:
		v.dueAt = min(v.dueAt, now+inspectOthers)
	case m.isCleared():
		v.replace(c, v.votingMarker(), note{}, nil)
	case vs.check.Load() != nil || vs.Barred() > 0: // a guard cannot be measured by a clock in doubt
		v.dueAt = min(v.dueAt, now+inspectOthers)
	default:
		v.dueAt = min(v.dueAt, now+vs.Timeout)
		counters, byClock, ok := vs.collected(v.index, v.since)
		if ok && byClock && len(vs.nodes) > 1 { // the only node has done so with its nonce
			counters, ok = v.leap(c, counters)
		}
		if ok {
			v.replace(c, v.votingMarker(), note{}, counters)
		}
	}
}

// migrate replaces a redlock/1 marker, which shuts its clients out. Their least ACL rule has no GETRANGE, without which we could neither renew
// nor release. Then they keep the node.
func (v *Voter) migrate(c Conn) {
	probe := redis.NewStringCmd(context.Background(), "getrange", v.vs.State+":probe", 0, 0)
	switch {
	case !c.Exchange(probe):
	case redis.HasErrorPrefix(probe.Err(), "NOPERM"):
		v.markUnfit("it is not migrated from "+legacyFormat+" until its user has +getrange", probe.Err())
	default:
		v.adviseOnce(reason.Format("it is being migrated from %s, whose clients are refused from now on: it waits as after a restart", legacyFormat))
		v.writeNonce(c, note{})
	}
}

// writeNonce makes every client wait for guard + F from when it first sees the nonce.
func (v *Voter) writeNonce(c Conn, n note) {
	vs := v.vs
	var counters map[string]string
	if len(vs.nodes) == 1 {
		var ok bool
		if counters, ok = v.leap(c, nil); !ok {
			return
		}
	}
	v.replace(c, marker{vs.settings, v.server.run, newNonce(v.found)}.String(), n, counters)
}

// replace writes another marker if the last one is still there. Then it decides by the marker that is there afterwards.
func (v *Voter) replace(c Conn, to string, n note, counters map[string]string) {
	ctx := context.Background()
	load := redis.NewStringCmd(ctx, "script", "load", markLua)
	if !c.Exchange(load) {
		return
	}
	args := []any{"evalsha", load.Val(), 1, v.vs.State, v.found, to}
	for stripe, counter := range counters {
		args = append(args, stripe, counter)
	}
	if text := n.text(to); text != v.note {
		args = append(args, noteField, text)
	}
	mark, noted := redis.NewCmd(ctx, args...), v.vs.readField(noteField)
	if !c.Exchange(mark, noted) {
		return
	}
	switch there, err := mark.Result(); {
	case load.Err() != nil:
		v.markUnfit("its marker cannot be written", load.Err())
	case err != nil:
		v.markUnfit("its marker cannot be written", err)
	case there == int64(1):
		v.setMarker(to, n.text(to))
		v.decide(c)
	default: // another client was first: write again soon; if that goes on, once a second
		v.fails++
		v.writeAt = v.vs.Clock.Mono() + min(inspectOthers, pauseBetween<<min(v.fails, 10))
		text, _ := there.(string)
		v.setMarker(text, noted.Val())
		v.decide(c)
	}
}

// markUnfit takes the vote of a server that refuses what its vote needs.
func (v *Voter) markUnfit(what string, err error) {
	v.fault, v.redial = reason.Text(what+": "+reason.ServerText(err.Error()).Error()), true // an old master refuses writes, too
	v.dueAt = v.vs.Clock.Mono() + inspectOthers
	v.setState(unfit, v.fault, 0)
}
