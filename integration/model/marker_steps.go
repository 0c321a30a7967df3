package main

import "fmt"

// fault emits the faults that the node can suffer.
func (r markerRules) fault(s markerState, emit func(string, markerState)) {
	if r.restarts {
		emit("it restarts empty", r.begins(s, markerValue{}))
	}
	if r.copies {
		to := s
		to.copied = s.now.marker
		emit("its marker is copied, to a replica or to disk", to)
		emit("it restarts with old data", r.begins(s, s.copied))
	}
	if r.promotions {
		to := r.begins(s, s.copied)
		to.now.promoted = r.seenFailover
		if s.serves > 0 {
			emit("a replica is promoted again; the older master goes on", to)
		}
		to.old, to.serves = s.now, r.failover+1 // gone when more than F has passed
		if r.outlives {
			to.serves += r.guard + r.failover
		}
		emit("a replica is promoted; the old master goes on", to)
	}
	if r.processIsRun {
		to := s
		to.now.marker, to.now.key = s.copied, false
		emit("it is demoted and promoted again, with old data", to)
	}
	if r.flushes {
		to := s
		to.now.marker, to.now.key = markerValue{}, false
		emit("it is flushed", to)
	}
	if r.rollbacks {
		to := s
		to.now.marker, to.now.key = s.copied, false
		emit("it gets old data in the same run", to)
	}
	if r.wallClock && s.now.marker == (markerValue{markerWaits, s.now.run, s.now.marker.nonce}) {
		to := s
		to.now.marker = markerValue{markerSteady, s.now.run, 0}
		emit("its clock is set forward, and the time in its marker is long ago", to)
	}
}

// begins returns s with a new run that found marker in its data.
func (r markerRules) begins(s markerState, marker markerValue) markerState {
	s.now = markerServer{run: s.unusedRun(), marker: marker}
	return s
}

// connect lets client c connect to the server that the address leads to now, or led to a moment
// ago.
func (r markerRules) connect(s markerState, c int, emit func(string, markerState)) {
	for _, at := range []markerServer{s.now, s.old} {
		if to := s; at.run != 0 && s.views[c].run != at.run {
			to.views[c] = markerView{run: at.run}
			emit(fmt.Sprintf("%c connects to run %d", 'A'+c, at.run), to)
		}
	}
}

// probe lets client c write a probe, and see its acknowledgement at any later time. A probe on an
// old master reaches no replica.
func (r markerRules) probe(s markerState, c int, emit func(string, markerState)) {
	if to := s; s.views[c].run == s.now.run {
		to.views[c].probe = r.failover + 1 // void when more than F has passed
		emit(fmt.Sprintf("%c writes a probe, which the replicas receive", 'A'+c), to)
	}
	if v := &s.views[c]; v.probe > 0 {
		v.counts, v.probe = v.probe, 0
		emit(fmt.Sprintf("%c sees its probe acknowledged", 'A'+c), s)
	}
}

// tend lets client c maintain the marker. It replaces a missing marker, or one of another run, by a
// nonce. It watches a nonce, and replaces it by `steady` once it has watched it for long enough. It
// replaces a cleared marker by `steady` at once.
func (r markerRules) tend(s markerState, c int, emit func(string, markerState)) {
	v := s.views[c]
	if v.run == 0 || r.guardPerClient {
		return
	}
	at := r.server(&s, v.run)
	steady := markerValue{markerSteady, v.run, 0}
	if v.nonce.kind != markerMissing && v.watched >= r.enough(at) {
		r.send(s, markerWrite{v.nonce, steady}, emit)
	}
	switch {
	case at.marker.run != v.run:
		if r.firstUse && at.marker.kind == markerMissing {
			r.send(s, markerWrite{at.marker, steady}, emit)
		}
		r.sendNonce(s, c, at.marker, emit)
	case at.marker.kind == markerCleared:
		r.send(s, markerWrite{at.marker, steady}, emit)
	case at.marker.kind == markerSteady:
		if r.marks {
			r.sendNonce(s, c, at.marker, emit)
		}
	case v.nonce != at.marker:
		s.views[c].nonce, s.views[c].watched = at.marker, 0
		emit(fmt.Sprintf("%c sees the nonce", 'A'+c), s)
	}
}

// enough returns for how long a nonce must be watched.
func (r markerRules) enough(at *markerServer) uint8 {
	switch {
	case r.noFailover, r.seenFailover && !at.promoted:
		return r.guard
	case r.healsEarly:
		return r.guard + r.failover - 1
	}
	return r.guard + r.failover
}

// clear lets the operator clear the marker while no lock is held, and none can be held on an old
// master. A marker that is not a nonce of this run must become one first, by the same write that a
// client sends.
func (r markerRules) clear(s markerState, emit func(string, markerState)) {
	nothingHeld := (s.lock == 0 || r.initByKeys && !s.now.key) && (s.serves == 0 || r.initEarly)
	from := s.now.marker
	if nothingHeld && (from.kind == markerWaits && from.run == s.now.run || r.initFromAny && from.kind == markerMissing) {
		r.send(s, markerWrite{from, markerValue{markerCleared, s.now.run, 0}}, emit)
	}
}

func (r markerRules) sendNonce(s markerState, c int, from markerValue, emit func(string, markerState)) {
	to := markerValue{markerWaits, s.views[c].run, s.unusedNonce()}
	if r.sameNonce {
		to.nonce = 1
	}
	if r.watchFromSend {
		s.views[c].nonce, s.views[c].watched = to, 0
	}
	r.send(s, markerWrite{from, to}, emit)
}

// send puts a write on its way, if the model has room for it.
func (r markerRules) send(s markerState, write markerWrite, emit func(string, markerState)) {
	for w := range r.writes {
		if s.writes[w] == (markerWrite{}) {
			s.writes[w] = write
			emit("sent: "+write.String(), s)
			return
		}
	}
}

// apply lets write w reach its server.
func (r markerRules) apply(s markerState, w int, emit func(string, markerState)) {
	write := s.writes[w]
	if write == (markerWrite{}) {
		return
	}
	s.writes[w] = markerWrite{}
	at := r.server(&s, write.to.run)
	if at.marker != write.from && !r.overwrites {
		emit("refused: "+write.String(), s)
		return
	}
	at.marker = write.to
	emit("done: "+write.String(), s)
	if r.resends {
		s.writes[w] = write
		emit("done, and sent once more: "+write.String(), s)
	}
}
