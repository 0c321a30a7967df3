package node

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/redlock/redlock/internal/testkit/relay"
	"github.com/redlock/redlock/internal/voters"
	"github.com/stretchr/testify/require"
)

const (
	ms        = time.Millisecond
	roundTrip = 20 * ms
)

// distant is a node with a vote, whose server is a round trip away and has a replica.
type distant struct {
	*Node
	server *peer.Faulty

	mu       sync.Mutex
	answered []*call // in that order
}

// call is a request for the key with its token's name.
type call struct {
	protocol.Answer
	d     *distant
	token string
	began time.Time
	left  time.Duration // after it began
	took  time.Duration
}

func (c *call) Sending(clock.Instant) bool {
	c.left = time.Since(c.began)
	return true
}

func (c *call) Answered(v protocol.Answer) {
	c.d.mu.Lock()
	defer c.d.mu.Unlock()
	c.Answer, c.took = v, time.Since(c.began)
	c.d.answered = append(c.d.answered, c)
}

func withDistant(t *testing.T, test func(t *testing.T, d *distant)) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(5 * time.Second) }) // for the bytes under way
		d := &distant{server: newServer(t)}
		d.server.Info["connected_slaves"] = "1"
		opts := d.server.Options()
		opts.Dialer = relay.Distant(d.server.Dial, relay.Fixed(roundTrip/2))
		d.Node = startGuarded(t, opts, 30*time.Second)
		d.voters.Gate.Start()
		d.Wake()
		d.pass(3*time.Second + roundTrip*7)
		require.True(t, d.voters.Votes(0))
		test(t, d)
	})
}

// nearby returns the same without a distance.
func nearby(t *testing.T) *distant {
	d := &distant{server: newServer(t)}
	d.server.Info["connected_slaves"] = "1"
	d.Node = startGuarded(t, d.server.Options(), 30*time.Second)
	d.voters.Gate.Start()
	d.Wake()
	d.pass(time.Second / 2)
	return d
}

func (d *distant) call(o protocol.Op, token string) *call { return d.callFor(o, token, token) }

func (d *distant) callFor(o protocol.Op, key, token string) *call {
	c := &call{d: d, token: token, began: time.Now()}
	d.Submit(&Request{Handler: c, Question: question(o, key, token)})
	d.Wake()
	return c
}

// series makes n calls, with a pause after each.
func (d *distant) series(o protocol.Op, n int, pause time.Duration) (calls []*call) {
	for i := range n {
		calls = append(calls, d.call(o, fmt.Sprint("t", i)))
		d.pass(pause)
	}
	return calls
}

func (d *distant) pass(t time.Duration) {
	time.Sleep(t)
	synctest.Wait()
}

func (d *distant) keys() (n int) {
	d.server.Do(func() { n = d.server.Live() })
	return n
}

func TestARequestDoesNotWaitForThoseInFlight(t *testing.T) {
	withDistant(t, func(t *testing.T, d *distant) {
		calls := d.series(protocol.Acquire, 50, ms)
		d.pass(time.Second)
		for _, c := range calls {
			require.Equal(t, protocol.Granted, c.Kind, c.Why)
			require.Equal(t, roundTrip, c.took, "it waited")
		}
	})
}

// Each pipeline costs a busy server a turn of its own, behind its other clients.
func TestAcquiresThatHaveNoRoomDoNotMakeEachRenewalAPipeline(t *testing.T) {
	withDistant(t, func(t *testing.T, d *distant) {
		d.series(protocol.Acquire, 4*firstLimit, 0)
		before := d.Counts().Pipelines
		d.series(protocol.Renew, 60, 0)
		require.LessOrEqual(t, d.Counts().Pipelines-before, uint64(maxBurst+1), "one by one")
		d.pass(time.Second)
		require.Len(t, d.answered, 4*firstLimit+60)
	})
}

