package voters

import (
	"cmp"
	"context"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/fence"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// These steps of a Voter read its server's fence counters, from which fencing tokens are made. They
// are part of rule 9 (docs/safety.md): a server that has lost its data must not hand out lower
// tokens than before. counters.go has the argument.

// jumpPastLostFences returns the counters to store on a server that may have lost its latest
// fences, when too few other nodes answer to tell them. known are the counters of those that did
// answer.
//
// Usually that is the result: fences follow the clocks, so the server's clock will be above every
// lost fence by the time that it votes. That fails if known, or the server's own counters, are far
// ahead of its clock. Then the result is higher still, by what may have been lost, and the operator
// is warned. ok is that of readCounters.
func (v *Voter) jumpPastLostFences(c Conn, known map[string]string) (_ map[string]string, ok bool) {
	own, micros, ok := v.readCounters(c)
	if !ok {
		return nil, false
	}
	if raiseCounters(own, known); !v.cfg.jumpAhead(own, micros) {
		return known, true
	}
	v.reporter.advise(reasonCountersAhead)
	return own, true
}

// readCounters returns the server's counters by stripe, and its time in microseconds. It leaves out
// damaged counters and reports them. ok is false if the server did not answer, refused, or has
// another marker than we thought: then it may have just lost its counters. A refusal makes a node
// unfit, unless it votes.
func (v *Voter) readCounters(c Conn) (counters map[string]string, micros uint64, ok bool) {
	ctx := context.Background()
	// This is HMGET and not HGETALL: acquires need HMGET, and this shows that the user may call it.
	args := []any{"hmget", v.stateKey, protocol.MarkerField}
	for _, stripe := range fence.StripeNames {
		args = append(args, stripe)
	}
	now, all := redis.NewTimeCmd(ctx, "time"), redis.NewSliceCmd(ctx, args...)
	// A node that returns needs the latest roster, too.
	seats, asked := protocol.ReadRoster(v.stateKey), v.cfg.Now()
	if !c.Exchange(seats, now, all) {
		return nil, 0, false
	}
	v.HeardRoster(seats, asked)
	fields := all.Val()
	// The server has refused, or sent something else than we asked for.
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
