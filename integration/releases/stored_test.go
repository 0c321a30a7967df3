package releases

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// In these tests a release writes to the servers and ends, and then this checkout reads. The data
// of redlock/1 is in migrate_test.go.

// The first releases that have stored each kind of data.
const (
	firstOfFormat2 = "675668d" // and with minimum holds and handoffs
	firstOfRosters = "a034721" // and with permits and the table of fencesql
)

const rosterField = "roster"

// afterRelease runs a test on servers that a release has used. A restart delay would take an hour,
// and so outlast the test, and no key expires before its end.
func afterRelease(t *testing.T, wanted func(release) bool, test func(t *testing.T, k *keyspace, old release)) {
	forReleases(t, wanted, func(t *testing.T, old release) {
		k := newKeyspaceOf(t, 3, nil, old, checkout)
		k.ttl, k.guard = 20*time.Minute, time.Hour
		k.redlock(old, "init", "--yes").expect(0)
		first := k.startJob(old)
		first.acquired()
		k.awaitMarkers("votes")
		first.expect(0)
		test(t, k, old)
	})
}

func TestStoredMarkersAndCountersOpenWithoutAPause(t *testing.T) {
	afterRelease(t, since(firstOfFormat2), func(t *testing.T, k *keyspace, old release) {
		ahead, markers := k.advanceCounters(), k.fields("marker")
		require.Greater(t, k.lockOnce(old), ahead)
		last := k.lockOnce(old)

		holder := k.startJob(checkout, "--wait", "1m")
		require.Greater(t, holder.acquired(), last)
		k.await("all servers have a roster", func() bool { return len(k.fields(rosterField)) == k.Len() })
		holder.expect(0)
		k.awaitReady(checkout, time.Minute)
		require.Equal(t, markers, k.fields("marker"))
	})
}

func TestAStoredMinimumHoldKeepsItsResource(t *testing.T) {
	afterRelease(t, since(firstOfFormat2), func(t *testing.T, k *keyspace, old release) {
		k.lockOnce(old, "--min-hold", "10m", "--label", "yesterday")
		assert.Contains(t, k.requireRefused(checkout, exitHeld), "yesterday")
		require.Equal(t, k.list(old).ID, k.list(checkout).ID)
	})
}

func TestStoredPermitsCountAgainstTheirSemaphore(t *testing.T) {
	afterRelease(t, since(firstOfRosters), func(t *testing.T, k *keyspace, old release) {
		for range 3 {
			k.lockOnce(old, "--permits", "3", "--min-hold", "10m")
		}
		k.requireRefused(checkout, exitHeld, "--permits", "3")
		k.lockOnce(checkout, "--permits", "4", "--wait", "1m")
	})
}

func TestAStoredHandoffIsAdoptedOnce(t *testing.T) {
	afterRelease(t, since(firstOfFormat2), func(t *testing.T, k *keyspace, old release) {
		k.advanceCounters()
		settings := []string{"-ttl", k.ttl.String(), "-guard", k.guard.String(), "-failover", k.failover.String()}
		giver := job{start(t, k.URLs(), old.program(t, "handoff"), append(settings, resource, "second")...)}
		fence := giver.acquired()
		handoff, err := giver.stdout.ReadString('\n')
		require.NoError(t, err)
		require.NoError(t, giver.cmd.Process.Kill())
		giver.finish()
		k.requireRefused(checkout, exitHeld)

		adopt := func() *process {
			return start(t, k.URLs(), checkout.program(t, "handoff"), append(settings, "-adopt", strings.TrimSpace(handoff))...)
		}
		taker := job{adopt()}
		require.Greater(t, taker.acquired(), fence)
		require.Empty(t, adopt().expect(1), "the string worked twice")
		taker.expect(0)
	})
}

// A roster that could not be read would be founded anew, without the record of the restart.
func TestAStoredRosterStays(t *testing.T) {
	forReleases(t, since(firstOfRosters), func(t *testing.T, old release) {
		k := newKeyspaceOf(t, 3, nil, old, checkout)
		k.redlock(old, "init", "--yes").expect(0)
		k.awaitReady(old, time.Minute)
		founded := k.fields(rosterField)
		k.Server(0).Restart()
		holder := k.startJob(old)
		holder.acquired()
		k.awaitReady(old, time.Minute)
		k.await("all servers have the new roster", func() bool {
			seats := k.seats()
			return len(seats) == k.Len() && len(slices.Compact(seats)) == 1
		})
		holder.expect(0)
		stored := k.fields(rosterField)
		require.NotEqual(t, founded, stored)

		k.awaitReady(checkout, time.Minute)
		k.lockOnce(checkout)
		require.Equal(t, stored, k.fields(rosterField))
	})
}

// seats returns the records of each server's roster, without its own claim and the checksum.
func (k *keyspace) seats() (all []string) {
	for _, roster := range k.fields(rosterField) {
		words := strings.Fields(roster)
		all = append(all, strings.Join(words[len(words)-1-k.Len():len(words)-1], " "))
	}
	return all
}

// This release marks the claim of a server whose address it does not find in the roster. Beside a
// dead node it never ends that one's wait.
func (r release) writesNewcomers() bool { return r.revision == "a034721" }

func TestANewcomerInTheRosterOfAReleaseIsHealedBesideADeadNode(t *testing.T) {
	forReleases(t, release.writesNewcomers, func(t *testing.T, old release) {
		k := newKeyspaceOf(t, 3, nil, old, checkout)
		k.redlock(old, "init", "--yes").expect(0)
		k.lockOnce(old)

		// 1. The roster has two servers by IP address, and one by name.
		k.byName = true
		k.Server(0).Restart()
		k.awaitReady(old, patience)
		last := k.lockOnce(old)

		// 2. The release takes a restart for a new address.
		k.Server(2).Kill()
		k.Server(1).Restart()
		k.await("the release has written a newcomer", func() bool {
			k.run(old, "--wait", "1s", "--", "true").expect(exitNoQuorum)
			return k.hasNewcomer(0)
		})
		k.requireHeals(checkout, checkout, last)
	})
}

// hasNewcomer returns whether a server's roster has that entry. Its records end with their entry,
// and stand between a header and a checksum.
func (k *keyspace) hasNewcomer(node int) bool {
	const newcomer = 3
	words := strings.Fields(k.Server(node).Client().HGet(k.t.Context(), stateKey, rosterField).Val())
	return slices.ContainsFunc(words, func(record string) bool { return strings.HasSuffix(record, fmt.Sprint(".", newcomer)) })
}
