package releases

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// afterOldFormat runs a test on servers whose markers a release of an older format has written.
func afterOldFormat(t *testing.T, test func(t *testing.T, k *keyspace, old release)) {
	forReleases(t, release.isMigrated, func(t *testing.T, old release) {
		k := newKeyspace(t, old, checkout)
		first := k.startJob(old)
		first.acquired()
		k.awaitMarkers("steady")
		first.expect(0)
		test(t, k, old)
	})
}

// No old client runs meanwhile: its renewals would write its counter again.
func TestMigrationKeepsTheCounters(t *testing.T) {
	afterOldFormat(t, func(t *testing.T, k *keyspace, old release) {
		ahead := k.advanceCounters()
		fence := k.lockOnce(old)
		require.Greater(t, fence, ahead)
		before := k.state()

		require.Greater(t, k.lockOnce(checkout), fence)
		for i, after := range k.state() {
			for stripe := range stripes {
				field := strconv.Itoa(stripe)
				require.GreaterOrEqual(t, after[field], before[i][field], "counter %s of node %d", field, i)
			}
		}
	})
}

func TestMigrationNeverSharesALockWithAnOldClient(t *testing.T) {
	afterOldFormat(t, func(t *testing.T, k *keyspace, old release) {
		holder := k.startJob(old)
		fence := holder.acquired()
		require.True(t, holder.isRunning())

		began := time.Now()
		successor := k.startJob(checkout)
		require.Greater(t, successor.acquired(), fence)
		require.Greater(t, time.Since(began), k.guard+k.failover, "a migrated node voted too early")
		require.False(t, holder.isRunning(), "two owners")
		holder.expect(exitLost)
		k.awaitMarkers("votes")
		successor.expect(0)
		assert.Contains(t, k.requireRefused(old, exitNoQuorum), fmt.Sprint("redlock/", currentFormat))
	})
}

func TestNeitherARefusedClientNorAnOperatorMigrates(t *testing.T) {
	afterOldFormat(t, func(t *testing.T, k *keyspace, old release) {
		before := k.state()
		shorter := (k.guard * 2 / 3).String()
		refusal := k.requireRefused(checkout, exitUsage, "--guard", shorter, "--ttl", shorter)
		assert.Contains(t, refusal, fmt.Sprintf("set --guard %v or more", k.guard))

		k.redlock(checkout, "doctor").expect(exitIncomplete)
		k.redlock(checkout, "list").expect(0)
		k.redlock(checkout, "inspect", resource).expect(0)

		for _, c := range k.Clients() { // the ACL rule of redlock/1 lacks it
			require.NoError(t, c.ACLSetUser(t.Context(), "default", "-getrange").Err())
		}
		assert.Contains(t, k.requireRefused(checkout, exitNoQuorum), "+getrange")

		for i, after := range k.state() {
			require.Equal(t, before[i]["marker"], after["marker"])
		}
		k.lockOnce(old)
	})
}

// A client that was not upgraded writes its own marker to a node that comes back empty.
func TestANodeThatAnOldClientMarksAgainIsMigratedAgain(t *testing.T) {
	afterOldFormat(t, func(t *testing.T, k *keyspace, old release) {
		fence := k.lockOnce(checkout)
		k.Server(0).Restart()
		straggler := k.startJob(old)
		k.await("the old client has marked the node", func() bool { return k.state()[0]["marker"] != "" })

		holder := k.startJob(checkout)
		require.Greater(t, holder.acquired(), fence)
		k.awaitMarkers("votes")
		holder.expect(0)
		require.NoError(t, straggler.cmd.Process.Kill())
		require.Empty(t, straggler.finish().stdout, "the old client got the lock")
	})
}
