package locktest

import (
	"cmp"
	"testing"
	"time"

	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/stretchr/testify/assert"
)

// The table of outages plays each kind of outage on each set-up, for a short and a long time, under
// a lone caller and a steady stream. All pools have default settings, and every cell has to pass
// the same checks. outage_play_test.go has the workload and the measurements.

var outageKinds = []outageKind{
	{name: "dead", fault: onTheWay(portClosed, restart), restarts: true},
	{name: "frozen", fault: onEach((*peer.Faulty).Freeze, (*peer.Faulty).Thaw), recovers: atOnce, handshakes: 45},
	{name: "closed port", fault: onTheWay(portClosed, Peers.cut)},
	{name: "dropped packets", fault: onTheWay(dropsPackets, Peers.vanish)},
	{name: "no DNS", fault: onTheWay(hasNoDNS, Peers.cut)},
	{name: "paused writes", fault: paused(peer.PauseWrites), recovers: atOnce, handshakes: 100},
	{name: "paused commands", fault: paused(peer.PauseAll), recovers: atOnce, handshakes: 45},
	{name: "LOADING", fault: loading, restarts: true},
	{name: "BUSY", fault: refusing("BUSY Redis is busy running a script.", allButLogins...)},
	{name: "full memory", fault: refusing(outOfMemory, "set", "hset", "zadd")},
	{name: "full disk", fault: refusing("MISCONF Errors writing to the AOF file", writes...)},
	{name: "NOREPLICAS", fault: refusing("NOREPLICAS Not enough good replicas to write.", writes...)},
	{name: "READONLY", fault: refusing("READONLY You can't write against a read only replica.", writes...)},
	{name: "refused login", fault: refusedLogin},
	{name: "proxy hangs up", fault: onTheWay(hangsUp, Peers.cut)},
	// A dial that may have reached the server is not abandoned before its timeout.
	{name: "proxy swallows", fault: swallowing, recovers: dialTimeout + time.Second, handshakes: 45},
	{name: "slow replies", fault: slowBy(2 * time.Second), answers: true},
}

var outageSetUps = []outageSetUp{
	{name: "only node", start: plainServers(1, 1)},
	{name: "best effort", start: plainServers(1, 1, WithBestEffort()), bestEffort: true},
	{name: "two of three", start: plainServers(3, 2)},
	{name: "one of three", start: plainServers(3, 1), minority: true},
	{name: "Sentinel group", start: sentinelGroup},
	{name: "cluster", start: firstShardOf(1)},
	{name: "one shard of three", start: firstShardOf(3), minority: true},
}

var (
	outageLengths = []time.Duration{5 * time.Second, 65 * time.Second}
	outageLoads   = []outageLoad{{"lone caller", loneCaller}, {"stream", steadyStream}}
)

// The limits of docs/operations.md#time-limits-in-an-outage.
var callLimits = map[callKind]time.Duration{
	tryCall:       4 * time.Second,
	waitCall:      maxWait + 4*time.Second,
	firstTryCall:  5200 * time.Millisecond,
	firstWaitCall: 5200 * time.Millisecond,
	unlockCall:    4 * time.Second,
	closeCall:     6 * time.Second,
}

const (
	bestEffortRetries = 1500 * time.Millisecond // come on top for a call that takes a lock
	slowCallLimit     = 10 * time.Second        // of every call, while replies take 2 s
	fewRoundTrips     = 100 * time.Millisecond

	voteEndsWithin = 8 * time.Second
	recoversWithin = 3 * time.Second
	atOnce         = 200 * time.Millisecond

	// Of one pool, for each faulty server.
	handshakesPerMinute = 300
	dialsPerMinute      = 2200 // with those that reach no server
	linesPerMinute      = 80
)

func checkOutage(t *testing.T, c outageCell, r *outageRecord) {
	for call, limit := range callLimits {
		switch {
		case c.setUp.minority && call == closeCall:
			limit = 2 * defaultNodeTimeout
		case c.setUp.minority:
			limit = 0
		case c.kind.answers:
			limit = slowCallLimit
		case c.setUp.bestEffort && call != unlockCall && call != closeCall:
			limit += bestEffortRetries
		}
		assert.Contains(t, r.longest, call)
		assert.LessOrEqual(t, r.longest[call], limit+fewRoundTrips, "%s is over its time limit", call)
	}

	for _, err := range r.failures {
		assert.False(t, c.setUp.minority, "a minority has failed a call: %v", err)
		assert.NotErrorIs(t, err, ErrHeld, "the resource is free")
	}

	if !c.kind.answers {
		assert.Less(t, r.lastVote, voteEndsWithin, "a node that grants nothing looks healthy")
		assert.Zero(t, r.earlyReturns, "a node that grants nothing is called back")
		assert.GreaterOrEqual(t, r.reports, r.faulty, "the outage is not reported")
	}
	assert.Empty(t, r.falseAlarm, "a healthy node looks faulty")
	assert.LessOrEqual(t, r.losses, r.faulty, "an outage is reported twice")
	assert.GreaterOrEqual(t, r.returns, r.losses, "the end of an outage is not reported")

	assert.LessOrEqual(t, r.handshakes, c.perMinute(cmp.Or(c.kind.handshakes, handshakesPerMinute)), "a storm of handshakes")
	assert.LessOrEqual(t, r.dials, c.perMinute(dialsPerMinute), "a storm of dials")
	assert.LessOrEqual(t, len(r.lines), c.perMinute(linesPerMinute), "a flood of log lines: %q", r.lines)

	limit := cmp.Or(c.kind.recovers, recoversWithin)
	if c.kind.restarts && !c.setUp.bestEffort {
		limit += wait
	}
	assert.LessOrEqual(t, r.firstLock, limit, "the first lock comes late")
}

func TestEveryOutageKeepsEveryLimit(t *testing.T) {
	for _, kind := range outageKinds {
		for _, setUp := range outageSetUps {
			for _, lasts := range outageLengths {
				for _, load := range outageLoads {
					c := outageCell{kind, setUp, lasts, load}
					runInBubble(t, c.String(), func(t *testing.T) {
						if c.setUp.name != "two of three" || c.lasts > time.Minute && c.kind.name != "paused writes" {
							skipIfShort(t)
						}
						r := c.play(t)
						t.Log(r)
						checkOutage(t, c, r)
					})
				}
			}
		}
	}
}
