package redlocktest

import (
	"context"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/voters"
)

// Init lets new servers grant locks at once, for example the containers of an integration test. Without it, the first lock takes as long as
// the restart guard and the failover time together, 45 s by default. It works for the default key prefix. For others, use `redlock init`.
// Nodes of [Start] and [New] do not need it. A pool with fewer servers than Init was given is refused.
//
// It ends the test if a server does not answer, or has the key of a lock.
func Init(t testing.TB, clients ...*redis.Client) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if err := voters.Init(ctx, clients, "lock:"); err != nil {
		t.Fatal(err)
	}
}
