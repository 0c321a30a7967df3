//go:build linux

package presets

import (
	"os"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/harness/fleet"
	"github.com/redlock/redlock/integration/harness/worker"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/stretchr/testify/require"
)

// fleetSetup is a fleet, its servers and what happens to them.
type fleetSetup struct {
	name     string
	topology fleet.Topology
	rsaBits  int
	mix      fleet.Mix
	events   []fleet.Event
}

// Two cores carry the periodic dials of these fleets. Best effort has no waiting pools, because a
// restart may give their lock two owners.
var fleetSetups = []fleetSetup{
	{"best-effort", fleet.BestEffort, 4096, fleet.Mix{Locking: 400},
		usualEventsAnd(fleet.Restart(time.Second))},
	{"three-servers", fleet.ThreeServers, 2048, fleet.Mix{Waiting: 40, Locking: 160, Idle: 100},
		usualEventsAnd(fleet.Restart(2 * time.Second))},
	{"sentinel", fleet.Sentinel, 2048, fleet.Mix{Waiting: 20, Locking: 180},
		usualEventsAnd(fleet.Failover)},
	{"cluster", fleet.Cluster, 2048, fleet.Mix{Waiting: 20, Locking: 180},
		usualEventsAnd(fleet.Failover)},
	{"idle", fleet.ThreeServers, 4096, fleet.Mix{Idle: 150},
		[]fleet.Event{fleet.StallOne(2 * time.Second), fleet.Restart(2 * time.Second)}},
	{"thousand", fleet.BestEffort, 2048, fleet.Mix{Locking: 1000},
		[]fleet.Event{fleet.Restart(time.Second)}},
}

func usualEventsAnd(last fleet.Event) []fleet.Event {
	return []fleet.Event{
		fleet.StartTogether,
		fleet.Stall(300 * ms), fleet.Stall(2 * time.Second), fleet.Stall(6 * time.Second),
		fleet.KillClients, last,
	}
}

// TestFleetsRecover is run by make fleet. Each fleet has the machine to itself.
func TestFleetsRecover(t *testing.T) {
	if os.Getenv("FLEET") == "" {
		t.Skip("takes minutes: run make fleet")
	}
	var results []fleetResult
	for _, setup := range fleetSetups {
		t.Run(setup.name, func(t *testing.T) {
			for _, library := range []worker.Library{worker.Redlock, worker.Redsync} {
				t.Run(string(library), func(t *testing.T) {
					setup.play(t, library, func(r fleetResult) { results = append(results, r) })
				})
			}
		})
	}
	require.NotEmpty(t, results, "no event was played: CASE is set-up/library/event")
	t.Log(fleetTable(results))
	if !t.Failed() {
		t.Logf("RESULT: %s. %s.",
			fleetSentence(results, worker.Redlock), fleetSentence(results, worker.Redsync))
	}
}

// play runs a subtest for each event, on new servers.
func (s fleetSetup) play(t *testing.T, library worker.Library, report func(fleetResult)) {
	f := fleet.New(t, s.topology(t, servers.NewRSACertificate(t, s.rsaBits)), library, s.mix)
	for _, e := range s.events {
		t.Run(e.Name, func(t *testing.T) {
			r := f.Play(t, e)
			report(fleetResult{r, s.name, e.Name, library})
			if r.Calls.Failed > 0 {
				t.Log("one of the failed calls:", r.Calls.Example)
			}
			require.NoError(t, r.Err)
		})
	}
	if library == worker.Redlock {
		require.NoError(t, f.History.CheckExclusive())
	}
}

// This is CI's share of make fleet. A busy machine lengthens an event, and the bound grows with it.
func TestAFleetDialsSparingly(t *testing.T) {
	t.Parallel()
	const (
		forTheEvent = 2               // dials of a pool to a node: a replacement, and one to spare
		lookupEvery = 5 * time.Second // at the earliest
		nodes       = 3
	)
	site := fleet.ThreeServers(t, servers.NewCertificate(t))
	f := fleet.New(t, site, worker.Redlock, fleet.Mix{Waiting: 4, Locking: 12, Idle: 8})
	for _, e := range []fleet.Event{fleet.StartTogether, fleet.Stall(4 * time.Second), fleet.KillClients} {
		r := f.Play(t, e)
		dials := r.Dials / nodes
		t.Logf("%s: %.1f dials of a pool to a node in %v", e.Name, dials, r.Watched.Round(ms))
		require.NoError(timing.Sensitive(t), r.Err, e.Name)
		require.Greater(t, dials, 0.25, "%s: the dials were not counted", e.Name)
		require.LessOrEqual(t, dials, forTheEvent+r.Watched.Seconds()/lookupEvery.Seconds(), e.Name)
	}
	require.NoError(t, f.History.CheckExclusive())
}