func TestInspectionsClockReadingsAndUndoRideInTheWindow(t *testing.T) {
	withDistant(t, func(t *testing.T, d *distant) {
		d.server.Do(func() { d.server.Errs["release"] = "MISCONF" })
		d.call(protocol.Release, "undone")
		time.AfterFunc(time.Second, func() { d.server.Do(func() { clear(d.server.Errs) }) })
		inspections, readings := d.server.Count("hget"), d.server.Count("time")

		calls := d.series(protocol.Renew, 800, 15*ms) // these bring no time
		d.pass(time.Second)
		require.Greater(t, d.server.Count("hget"), inspections)
		require.Greater(t, d.server.Count("time"), readings+10)
		require.EqualValues(t, 1, d.Counts().Undone)
		for _, c := range calls {
			require.Equal(t, roundTrip, c.took, "it waited")
		}
	})
}

func TestACutSendsTheUnansweredTailAgainInItsOrder(t *testing.T) {
	withDistant(t, func(t *testing.T, d *distant) {
		// Two of the calls are answered; of the others, some are applied.
		calls := d.series(protocol.Acquire, 8, 3*ms)
		d.server.Cut()
		d.pass(time.Second / 2)
		require.True(t, slices.Equal(calls, d.answered), "out of order")
		for _, c := range calls {
			require.Equal(t, protocol.Granted, c.Kind, "not sent again")
		}

		d.series(protocol.Release, 8, 0)
		d.pass(2 * roundTrip)
		require.Equal(t, 6, d.Counts().UndoPending, "the first copies of the tail are in doubt")
	})
}

func TestTheOldestTimeoutFailsAllBehindIt(t *testing.T) {
	withDistant(t, func(t *testing.T, d *distant) {
		d.server.Freeze()
		defer d.server.Thaw()
		calls := d.series(protocol.Acquire, 5, 10*ms)
		d.pass(timeout)
		for i, c := range calls {
			require.ErrorContains(t, c.Why, "no answer")
			require.Equal(t, timeout-time.Duration(i)*10*ms, c.took, "with the oldest")
		}
		d.pass(keepLate)
		require.EqualValues(t, 1, d.Counts().Timeouts)
		d.box.mu.Lock()
		defer d.box.mu.Unlock()
		require.Len(t, d.box.undos.list.inDoubt, len(calls), "all that was written is in doubt")
	})
}

// The server works for 0.36 s in all, and is never silent for longer than 90 ms.
func TestTheWaitBehindOurOwnPipelinesIsNoSilence(t *testing.T) {
	withDistant(t, func(t *testing.T, d *distant) {
		d.server.Do(func() { d.server.Work = 45 * ms }) // for the call, and for its master check
		calls := d.series(protocol.Acquire, 4, ms)
		d.pass(time.Second)
		for _, c := range calls {
			require.Equal(t, protocol.Granted, c.Kind, "timed out")
		}
		require.Greater(t, calls[3].took, timeout)

		calls = d.series(protocol.Acquire, 7, ms)
		d.pass(time.Second)
		require.ErrorContains(t, calls[6].Why, "no answer", "twice the node timeout is the limit")
	})
}

func TestARefusedCallIsNotOvertakenByALaterRequest(t *testing.T) {
	withDistant(t, func(t *testing.T, d *distant) {
		d.series(protocol.Acquire, 2, roundTrip)
		d.server.Do(func() { clear(d.server.Scripts) })
		loads := d.server.Count("script load")
		// The refusal of the first release is back, that of the second is not.
		releases := d.series(protocol.Release, 2, 11*ms)
		next := d.callFor(protocol.Acquire, "t1", "next")
		d.pass(time.Second)
		require.Equal(t, protocol.Granted, next.Kind, "it has passed the release of its key")
		require.Equal(t, 3, d.server.Count("acquire"), "it has passed that release, and was sent again")
		require.Equal(t, 2*roundTrip, releases[0].took)
		require.Equal(t, 2*roundTrip, releases[1].took)
		require.Equal(t, loads+1, d.server.Count("script load"))
	})
}

// The server is a replica for a moment. Whatever it says right afterwards, it may have copied
// another master's data.
func TestAFailedMasterCheckVoidsTheGrantsBehindIt(t *testing.T) {
	withDistant(t, func(t *testing.T, d *distant) {
		d.server.Do(func() { d.server.Info["role"] = "slave" })
		calls := d.series(protocol.Acquire, 2, 6*ms)
		d.server.Do(func() { delete(d.server.Info, "role") }) // between the two
		d.pass(time.Second)
		require.Equal(t, protocol.NoAnswer, calls[0].Kind)
		require.Equal(t, protocol.NoAnswer, calls[1].Kind, "a grant behind a failed master check")
		require.Equal(t, 2, d.keys(), "the server has granted both")
	})
}

