package node

import (
	"context"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// flight is a pipeline in the window, with what the node needs to know when it is answered. Flights land in the order in which they left.
type flight struct {
	pipeline
	cargo  cargo
	number uint64        // counts the node's flights, from 1
	asked  clock.Instant // read before it left
	work   int           // of its requests
	load   int           // the work in flight when it left, with its own

	requests []*Request
	calls    []*scriptCall    // for them; those beyond its length are kept for their memory
	marker   protocol.Marker  // that they ask for
	roster   *redis.StringCmd // runs before them; nil if the last reading will do
	probe    probe            // runs behind them
	voided   bool             // no probe can vouch for them
	undos    []*undo          // upkeep: one for each request
}

// cargo is what a flight is for.
type cargo uint8

const (
	requests cargo = iota // of callers, or only a probe for earlier ones
	upkeep                // a reading of the clock, and releases of the undo list
	inquiry               // the voter's commands
	blocking              // the same, if the server may hold them up on purpose
)

func (f *flight) isVoters() bool { return f.cargo == inquiry || f.cargo == blocking }

// maxSpare is how many flights are kept for their memory.
const maxSpare = 16

func (n *Node) newFlight(c cargo) *flight {
	last := len(n.spare) - 1
	if last < 0 {
		return &flight{cargo: c}
	}
	f := n.spare[last]
	f.cargo, n.spare = c, n.spare[:last]
	return f
}

// recycle takes a flight that has landed, or was never sent.
func (n *Node) recycle(f *flight) {
	if len(n.spare) == maxSpare {
		return
	}
	for _, c := range f.calls {
		c.reset()
	}
	clear(f.cmds)
	clear(f.requests)
	*f = flight{pipeline: pipeline{cmds: f.cmds[:0]}, requests: f.requests[:0], calls: f.calls[:0]}
	n.spare = append(n.spare, f)
}

// add appends commands to the flight that is launched next.
func (n *Node) add(f *flight, cmds ...redis.Cmder) {
	for _, cmd := range cmds {
		n.window.add(&f.pipeline, cmd, cmd.Args())
	}
}

// launch sends a flight. The server gets so much longer than a node timeout.
func (n *Node) launch(f *flight, longer time.Duration) {
	f.number, f.load = n.pipelines.Add(1), n.pace.sent(f.asked.Mono, f.work)
	n.flights.push(f)
	f.alone, f.behind = n.timeout+longer, n.timeout+longer-n.pace.unloaded
	n.window.send(&f.pipeline)
}

// holdQueues keeps requests in their queues until all that is in flight now has landed.
func (n *Node) holdQueues() { n.heldUntil = n.pipelines.Load() }

// hasLanded returns whether a flight and all before it have left the window.
func (n *Node) hasLanded(number uint64) bool {
	return n.flights.len() == 0 || n.flights.front().number > number
}

// untilSend returns how long nothing may leave, unless a request or an answer comes first.
func (n *Node) untilSend() time.Duration {
	if n.IsSilent(n.clock.Now().Boot) { // see replaceSilent
		return clock.Forever
	}
	batch, upkeep := n.due()
	return min(batch, upkeep).Sub(n.clock.Mono())
}

// due returns when the next batch and the next upkeep may leave; monotonic since the epoch.
func (n *Node) due() (batch, upkeep clock.Mono) {
	heldBack := n.heldBack()
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.batchDueLocked(heldBack), n.upkeepDueLocked()
}

// sendDue sends the next batch and the next upkeep, if they are due.
func (n *Node) sendDue() {
	batch, upkeep := n.due()
	now := n.clock.Mono()
	if batch <= now {
		n.sendRequests()
	}
	if upkeep <= now {
		n.sendUpkeep()
	}
}

// sendRequests sends the next batch. The server refuses to create a key after the request's latest second.
func (n *Node) sendRequests() {
	f, take := n.newFlight(requests), n.take
	if n.again.len() > 0 {
		take = n.takeAgain
	} else {
		n.letCallersCatchUp()
	}
	if f.requests, f.work = take(f.requests); len(f.requests) == 0 {
		n.recycle(f)
		return
	}
	f.asked = n.voters.Now()
	for _, r := range f.requests {
		if r.Op.MayCreate() && r.latest == 0 {
			r.latest = n.server.latestSecond(f.asked.Mono, r.Timeout)
		}
	}
	if f.roster = n.voter.AskRoster(f.asked); f.roster != nil {
		n.add(f, f.roster)
	}
	n.pack(f)
	n.addProbe(f)
	n.launch(f, 0)
}

// pack appends the script calls for a flight's requests, in their order, and before them the script if the server may have lost it.
func (n *Node) pack(f *flight) {
	if n.scriptLost {
		n.scriptLost = false
		n.add(f, redis.NewStringCmd(context.Background(), "script", "load", n.slot.LockScript().Source))
	}
	f.marker = n.voter.Marker()
	for batch := f.requests; len(batch) > 0; {
		k, latest := together(batch)
		c := f.newCall()
		c.State, c.Marker, c.Latest = n.state, f.marker, latest
		for _, r := range batch[:k] {
			c.Questions = append(c.Questions, r.Question)
		}
		n.args = c.AppendArgs(append(n.args[:0], "evalsha", &n.slot.LockScript().Digest))
		n.window.addCall(&f.pipeline, &c.cmd, n.args, n.slot.Tag)
		clear(n.args)
		batch = batch[k:]
	}
}

// land settles the flights that are answered, and ends a window that has failed. It stops behind the voter's flight: what the voter learns
// from that decides whether later ones count.
func (n *Node) land() {
	if n.flights.len() == 0 {
		return
	}
	fault := n.window.err() // first: all that is answered before it lands as usual
	for f := n.flights.front(); f != nil; f = n.flights.front() {
		if !f.isAnswered() || n.awaitsProof(f) {
			if fault != nil {
				n.windowFailed(fault)
			}
			return
		}
		heard := n.voters.Now()
		if took := heard.Mono.Sub(f.asked.Mono); f.cargo != blocking {
			n.roundTrip.Store(int64(took))
			n.pace.measure(heard.Mono, f.load, took)
			n.distance.Store(int64(n.pace.shortest.value()))
		}
		n.sendRefusedAgain(f, n.settle(f, heard))
		if f.isVoters() {
			return
		}
		n.recycle(f)
	}
}

// settle takes the oldest flight out of the window, with the replies that it has. It returns the requests that have no answer.
func (n *Node) settle(f *flight, heard clock.Instant) (unanswered []*Request) {
	n.flights.pop()
	n.pace.done(f.work)
	switch f.cargo {
	case upkeep:
		n.settleUpkeep(f, heard)
	case requests:
		n.answers, unanswered = f.unpack(n.answers)
		n.deliver(n.answers, n.examine(f, n.answers, heard), f.asked.Mono)
		n.justAnswered = len(n.answers)
		clear(n.answers)
	}
	return unanswered
}

// deliver gives each handler what its answer proves.
func (n *Node) deliver(answers []answer, e evidence, asked clock.Mono) {
	server := n.Server()
	for i := range answers {
		a := &answers[i]
		if a.NoQueues = a.NoQueues && n.refusesQueues(); a.NoQueues {
			n.events.NoMessages(n.name, reasonNoQueues)
		}
		if a.to.Op.Releases() {
			n.settleRelease(a.to, a.Kind)
		}
		a.Server, a.Seat = server, e.seat
		a.to.Handler.Answered(n.proven(a, e))
	}
	if e.micros > 0 { // only now: this reading must not vouch for releases that ran before it
		n.noteClock(e.micros, asked)
	}
	n.served.Add(uint64(len(answers)))
}
