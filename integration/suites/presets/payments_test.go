//go:build linux

package presets

import (
	"sync"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/databases"
	"github.com/redlock/redlock/integration/harness"
	"github.com/redlock/redlock/integration/harness/judge"
	"github.com/redlock/redlock/integration/harness/payments"
	"github.com/stretchr/testify/require"
)

// postgres is shared by the tests, and closed by TestMain. No test crashes it.
var postgres = databases.Set{NoSync: true}

var buildPayments = sync.OnceValues(func() (string, error) { return payments.Build("../../..", binDir) })

// lightPayments returns a workload that leaves most of the processors to others.
func lightPayments(t *testing.T, build func() (string, error)) *payments.Service {
	binary, err := build()
	require.NoError(t, err)
	return &payments.Service{Binary: binary, Databases: &postgres, Clients: 16, Pause: 50 * time.Millisecond}
}

func fiveNodes(ttl time.Duration) harness.Standalone {
	return harness.Standalone{Timing: harness.Timing{TTL: ttl, Guard: ttl}.OrDefaults(), Nodes: 5}
}

// It is run by make payments, with REDLOCK_TEST_DEFAULTS, REDLOCK_PAYMENTS_TRANSFERS and
// REDLOCK_PAYMENTS_SEED.
func TestTheBooksStayRightUnderFaults(t *testing.T) {
	t.Parallel()
	service, ttl, passes, transfers := lightPayments(t, buildPayments), 2*time.Second, 1, 1000
	if !testing.Short() {
		service.Clients, service.Pause, ttl, passes, transfers = 128, 0, time.Second, 2, number(t, "REDLOCK_PAYMENTS_TRANSFERS", 10_000)
	}
	summary := harness.Run(t, fiveNodes(ttl), service.Faults(passes, transfers), service, append(judge.All(), service.Checks()...),
		harness.WithSeed(uint64(number(t, "REDLOCK_PAYMENTS_SEED", int(freshSeed()%1e6)))))
	require.GreaterOrEqual(t, service.Transfers(), transfers)
	if !t.Failed() {
		t.Logf("RESULT: The books are right after %d transfers, with %d pauses, kills and deletions of keys.", service.Transfers(), summary.Faults)
	}
}

// A fault does its damage only if the paused owner is resumed before its deadline, so the TTL is
// long.
func TestTheBooksGoWrongWithoutFencesql(t *testing.T) {
	t.Parallel()
	service := lightPayments(t, func() (string, error) { return payments.BuildWithoutFence("../../..", t.TempDir()) })
	summary, err := harness.Record(t, fiveNodes(4*time.Second), service.UntilDamaged(), service).Judge(service.Checks())
	require.NoError(t, err)
	require.Error(t, service.AuditMoney(), "the books are right without a fence, so these faults prove nothing about it")
	require.Contains(t, summary.String(), "BROKEN  books")
	t.Logf("RESULT: Without `fencesql` the books go wrong at fault number %d.", summary.Faults)
}
