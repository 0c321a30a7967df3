package releases

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// These releases neither read nor write the field that says which servers belong to a keyspace.
const rosterField = "roster"

func (r release) lacksRoster() bool { return r.revision == "675668d" || r.revision == "0249fba" }

// A wait would take an hour, and so outlast the test.
func TestAnUpgradeWritesTheRosterWithoutAPause(t *testing.T) {
	wanted := func(r release) bool { return r.lacksRoster() && (r.revision == "0249fba" || !testing.Short()) }
	forReleases(t, wanted, func(t *testing.T, old release) {
		k := newKeyspace(t, old, checkout)
		k.guard = time.Hour
		k.redlock(old, "init", "--yes").expect(0)
		holder := k.startJob(old)
		fence := holder.acquired()
		k.awaitMarkers("votes")
		markers := k.fields("marker")

		k.requireRefused(checkout, exitHeld)
		next := k.startJob(checkout)
		k.awaitReady(20 * time.Second)
		k.awaitRosters()
		k.awaitReady(20 * time.Second)
		holder.expect(0)
		require.Greater(t, next.acquired(), fence)
		k.requireRefused(old, exitHeld)
		next.expect(0)
		k.lockOnce(old, "--wait", "0")
		require.Equal(t, markers, k.fields("marker"))
	})
}

// Each release in turn is alone while servers restart and get their votes back. Then the other one
// joins it, and a further server restarts.
func TestReleasesWithAndWithoutARosterHealRestartsForEachOther(t *testing.T) {
	if testing.Short() {
		t.Skip("takes six waits")
	}
	forReleases(t, release.lacksRoster, func(t *testing.T, old release) {
		for name, restarted := range map[string]int{"minority": 2, "majority": 3, "all": 5} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				k := newKeyspace(t, old, checkout)
				k.redlock(checkout, "init", "--yes").expect(0)
				k.awaitReady(k.twoWaits())
				last := k.lockOnce(checkout)
				for _, pair := range [][2]release{{old, checkout}, {checkout, old}} {
					healer, other := pair[0], pair[1]
					for _, s := range k.All()[:restarted] {
						s.Restart()
					}
					holder := k.startJob(healer)
					fence := holder.acquired()
					require.Greater(t, fence, last)
					k.awaitMarkers("votes")
					markers := k.fields("marker")

					if restarted <= k.Len()/2 {
						k.requireRefused(other, exitHeld)
					}
					rival := k.startJob(other)
					k.awaitReady(k.twoWaits())
					require.Equal(t, markers, k.fields("marker"), "a vote that one release has restored stays")

					k.Server(k.Len() - 1).Restart()
					k.awaitReady(k.twoWaits())
					k.awaitRosters()
					k.requireRefused(other, exitHeld)
					holder.expect(0)
					last = rival.acquired()
					require.Greater(t, last, fence)
					rival.expect(0)
				}
			})
		}
	})
}

// awaitReady waits until all nodes vote for this checkout.
func (k *keyspace) awaitReady(limit time.Duration) {
	k.t.Helper()
	k.redlock(checkout, "ready", "--wait", limit.String(), "--guard", k.guard.String(), "--failover", k.failover.String()).expect(0)
}

func (k *keyspace) awaitRosters() {
	k.t.Helper()
	k.await("all servers have a roster", func() bool { return len(k.fields(rosterField)) == k.Len() })
}

// fields returns a field of the node hash, from each server that has it.
func (k *keyspace) fields(name string) (values []string) {
	for _, fields := range k.state() {
		if value, ok := fields[name]; ok {
			values = append(values, value)
		}
	}
	return values
}
