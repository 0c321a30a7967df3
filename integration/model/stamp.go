package main

import "slices"

// The age of a nonce, as a process takes it from the stamp of an earlier one. marker.go shows that
// a node may vote once its nonce has been there for a whole wait. So the promise here is that no
// process takes a nonce for older than it is.
//
// Processes come one after another, but the write of one may arrive at any later time. A sound
// clock is up to stampSkew ahead of the true time. One machine's clock is wrong, and may be set
// anew between any two readings. A stamp stays when its nonce is replaced.

// stampRules say what runs on the machine with the wrong clock, and which rules of the protocol are
// broken.
type stampRules struct {
	wrongNodes  int // the first so many
	wrongClient bool

	anyNonce      bool // a stamp counts for whichever nonce is there
	anyRun        bool // and in whichever run
	noChecksum    bool
	readsFirst    bool // the clocks are read before the nonce is seen
	oneNode       bool // one node's clock is enough
	noClient      bool // the client's clock is left out
	stampsEarlier bool // the stamp has the earliest time of a majority
	agesLater     bool // the age is measured by the latest
	noSkew        bool
}

const (
	stampNodes   = 3
	stampSkew    = 1
	stampFar     = 3 // how wrong the wrong clock can be
	stampHorizon = 3 // ticks
)

// stampWatch is a nonce in a run. Both count from 1.
type stampWatch struct{ nonce, run int8 }

type stampField struct {
	watch         stampWatch // zero: there is no stamp
	nodes, client int8
}

type stampTime struct {
	read                     bool
	earliest, latest, client int8
}

type stampState struct {
	now      int8
	watch    stampWatch // of the server
	began    int8       // since when
	stored   stampField
	inFlight stampField

	seen  stampWatch // by the process
	time  stampTime
	early bool // a process took the nonce for older than it is
}

func (r stampRules) initial() []stampState { return []stampState{{watch: stampWatch{1, 1}}} }

func (r stampRules) wrong(s stampState) string {
	if s.early {
		return "a wait is cut short"
	}
	return ""
}

func (r stampRules) next(s stampState, step func(string, stampState)) {
	when := func(possible bool, what string, change func(*stampState)) {
		if to := s; possible {
			change(&to)
			step(what, to)
		}
	}
	first, hasSeen := s.watch == stampWatch{1, 1}, s.seen != stampWatch{}
	when(s.now < stampHorizon, "a tick", func(s *stampState) { s.now++ })
	when(first, "the nonce is replaced", func(s *stampState) { s.watch.nonce, s.began = 2, s.now })
	when(first, "a restart loads old data with this nonce", func(s *stampState) { s.watch.run, s.began = 2, s.now })
	when(s.inFlight != stampField{}, "a stamp arrives", func(s *stampState) { s.stored, s.inFlight = s.inFlight, stampField{} })
	when(s.stored != stampField{}, "the stamp is damaged", func(s *stampState) {
		if s.stored.nodes, s.stored.client = -stampFar, -stampFar; !r.noChecksum {
			s.stored = stampField{}
		}
	})
	when(!hasSeen, "a process sees the nonce", func(s *stampState) { s.seen = s.watch })
	if !s.time.read && (hasSeen || r.readsFirst) {
		r.readClocks(s.now, 0, nil, func(t stampTime) { when(true, "it reads the clocks", func(s *stampState) { s.time = t }) })
	}
	when(hasSeen && s.time.read, "it takes the age, or sends a stamp", r.date)
}

// readClocks yields all results of reading the client's clock, and those of some nodes from this
// one on.
func (r stampRules) readClocks(now int8, node int, read []int8, yield func(stampTime)) {
	shows := func(wrong bool) []int8 {
		if wrong {
			return []int8{now - stampFar, now, now + stampFar}
		}
		return []int8{now, now + stampSkew}
	}
	if node < stampNodes {
		r.readClocks(now, node+1, read, yield)
		for _, t := range shows(node < r.wrongNodes) {
			r.readClocks(now, node+1, append(slices.Clip(read), t), yield)
		}
		return
	}
	need := stampNodes/2 + 1
	if r.oneNode {
		need = 1
	}
	if read = slices.Sorted(slices.Values(read)); len(read) >= need {
		for _, client := range shows(r.wrongClient) {
			yield(stampTime{true, read[len(read)-need], read[need-1], client})
		}
	}
}

// date ends a process.
func (r stampRules) date(s *stampState) {
	seen, now, then := s.seen, s.time, s.stored
	s.seen, s.time = stampWatch{}, stampTime{}
	counts := then != stampField{} && (then.watch.nonce == seen.nonce || r.anyNonce) && (then.watch.run == seen.run || r.anyRun)
	if !counts || then.nodes > now.latest+stampSkew || then.client > now.client+stampSkew {
		if s.inFlight = (stampField{seen, now.latest, now.client}); r.stampsEarlier {
			s.inFlight.nodes = now.earliest
		}
		return
	}
	age := now.earliest - then.nodes
	if r.agesLater {
		age = now.latest - then.nodes
	}
	if !r.noClient {
		age = min(age, now.client-then.client)
	}
	if !r.noSkew {
		age -= stampSkew
	}
	s.early = seen == s.watch && age > s.now-s.began // otherwise its vote fails the compare-and-set
}

func stampRuns() []run {
	stampRun := func(name string, convicted bool, says string, r stampRules) run {
		return run{"stamp/" + name, says, convicted, func(limit int) result { return explore(r, limit) }}
	}
	return []run{
		stampRun("safe", false, "a node and the clients share a wrong clock", stampRules{wrongNodes: 1, wrongClient: true}),
		stampRun("safe/one-host", false, "all nodes share a wrong clock", stampRules{wrongNodes: stampNodes}),
		stampRun("any-nonce", true, "a stamp counts for a nonce that was written after it", stampRules{anyNonce: true}),
		stampRun("any-run", true, "a stamp counts after old data has brought it back", stampRules{anyRun: true}),
		stampRun("no-checksum", true, "damaged digits are believed", stampRules{noChecksum: true}),
		stampRun("reads-first", true, "the clocks are read before the nonce is seen", stampRules{readsFirst: true}),
		stampRun("one-node", true, "fewer clocks than a majority are read", stampRules{wrongNodes: 1, wrongClient: true, oneNode: true}),
		stampRun("no-client", true, "the client's clock is left out", stampRules{wrongNodes: stampNodes, noClient: true}),
		stampRun("stamps-earliest", true, "the earliest time is stored", stampRules{wrongNodes: 1, wrongClient: true, stampsEarlier: true}),
		stampRun("ages-by-latest", true, "the latest time gives the age", stampRules{wrongNodes: 1, wrongClient: true, agesLater: true}),
		stampRun("no-skew", true, "sound clocks are taken for exact", stampRules{noSkew: true}),
		stampRun("limit/one-clock", true, "all nodes and the clients share a wrong clock", stampRules{wrongNodes: stampNodes, wrongClient: true}),
	}
}
