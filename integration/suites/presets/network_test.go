//go:build linux

package presets

import (
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/harness/network"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// casesAtOnce keeps the run within six minutes, and two cores less than half busy.
const casesAtOnce = 14

// networkEvent is an event, and what it may cost us.
type networkEvent struct {
	network.Event
	promise func(*testing.T, network.Setup, network.Cost) // holds whatever redsync does; may be nil
}

// The longest events come first, so that the short ones fill the end of the run.
var networkEvents = []networkEvent{
	{Event: network.Stopped, promise: atMostOneCallFails},
	{Event: network.Loss(5), promise: newPoolsSeldomWaitForTheResolver},
	{Event: network.Loss(20)},
	{Event: network.PausedProgram, promise: poolsDialSeldom},
	{Event: network.PausedPayments, promise: poolsDialSeldom},
	{Event: network.Split},
	{Event: network.CutOne, promise: noCallFails},
	{Event: network.Flapping, promise: runningPoolsOnThreeServersFailNoCall},
	{Event: network.Forgetting},
	{Event: network.PauseWrites, promise: poolsDialSeldom},
	{Event: network.PauseAll, promise: poolsDialSeldom},
	{Event: network.ProxySwallows},
	{Event: network.ProxyHangsUp},
	{Event: network.SilentDNS, promise: poolsConnectAfterOneLookup},
	{Event: network.CutAll},
	{Event: network.LostQuery, promise: newPoolsLockWithinASecond},
}

// TestBadNetworksCostNoMoreThanWithRedsync is run by make network.
func TestBadNetworksCostNoMoreThanWithRedsync(t *testing.T) {
	if os.Getenv("NETWORK") == "" {
		t.Skip("takes minutes: run make network")
	}
	network.Require(t)
	setups := network.Setups()
	results := make([]*networkResult, len(networkEvents)*len(setups))
	var playing sync.WaitGroup
	room := make(chan struct{}, casesAtOnce)
	for i := range results {
		e, setup := networkEvents[i/len(setups)], setups[i%len(setups)]
		if !e.Fits(setup) {
			continue
		}
		room <- struct{}{}
		playing.Go(func() {
			defer func() { <-room }()
			t.Run(e.Name+"/"+setup.String(), func(t *testing.T) {
				results[i] = &networkResult{network.Play(t, setup, e.Event), e.Name, setup}
				e.judge(t, results[i])
			})
		})
	}
	playing.Wait()
	if network.InChild() {
		return
	}
	results = slices.DeleteFunc(results, func(r *networkResult) bool { return r == nil })
	require.NotEmpty(t, results, "no case was played to its end: CASE is event/set-up")
	t.Log(networkTable(results))
	if !t.Failed() {
		t.Log("RESULT:", networkSentence(results))
	}
}

func (e networkEvent) judge(t *testing.T, r *networkResult) {
	t.Log(r)
	assert.Zero(t, allCalls(r.Ours).Refused, "false refusals")
	if e.OfServers {
		outageKeepsTheLimits(t, r.setup, r.Ours)
	} else {
		assert.LessOrEqual(t, r.Ours.Lost, r.Redsync.Lost, "lost locks")
		manual, err := os.ReadFile("../../../docs/performance.md")
		require.NoError(t, err)
		assert.NoError(t, e.CompareCalls(r.Result, string(manual)))
	}
	if e.promise != nil {
		e.promise(t, r.setup, r.Ours)
	}
}

func noCallFails(t *testing.T, _ network.Setup, c network.Cost) {
	assert.Zero(t, allCalls(c).Failed, "failed calls")
}

func atMostOneCallFails(t *testing.T, _ network.Setup, c network.Cost) {
	assert.LessOrEqual(t, allCalls(c).Failed, 1, "failed calls")
}

func runningPoolsOnThreeServersFailNoCall(t *testing.T, s network.Setup, c network.Cost) {
	if s.Servers == 3 {
		assert.Zero(t, network.Sum(c.Running...).Failed, "failed calls of running pools")
	}
}

func newPoolsLockWithinASecond(t *testing.T, _ network.Setup, c network.Cost) {
	assert.Zero(t, lateNewPools(c, time.Second), "new pools without a lock after a second")
}

// A running pool makes a call each second.
func poolsConnectAfterOneLookup(t *testing.T, _ network.Setup, c network.Cost) {
	assert.Zero(t, c.Lost, "lost locks")
	for _, calls := range c.Running {
		assert.LessOrEqual(t, calls.Failed, 7, "failed calls of a running pool")
	}
	assert.Zero(t, lateNewPools(c, 7*time.Second), "new pools without a lock after 7 s")
}

// Go's resolver repeats a query after 5 s. At 5 % loss, 19 % of lookups lose one of their four
// packets, whereas TCP alone delays fewer than one new pool in a hundred for 4 s.
func newPoolsSeldomWaitForTheResolver(t *testing.T, _ network.Setup, c network.Cost) {
	assert.LessOrEqual(t, lateNewPools(c, 4*time.Second), len(c.New)*6/100,
		"new pools without a lock after 4 s, of %d", len(c.New))
}

func lateNewPools(c network.Cost, limit time.Duration) (n int) {
	for _, first := range c.New {
		if first.Failed > 0 || first.Slowest > limit {
			n++
		}
	}
	return n
}