// The second acquire leaves behind the inspection that finds the promotion. So its master check
// shows the run that the voter knows by then.
func TestAnInspectionThatFindsAFailoverVoidsTheGrantsBehindIt(t *testing.T) {
	withDistant(t, func(t *testing.T, d *distant) {
		d.server.Promote(d.server.Snapshot())
		calls := d.series(protocol.Acquire, 2, roundTrip+5*ms)
		d.pass(time.Second)
		require.Equal(t, 2, d.keys(), "the server has granted both")
		require.Equal(t, protocol.NoAnswer, calls[0].Kind)
		require.Equal(t, protocol.NoAnswer, calls[1].Kind, "a grant under the marker of the old master")
	})
}

// A renewal brings no time, so only the grant before it shows the step.
func TestAClockStepVoidsTheGrantsBehindIt(t *testing.T) {
	withDistant(t, func(t *testing.T, d *distant) {
		d.call(protocol.Acquire, "held")
		d.pass(2 * roundTrip)
		d.server.Step(time.Second / 2)
		shows := d.call(protocol.Acquire, "new")
		d.pass(5 * ms)
		behind := d.call(protocol.Renew, "held")
		d.pass(time.Second)
		require.ErrorContains(t, shows.Why, "clock")
		require.Equal(t, protocol.NoAnswer, behind.Kind, "a renewal behind a clock step")
		require.NotContains(t, behind.Why.Error(), "failed over")
	})
}

// A request leaves without a master check right after one that has succeeded. Then the server
// stalls, and fails over before it answers.
func TestASlowGrantWithoutAMasterCheckWaitsForALaterOne(t *testing.T) {
	for name, failsOver := range map[string]bool{"still the master": false, "promoted": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := nearby(t)
				d.call(protocol.Acquire, "checked")
				d.pass(ms)

				d.server.Freeze()
				slow := d.call(protocol.Acquire, "slow")
				if d.pass(50 * ms); failsOver {
					d.server.Promote(d.server.Snapshot())
				}
				d.server.Thaw()
				d.pass(ms)
				require.Equal(t, 2, d.keys())
				require.Equal(t, !failsOver, slow.Kind == protocol.Granted, "a grant without a master check")
			})
		})
	}
}

func TestTheWorkInFlightIsBoundedAndRenewalsHaveRoomOfTheirOwn(t *testing.T) {
	withDistant(t, func(t *testing.T, d *distant) {
		d.call(protocol.Acquire, "held")
		d.pass(2 * roundTrip)
		d.server.Do(func() { d.server.Work = 100 * time.Microsecond })
		for i := range 2500 { // half a second of work
			d.call(protocol.Release, fmt.Sprint("old", i))
			d.call(protocol.Acquire, fmt.Sprint("new", i))
		}
		d.pass(5 * ms)
		renewal := d.call(protocol.Renew, "held")
		d.pass(3 * roundTrip)
		require.Equal(t, protocol.Granted, renewal.Kind, "it is behind the others")
		require.Zero(t, renewal.left, "it has waited for room")

		d.pass(3 * time.Second)
		require.Zero(t, d.Counts().Timeouts)
		require.Equal(t, 2501, d.keys())
	})
}

func TestAServerThatHangsUpOnEveryConnectionIsNotDialledWithoutEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newServer(t)
		p.Raw["mark"] = "nonsense\r\n"
		n := startGuarded(t, p.Options(), 30*time.Second)
		n.voters.Gate.Start()
		n.Wake()
		time.Sleep(10 * timeout)
		p.Do(func() { require.LessOrEqual(t, p.Dials, 16) })
		p.Do(func() { clear(p.Raw) })
		time.Sleep(2*time.Second + timeout)
		require.True(t, n.voters.Votes(0))
	})
}

func TestABatchAndItsCallsAreUsedAgain(t *testing.T) {
	var free freeList
	require.Zero(t, testing.AllocsPerRun(10, func() {
		b := free.get(forCallers)
		b.newCall()
		free.put(b)
	}))
}

