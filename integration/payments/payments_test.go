//go:build linux

package payments

import (
	"cmp"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/timing"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestTheBooksStayRightUnderFaults(t *testing.T) {
	r := startRun(t, build(t))
	for range r.faults() {
		require.Empty(t, auditMoney(t, r.site.db))
	}
	acknowledged := r.load.stop()
	r.site.awaitEmptyOutbox()
	r.site.shutDown()

	delivered := r.site.receiver.events()
	require.Empty(t, audit(t, r.site.db, acknowledged, delivered))
	t.Logf("%d transfers have an outcome, and %d were booked\n%s", len(acknowledged), len(delivered), r.witnessed())
	require.GreaterOrEqual(t, len(acknowledged), r.transfers)
	assert.Empty(timing.Sensitive(t), r.witnessed().missing(), "the run has not shown these")

	t.Run("the audit finds each kind of damage", func(t *testing.T) { auditDamagedBooks(t, r.site.db, acknowledged, delivered) })
}

func TestTheBooksGoWrongWithoutFencesql(t *testing.T) {
	r := startRun(t, build(t, "-overlay", withoutFencesql(t)))
	for n := range r.faults() {
		if found := auditMoney(t, r.site.db); len(found) > 0 {
			t.Logf("after %d faults and %d transfers: %v", n, r.load.settled(), found)
			return
		}
	}
	// A fault does its damage only if the paused owner is resumed before its deadline.
	timing.Sensitive(t).Fatal("the books are right without a fence, so these faults prove nothing about it")
}

// settings are a run's parameters, see the package's doc.
type settings struct {
	ttl       time.Duration
	transfers int
	seed      uint64
}

func readSettings(t *testing.T) settings {
	number := func(name string, usual int) int {
		n, err := strconv.Atoi(cmp.Or(os.Getenv(name), strconv.Itoa(usual)))
		require.NoError(t, err, name)
		return n
	}
	s := settings{time.Second, number("REDLOCK_PAYMENTS_TRANSFERS", 10_000), uint64(number("REDLOCK_PAYMENTS_SEED", rand.IntN(1e6)))}
	if os.Getenv("REDLOCK_TEST_DEFAULTS") == "1" {
		s.ttl = 30 * time.Second
	}
	t.Logf("REDLOCK_PAYMENTS_SEED=%d, TTL %v", s.seed, s.ttl)
	return s
}

// await polls until something has happened that only a stuck service could keep from happening.
func await(t *testing.T, ttl time.Duration, what string, happened func() bool) {
	t.Helper()
	for end := time.Now().Add(time.Minute + 3*ttl); !happened(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			timing.Sensitive(t).Fatalf("timed out waiting for %s", what)
		}
	}
}
