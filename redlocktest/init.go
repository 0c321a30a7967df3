package redlocktest

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/diagnosis"
	"github.com/redlock/redlock/internal/goredis"
	"github.com/redlock/redlock/internal/manage"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/target"
)

const (
	defaultPrefix = "lock:"
	setUpTimeout  = 10 * time.Second
)

// Init lets new servers grant locks at once, for example the containers of an integration test.
// Without it, the first lock takes as long as the restart delay, which is the restart guard plus
// the failover time. It works for plain clients and the default key prefix. For a cluster, a
// wrapped client or another prefix, use [InitUniversal]. Nodes of [Start] and [New] do not need it.
// A pool with fewer servers than Init was given is refused.
//
// Each test may call it, also in parallel and while locks are held: it changes nothing where a
// majority votes already. Otherwise it ends the test if a server does not answer, has the key of a
// lock, or has restarted with its data. It logs why a server that it has marked would still have no
// vote with default settings.
//
// Tests that share servers and a key prefix must also share the [settings] that all pools of a
// prefix have to agree on. A flushed server looks new, so close all pools before you flush, and
// call Init afterwards.
//
// [settings]: https://github.com/redlock/redlock/blob/main/docs/operations.md#mismatched-settings
func Init(t testing.TB, clients ...*redis.Client) {
	t.Helper()
	var all []redis.UniversalClient
	for _, c := range clients {
		all = append(all, c)
	}
	InitUniversal(t, defaultPrefix, 1, all...)
}

// InitUniversal is [Init] for the clients of redlock.NewUniversal, including clusters. prefix and
// votes are the pool's WithKeyPrefix and WithClusterVotes, by default "lock:" and 1.
func InitUniversal(t testing.TB, prefix string, votes int, clients ...redis.UniversalClient) {
	t.Helper()
	if !slices.Contains([]int{1, 3, 5}, votes) {
		t.Fatal("redlocktest: votes must be 1, 3 or 5, as in WithClusterVotes")
	}
	nodes, err := target.FromClients(clients, prefix, votes)
	if err != nil {
		t.Fatal("redlocktest: ", err)
	}
	k := keyspace{prefix: prefix, slots: target.Slots(nodes)}
	for i, n := range nodes {
		client, plain := clients[min(i, len(clients)-1)].(*redis.Client)
		if !plain || n.Options.Addr == reason.InvalidAddr(0) { // its own Addr may have a password
			client = redis.NewClient(goredis.Connection(n.Options))
			defer client.Close()
		}
		k.clients = append(k.clients, client)
	}
	doctor := diagnosis.Keyspace{Nodes: nodes, Prefix: prefix}
	marked, err := k.initUnlessInUse()
	switch {
	case errors.As(err, new(*manage.UsedError)):
		// Its own text promises that the votes return, but that takes a pool, and none may be open.
		t.Fatal(`redlocktest: the servers were used before, and too few of them vote; no node was changed: ` +
			`close all pools, flush the servers and call Init again. ` +
			`Start a reused container with --save "" and without the AOF, so that it restarts empty`)
	case err != nil:
		t.Fatal(doctor.ExplainInit(context.Background(), err))
	}
	if err := k.forgetBestEffort(); err != nil {
		t.Fatal("redlocktest: ", err)
	}
	if !marked {
		return
	}
	for i, problem := range doctor.Problems(context.Background()) {
		if problem != "" { // no failure: the test's pool may have other settings
			t.Logf("redlocktest: node %s is initialised, but %s", nodes[i].Name, problem)
		}
	}
}

// keyspace is a key prefix on some nodes. Each client leads to the master of its node.
type keyspace struct {
	prefix  string
	clients []*redis.Client
	slots   []protocol.Slot
}

// initializing makes the tests of one process take turns. Those of other processes show as markers
// that change.
var initializing sync.Mutex

// initUnlessInUse writes only through package voters, which refuses a keyspace in which a lock may
// be held.
func (k keyspace) initUnlessInUse() (marked bool, err error) {
	initializing.Lock()
	defer initializing.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), setUpTimeout)
	defer cancel()
	var before []protocol.State
	for {
		now := k.readStates(ctx)
		switch {
		case needsNoInit(now):
			return false, nil
		case err != nil && (slices.Equal(now, before) || ctx.Err() != nil):
			return false, err
		}
		if before, err = now, manage.InitAfterBestEffort(ctx, k.clients, k.slots, k.prefix); err == nil {
			return true, nil
		}
		time.Sleep(rand.N(50 * time.Millisecond))
	}
}

// forgetBestEffort erases the trace of an earlier test's best-effort locks, for which a pool with
// default options would be refused.
func (k keyspace) forgetBestEffort() error {
	ctx, cancel := context.WithTimeout(context.Background(), setUpTimeout)
	defer cancel()
	if manage.FindBestEffort(ctx, k.clients, k.slots, k.prefix) == nil {
		return nil
	}
	for i, client := range k.clients {
		state := k.slots[i].Keys(protocol.Keyspace(k.prefix)).State()
		if err := client.HSet(ctx, state, protocol.GuardField, string(protocol.GuardOn)).Err(); err != nil {
			return err
		}
	}
	return nil
}

// readStates returns each node's marker and note. They are empty if they cannot be read, or date
// from an earlier run of the server.
func (k keyspace) readStates(ctx context.Context) []protocol.State {
	states := make([]protocol.State, len(k.clients))
	for i, client := range k.clients {
		info, replies := client.InfoMap(ctx), protocol.ReadState(k.slots[i].Keys(protocol.Keyspace(k.prefix)).State())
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

// needsNoInit returns whether a pool of these nodes gets a lock at once: Init has marked them all,
// or a majority is in use.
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
