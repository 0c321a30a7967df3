package node

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/node/dial"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/target"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/redlock/redlock/internal/voters"
	"github.com/stretchr/testify/require"
)

const (
	guard    = 30 * time.Second
	failover = 15 * time.Second
)

// pool wakes its set for the voters, and listens to no events.
type pool struct{ *Set }

func (pool) ClockMissed(time.Duration)      {}
func (pool) BeganToWait(int)                {}
func (pool) IsIdle() bool                   { return false }
func (pool) Report(voters.Event)            {}
func (pool) NodeLost(string, error)         {}
func (pool) NodeBack(string)                {}
func (pool) UndoPending(string, int, error) {}
func (pool) NoNewConnections(string, error) {}
func (pool) NoMessages(string, error)       {}

// withSet runs a test in virtual time, with three servers that an earlier pool has used, and a set
// that has not connected yet.
func withSet(t *testing.T, test func(t *testing.T, s *Set, servers []*peer.Faulty)) {
	synctest.Test(t, func(t *testing.T) {
		var servers []*peer.Faulty
		for i := range 3 {
			server := peer.NewFaulty(fmt.Sprintf("127.0.0.%d:6379", i+1))
			defer server.Stop()
			servers = append(servers, server)
		}
		earlier, stop := start(servers)
		earlier.Connect(t.Context(), nil)
		synctest.Wait() // it writes the roster
		stop()

		s, stop := start(servers)
		defer stop()
		test(t, s, servers)
	})
}

// start runs the nodes of a new set. stop returns once they have ended.
func start(servers []*peer.Faulty) (s *Set, stop func()) {
	var targets []target.Target
	for _, server := range servers {
		targets = append(targets, target.Target{Name: server.Name, Route: dial.Route{Options: server.Options()}})
	}
	p, epoch := new(pool), time.Now()
	vs := voters.New(voters.Options{Nodes: target.Names(targets), Keys: "lock:", Need: 2, Guard: guard, Failover: failover,
		BaseTimeout: timeout, Drift: clock.Drift{Factor: 0.01}, Pool: p,
		Clock: clock.From(clock.Source{Missed: new(atomic.Int64), Boot: func() time.Duration { return time.Since(epoch) }})})
	s = NewSet(targets, vs, p)
	p.Set = s
	var running sync.WaitGroup
	for _, n := range s.All {
		running.Go(n.Run)
	}
	return s, func() {
		s.Close(context.Background(), s.clock.Mono().Add(timeout))
		running.Wait()
	}
}

func timeOf(f func()) time.Duration {
	began := time.Now()
	f()
	return time.Since(began)
}

func TestConnectDoesNotWaitForAFrozenMinority(t *testing.T) {
	withSet(t, func(t *testing.T, s *Set, servers []*peer.Faulty) {
		servers[0].Freeze()
		require.False(t, s.IsReady())
		require.Zero(t, timeOf(func() { s.Connect(t.Context(), nil) }))
		require.True(t, s.IsReady())
		require.Zero(t, s.MajorityVotesIn())
	})
}

func TestConnectEndsWithItsContext(t *testing.T) {
	withSet(t, func(t *testing.T, s *Set, servers []*peer.Faulty) {
		servers[0].Freeze()
		servers[1].Freeze()
		ctx, cancel := context.WithTimeout(t.Context(), timeout/2)
		defer cancel()
		require.Equal(t, timeout/2, timeOf(func() { s.Connect(ctx, nil) }))
		require.False(t, s.IsReady())
		require.Equal(t, clock.Forever, s.MajorityVotesIn())
	})
}

func TestAMajorityOfEmptyServersVotesAfterItsWait(t *testing.T) {
	withSet(t, func(t *testing.T, s *Set, servers []*peer.Faulty) {
		servers[0].Reboot(false)
		servers[1].Reboot(false)
		s.Connect(t.Context(), nil)
		synctest.Wait()
		votesIn := s.MajorityVotesIn()
		require.GreaterOrEqual(t, votesIn, guard+failover)
		require.Less(t, votesIn, guard+failover+time.Second)
		time.Sleep(votesIn + timeout)
		require.Zero(t, s.MajorityVotesIn())
	})
}

