package topologies

import (
	"context"
	"errors"
	"flag"
	"net"
	"testing"
	"time"

	"github.com/redis/go-redis/v9/logging"
	"github.com/redlock/redlock/integration/harness"
	"github.com/stretchr/testify/require"
)

const (
	tick     = 100 * time.Millisecond // how often a test looks whether something has happened
	patience = 30 * time.Second       // for what takes a moment
)

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "8") // the tests mostly wait; the command line overrides it
	logging.Disable()                  // unreachable servers are expected here
	// go-redis looks up the name in the Addr of a new client.
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("these tests ask no name server")
	}}
	m.Run()
}

// long skips a test that is not part of CI's share.
func long(t *testing.T) {
	if testing.Short() {
		t.Skip("too long for -short, or it needs a quiet machine")
	}
}

// await ends the test unless ask returns nil within the limit.
func await(t *testing.T, limit time.Duration, ask func() error) {
	t.Helper()
	require.NoError(t, harness.Poll(limit, ask))
}
