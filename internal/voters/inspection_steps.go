package voters

import (
	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/voters/serverinfo"
)

// These steps of a Voter hand the result of an inspection (a reading of the server's INFO and
// marker, see inspection.go) to the parts that need it. They send nothing, and leave the conclusion
// to Voter.decide. A run is a server's process since its last promotion.

// takeInspection stores what the replies to an inspection show, and schedules the next one. asked
// is when the commands left.
func (v *Voter) takeInspection(inspection []redis.Cmder, asked clock.Instant) {
	got := v.cfg.parseInspection(v.node, inspection)
	v.fault, v.redial, v.undecided = got.fault, got.redial, true

	// 1. Plan for a node that votes; decide brings the next inspection forward if this one does
	// not. Without a guard, it is enough to count the replicas, one of which may be taking over.
	if v.schedule.inspectAt(v.cfg.Clock.Mono().Add(longInterval)); v.cfg.Mode() == BestEffort {
		v.promotion.note(v.server, got.server, asked.Mono)
		v.schedule.inspectAt(clock.Never)
	}

	// 2. The server. INFO forgets an old promotion, so if the marker could not be read, the last
	// known one has to tell.
	if got.extent == readServer {
		got.server = got.server.KeepRun(v.marker.stored.Marker)
	}
	if got.extent >= readServer {
		v.setServer(got.server)
		v.prober.setServer(got, asked)
	}

	// 3. Its cluster. A slot is inspected more often, because a migration does not change the
	// marker.
	if got.cluster.id != "" {
		now := v.cfg.Clock.Mono()
		if v.slot.inspected(got) {
			v.delays.restartForMarker(now)
		}
		v.schedule.inspectAt(now.Add(min(slotInterval, v.cfg.censusInterval()/2)))
		if got.slotFault != nil && !got.cluster.migrating {
			v.schedule.inspectSoon() // a failover is often over in a moment
		}
	}

	// 4. Its roster and its marker. A migration invalidates even a nonce that has only just been
	// seen (rule 5).
	if got.extent == readAll {
		v.seat.setReading(got.stored, v.server, asked)
		v.setMarker(got.stored)
	}
	if got.cluster.migrating {
		v.gate.update(v.node, (*nodeEntry).invalidateMarker)
	}
}

// setServer stores which server an inspection has shown. If that is in another run than before, the
// parts drop what they knew of the previous run: its roster, its replicas' confirmation, and what
// was held against its marker and its clock.
func (v *Voter) setServer(s serverinfo.Server) {
	newRun := s.Run != v.server.Run
	v.server = s
	if newRun {
		v.persistence.config = configUnasked
		v.marker.setRun(s.Run)
		v.tracker.newRun(s.Run)
		v.seat.forget()
		v.prober.reset()
	}
	v.persistence = v.cfg.persistenceOf(v.node, s, v.persistence.config)
	v.gate.update(v.node, func(n *nodeEntry) {
		n.persistence = v.persistence
		if n.run, n.process = s.Run, s.Process; newRun {
			n.markerInvalid = false
			v.clocks.newRunLocked(v.node)
		}
	})
}

// setMarker stores the marker that the server has shown, in an inspection or in the reply to a
// write, and passes it on to the parts that judge it.
func (v *Voter) setMarker(s protocol.State) {
	// A marker's restart delay is measured from when we see it first. That includes a first
	// inspection that finds none.
	if s.Marker != v.marker.stored.Marker || v.delays.firstSeen(forMarker) == 0 && s.Marker == "" {
		v.delays.start(forMarker)
		// An invalidated marker has to be followed by a new nonce. If this is one, whoever wrote
		// it, that is done.
		v.gate.update(v.node, func(n *nodeEntry) { n.markerInvalid = n.markerInvalid && s.Marker.IsVote() })
	}
	v.delays.watch(forMarker, v.cfg.nonceWatch(s.Marker, v.server))
	v.marker.stored = s
	stage := v.marker.stage()

	// How many other masters of a cluster must have named the server depends on whether its delay
	// has yet to begin (rules 6 and 7).
	if why := v.slot.check(stage); why != nil {
		v.pauseSlot(why)
	}
	v.failbacks.observe(v.node, serverSighting{run: v.server.Run, fit: v.fault == nil, marked: s.Marker.Run() == v.server.Run,
		votes: stage == hasVote, sharded: v.server.Sharded, confirmed: v.slot.witnesses.confirmed}, v.cfg.Clock.Mono())
	v.settings.setAuthor(v.node, v.cfg.authorOf(s, v.server, v.delays.began(forMarker)))
}

// markUnfit takes the vote of a server that has refused a command which its vote needs, until the
// next inspection. what says what could not be done. That inspection takes a new connection,
// because a replaced master refuses writes, too, and the name may lead to its successor by now.
func (v *Voter) markUnfit(what string, err error) {
	v.fault, v.redial = refusalError(what, err), true
	v.schedule.inspectAt(v.cfg.Clock.Mono().Add(shortInterval))
	v.setState(unfit, v.fault, 0)
}