func TestTheNodesTimeIsTheMedianOfTheirClocks(t *testing.T) {
	for _, c := range []struct {
		name   string
		frozen int // so many of the clocks, from the first, stay unknown
		ahead  time.Duration
	}{
		{"all are known", 0, time.Minute},
		{"an unknown one counts as ahead", 1, time.Hour},
	} {
		t.Run(c.name, func(t *testing.T) {
			withSet(t, func(t *testing.T, s *Set, servers []*peer.Faulty) {
				servers[1].Step(time.Minute)
				servers[2].Step(time.Hour)
				for _, server := range servers[:c.frozen] {
					server.Freeze()
				}
				micros, _ := s.Micros(s.clock.Mono())
				require.Zero(t, micros, "before any clock is known")

				s.Connect(t.Context(), nil)
				synctest.Wait()
				micros, clocks := s.Micros(s.clock.Mono())
				require.Equal(t, time.Now().Add(c.ahead).UnixMicro(), micros)
				require.Equal(t, len(servers)-c.frozen, clocks)
			})
		})
	}
}

func TestTheRoundTripIsThatOfTheFastestQuorum(t *testing.T) {
	withSet(t, func(t *testing.T, s *Set, servers []*peer.Faulty) {
		for i, lag := range []time.Duration{20 * time.Millisecond, time.Millisecond, 5 * time.Millisecond} {
			servers[i].Do(func() { servers[i].Lag = lag })
		}
		require.Zero(t, s.RoundTrip())
		s.Connect(t.Context(), nil)
		time.Sleep(time.Second) // the farthest node connects
		s.TestVotes(t.Context(), nil, len(servers))
		require.Equal(t, 5*time.Millisecond, s.RoundTrip())
	})
}

func TestVotesAreCountedWithoutWaitingForTheRest(t *testing.T) {
	withSet(t, func(t *testing.T, s *Set, servers []*peer.Faulty) {
		s.Connect(t.Context(), nil)
		synctest.Wait()
		servers[1].Freeze()
		var answers []protocol.Answer
		require.Zero(t, timeOf(func() { answers = s.TestVotes(t.Context(), nil, 2) }))
		require.Equal(t, []bool{true, false, true}, []bool{IsVote(answers[0]), IsVote(answers[1]), IsVote(answers[2])})
	})
}

func TestCloseGivesUpInTimeAndCountsUnconfirmedReleases(t *testing.T) {
	withSet(t, func(t *testing.T, s *Set, servers []*peer.Faulty) {
		s.Connect(t.Context(), nil)
		synctest.Wait()
		for _, server := range servers {
			server.Do(func() { server.Keys["lock:a"] = peer.Value{S: "token"} })
		}
		servers[2].Freeze()
		s.ReleaseToken("token", []string{"lock:a"}, time.Minute)

		var left Unconfirmed
		require.Equal(t, timeout/2, timeOf(func() { left = s.Close(t.Context(), s.clock.Mono().Add(timeout/2)) }))
		require.Equal(t, Unconfirmed{ByNodes: 1}, left)
		for i, want := range []bool{false, false, true} {
			servers[i].Do(func() {
				_, kept := servers[i].Get("lock:a")
				require.Equal(t, want, kept, "server %d", i)
			})
		}
	})
}

func TestASetIsUnusedAMinuteAfterItsLastUse(t *testing.T) {
	withSet(t, func(t *testing.T, s *Set, _ []*peer.Faulty) {
		time.Sleep(restAfter / 2)
		s.Use(s.clock.Mono())
		time.Sleep(restAfter - time.Nanosecond)
		require.False(t, s.IsUnused())
		time.Sleep(time.Nanosecond)
		require.True(t, s.IsUnused())
	})
}
