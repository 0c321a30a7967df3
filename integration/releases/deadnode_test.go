package releases

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// twoWaits returns within what time a healthy majority has to serve again, with room for a busy
// machine.
func (k *keyspace) twoWaits() time.Duration { return 2*(k.guard+k.failover) + 5*time.Second }

// requireHeals checks that healer gets a lock with a higher fence than last, and that other then
// has a quorum without a further wait. It returns the last fence.
func (k *keyspace) requireHeals(healer, other release, last uint64) uint64 {
	k.t.Helper()
	holder := k.startJob(healer, "--wait", k.twoWaits().String())
	fence := holder.acquired()
	require.Greater(k.t, fence, last)
	k.run(other, "--wait", (k.guard / 2).String(), "--", "true").expect(exitHeld)
	holder.expect(0)
	last = k.lockOnce(other, "--wait", (k.guard / 2).String())
	require.Greater(k.t, last, fence)
	return last
}

func TestReleasesHealEachOthersRestartsBesideADeadNode(t *testing.T) {
	forReleases(t, release.isLatest, func(t *testing.T, old release) {
		k := newKeyspaceOf(t, 3, nil, old, checkout)
		k.redlock(old, "init", "--yes").expect(0)
		k.awaitReady(k.twoWaits())
		last := k.lockOnce(old)
		k.Server(2).Kill()
		for node, pair := range [][2]release{{old, checkout}, {checkout, old}} {
			first, healer := pair[0], pair[1]
			restarted := time.Now()
			k.Server(node).Restart()
			k.requireRefused(first, exitNoQuorum) // it begins the wait
			last = k.requireHeals(healer, first, last)
			require.Greater(t, time.Since(restarted), k.guard+k.failover, "a restarted node voted too early")
		}
	})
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
		k.redlock(old, "ready", "--wait", patience.String(), "--guard", k.guard.String(), "--failover", k.failover.String()).expect(0)
		last := k.lockOnce(old)

		// 2. The release takes a restart for a new address.
		k.Server(2).Kill()
		k.Server(1).Restart()
		k.await("the release has written a newcomer", func() bool {
			k.run(old, "--wait", "1s", "--", "true").expect(exitNoQuorum)
			return k.hasNewcomer(0)
		})
		k.requireHeals(checkout, old, last)
	})
}

// hasNewcomer returns whether a server's roster has that entry. Its records end with their entry,
// and stand between a header and a checksum.
func (k *keyspace) hasNewcomer(node int) bool {
	const newcomer = 3
	words := strings.Fields(k.Server(node).Client().HGet(k.t.Context(), stateKey, rosterField).Val())
	return slices.ContainsFunc(words, func(record string) bool { return strings.HasSuffix(record, fmt.Sprint(".", newcomer)) })
}
