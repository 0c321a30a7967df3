package cluster

import (
	"context"
	"fmt"
	"maps"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/overtime"
	"github.com/stretchr/testify/require"
)

// sketch is a cluster of masters on the ports from 1, with 100 slots each. It counts the questions
// to each address.
type sketch struct {
	masters func() int
	host    string // in CLUSTER SLOTS
	delay   func(addr string) time.Duration

	mu    sync.Mutex // guards the field below
	asked map[string]int
}

func (s *sketch) locator(t *testing.T, seeds ...string) *Locator {
	s.asked = map[string]int{}
	epoch := time.Now()
	l := NewLocator(&Description{Seeds: seeds, Slots: []int{0}, DialTimeout: 5 * time.Second}, s, clock.From(clock.Source{Boot: func() time.Duration { return time.Since(epoch) }, Missed: new(atomic.Int64)}), 250*time.Millisecond)
	t.Cleanup(func() { l.Close(time.Second) })
	return l
}

func (s *sketch) HangUp(string) {}

func (s *sketch) Send(ctx context.Context, addr string, cmds ...[]any) ([]*redis.Cmd, error) {
	s.mu.Lock()
	s.asked[addr]++
	s.mu.Unlock()
	select {
	case <-time.After(s.delay(addr)):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	_, self, _ := net.SplitHostPort(addr)
	var slots []any
	var nodes string
	for i := range s.masters() {
		id, flags := fmt.Sprint(i+1), "master"
		if id == self {
			flags = "myself,master"
		}
		slots = append(slots, []any{[]any{s.host, int64(i + 1), id}})
		nodes += fmt.Sprintf("%s addr %s - 0 0 1 connected %d-%d\n", id, flags, 100*i, 100*i+99)
	}
	return []*redis.Cmd{redis.NewCmdResult(nodes, nil), redis.NewCmdResult(slots, nil)}[:len(cmds)], nil
}

// questions returns how often each address was asked, once all other goroutines are blocked.
func (s *sketch) questions() map[string]int {
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.asked)
}

func (s *sketch) requireEachAskedOnce(t *testing.T) {
	for addr, n := range s.questions() {
		require.Equal(t, 1, n, addr)
	}
}

// With cluster-preferred-endpoint-type unknown-endpoint, all servers are on the host by which one
// was reached.
func TestServersWithTwoAddressesAreAskedOnceAtEach(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &sketch{masters: func() int { return 3 }, delay: func(addr string) time.Duration {
			return time.Duration(addr[0]-'a'+1)*time.Millisecond + time.Duration(addr[2]-'0')*100*time.Microsecond
		}}
		at, err := s.locator(t, "a:1", "b:1").Locate(t.Context(), 0, Query{All: true})
		require.NoError(t, err)
		require.Len(t, at.Witnesses, 2)
		s.requireEachAskedOnce(t)
	})
}

func TestAServerThatLeavesAndReturnsIsNotAskedWhileItsAnswerIsOutstanding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var masters atomic.Int32
		s := &sketch{masters: func() int { return int(masters.Load()) }, host: "a", delay: func(addr string) time.Duration {
			if addr == "a:4" {
				return time.Hour
			}
			return time.Millisecond
		}}
		l := s.locator(t, "a:1")
		for _, n := range []int32{4, 3, 4} {
			masters.Store(n)
			_, err := l.Locate(t.Context(), 0, Query{})
			require.NoError(t, err)
			time.Sleep(time.Second)
		}
		require.GreaterOrEqual(t, s.questions()["a:2"], 3)
		require.Equal(t, 1, s.questions()["a:4"])
	})
}

// The owner's report is read at once, and those of the witnesses wait for a processor.
func TestABusyProcessWaitsLongerForWitnessesButNotForGood(t *testing.T) {
	overtime.Yield = func() { time.Sleep(time.Second) }
	defer func() { overtime.Yield = runtime.Gosched }()
	for delay, isHeard := range map[time.Duration]bool{2500 * time.Millisecond: true, time.Minute: false} {
		synctest.Test(t, func(t *testing.T) {
			defer time.Sleep(time.Second) // for a goroutine that still yields
			s := &sketch{masters: func() int { return 3 }, host: "a", delay: func(addr string) time.Duration {
				if addr == "a:1" {
					return time.Millisecond
				}
				return delay
			}}
			at, err := s.locator(t, "a:1").Locate(t.Context(), 0, Query{})
			require.NoError(t, err)
			require.Equal(t, isHeard, len(at.Witnesses) > 0, "after %v", delay)
		})
	}
}
