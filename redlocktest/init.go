package redlocktest

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/voters"
)

const (
	defaultPrefix = "lock:"
	setUpTimeout  = 10 * time.Second
)

// Init lets new servers grant locks at once, for example the containers of an integration test. Without it, the first lock takes as long as
// the restart guard and the failover time together, 45 s by default. It works for the default key prefix. For others, use `redlock init`.
// Nodes of [Start] and [New] do not need it. A pool with fewer servers than Init was given is refused.
//
// Each test may call it, also in parallel and while locks are held: it changes nothing where a majority votes already. Otherwise it ends
// the test if a server does not answer, has the key of a lock, or has restarted with its data.
func Init(t testing.TB, clients ...*redis.Client) {
	t.Helper()
	if err := initUnlessInUse(clients, defaultPrefix); err != nil {
		t.Fatal(err)
	}
}

// initializing makes the tests of one process take turns. Those of other processes show as markers that change.
var initializing sync.Mutex

// initUnlessInUse writes only through voters.Init, which refuses a keyspace in which a lock may be held.
func initUnlessInUse(clients []*redis.Client, prefix string) error {
	initializing.Lock()
	defer initializing.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), setUpTimeout)
	defer cancel()
	var err error
	var before []protocol.State
	for {
		now := readStates(ctx, clients, prefix)
		switch {
		case needsNoInit(now):
			return nil
		case err != nil && (slices.Equal(now, before) || ctx.Err() != nil):
			return err
		}
		if before, err = now, voters.Init(ctx, clients, prefix); err == nil {
			return nil
		}
		time.Sleep(rand.N(50 * time.Millisecond))
	}
}

// readStates returns each node's marker and note. They are empty if they cannot be read, or date from an earlier run of the server.
func readStates(ctx context.Context, clients []*redis.Client, prefix string) []protocol.State {
	states := make([]protocol.State, len(clients))
	for i, client := range clients {
		info, replies := client.InfoMap(ctx), protocol.ReadState(protocol.Keyspace(prefix).State())
		if info.Err() != nil {
			continue
		}
		for _, cmd := range replies {
			_ = client.Process(ctx, cmd)
		}
		state, _ := protocol.ParseState(replies)
		if state.Marker.Run() == protocol.NewRun(info.Item("Server", "run_id"), info.Item("Replication", "master_replid2")) {
			states[i] = state
		}
	}
	return states
}

// needsNoInit returns whether a pool of these nodes gets a lock at once: Init has marked them all, or a majority is in use.
func needsNoInit(states []protocol.State) bool {
	n, cleared, voting := len(states), 0, 0
	for _, s := range states {
		switch terms, _ := s.Marker.Agreement(); {
		case s.Marker.IsCleared() && s.Note().Nodes == n:
			cleared++
		case s.Marker.IsVote() && terms.Nodes == n:
			voting++
		}
	}
	return cleared == n || voting > 0 && cleared+voting > n/2
}