// The grant needs a master check after all, and the connection is cut in place of its answer.
func TestASlowGrantWhoseMasterCheckIsCutOffDoesNotCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := nearby(t)
		d.call(protocol.Acquire, "checked")
		d.pass(ms)

		d.server.Freeze()
		slow := d.call(protocol.Acquire, "slow")
		d.pass(50 * ms)
		d.server.Do(func() { d.server.Drop = "info" })
		d.server.Thaw()
		d.pass(ms)
		require.Equal(t, 2, d.keys())
		require.Equal(t, protocol.NoAnswer, slow.Kind, "a grant without a master check")
	})
}

// The replicas acknowledge nothing, so the server holds up WAIT, and all behind it.
func TestRequestsDoNotUseUpTheirTimeBehindWAIT(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &distant{server: newServer(t)}
		d.server.Info["connected_slaves"], d.server.Info["min_slaves_good_slaves"], d.server.Deserted = "1", "1", true
		d.Node = startWith(t, d.server.Options(), voters.Options{Guard: 30 * time.Second, Failover: 15 * time.Second})
		d.voters.Gate.Start()
		d.Wake()
		d.pass(10 * ms)
		require.Equal(t, 1, d.server.Count("wait"))
		c := d.call(protocol.Release, "a")
		d.pass(timeout)
		require.Equal(t, protocol.Granted, c.Kind)
		require.Equal(t, c.took, c.left, "it has left behind WAIT")
	})
}

func TestWhatMayLeaveBehindABatchInFlight(t *testing.T) {
	for name, c := range map[string]struct {
		inFlight         purpose
		then             func(*sender, *batch)
		requests, upkeep bool
	}{
		"requests":          {forCallers, nil, true, true},
		"an inspection":     {forVoter, nil, true, true},
		"upkeep":            {forUpkeep, nil, true, false},
		"WAIT":              {forVoterBlocking, nil, false, false},
		"a wrong clock":     {forCallers, func(s *sender, _ *batch) { s.serverClock.stale = true }, false, true},
		"a lost script":     {forCallers, func(s *sender, _ *batch) { s.resendRefused(lackingScript(1), nil) }, false, true},
		"a refused request": {forCallers, func(s *sender, b *batch) { s.resendRefused(b, []*Request{{}}) }, true, true},
	} {
		s, b, st := sender{pacer: newPacer(timeout, 3)}, &batch{purpose: c.inFlight}, status{sendable: true, ready: 1}
		if s.inFlight.push(b); c.then != nil {
			c.then(&s, b)
		}
		require.Equal(t, c.requests, s.requestsDue(st) < clock.Never, name)
		require.Equal(t, c.upkeep, s.upkeepDue(st) < clock.Never, name)
	}
}

// lackingScript returns a batch that the server has refused with NOSCRIPT.
func lackingScript(number uint64) *batch {
	b := &batch{number: number}
	b.newCall().cmd.SetErr(errors.New("NOSCRIPT No matching script."))
	return b
}

func TestTheScriptIsLoadedOnceForAllBatchesThatLeftWithoutIt(t *testing.T) {
	for refused, want := range map[uint64]bool{2: false, 3: false, 4: true} {
		var e encoder
		require.True(t, e.planReload(lackingScript(1), 3))
		require.Equal(t, want, e.planReload(lackingScript(refused), 5), "batch %d", refused)
	}
}

func TestAnAcquireThatOvertakesARefusedReleaseIsNotDenied(t *testing.T) {
	withDistant(t, func(t *testing.T, d *distant) {
		d.callFor(protocol.Acquire, "k", "first")
		d.pass(2 * roundTrip)
		var reload func()
		d.server.Do(func() {
			scripts := maps.Clone(d.server.Scripts)
			reload = func() { d.server.Scripts = scripts }
			clear(d.server.Scripts)
		})
		d.callFor(protocol.Release, "k", "first")
		d.pass(roundTrip * 3 / 4) // its refusal is on the way back
		d.server.Do(reload)       // as another client does
		next := d.callFor(protocol.Acquire, "k", "next")
		d.pass(time.Second)
		require.Equal(t, protocol.Granted, next.Kind, "its own key is in the way")
	})
}
