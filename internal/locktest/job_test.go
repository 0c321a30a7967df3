package locktest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// holds are the options that make a call a job's.
var holds = map[string]func(time.Duration) LockOption{"WithOnce": WithOnce, "WithMinHold": WithMinHold}

// jobCall runs an empty job under a hold, and returns nil if the job has run.
type jobCall func(p *Pool, hold LockOption) error

func doJob(p *Pool, hold LockOption) error { return p.Do(bg, "a", nothing, hold) }

// patientJobCalls wait through an outage, but for no holder.
var patientJobCalls = map[string]jobCall{
	"Do":      doJob,
	"MultiDo": func(p *Pool, hold LockOption) error { return p.MultiDo(bg, []string{"a", "b"}, nothing, hold) },
}

// limitedJobCalls have a time limit of their own.
var limitedJobCalls = map[string]jobCall{
	"TryLock":      func(p *Pool, hold LockOption) error { return unlocked(p.TryLock(bg, "a", hold)) },
	"no wait":      func(p *Pool, hold LockOption) error { return p.Do(bg, "a", nothing, hold, WithMaxWait(0)) },
	"a short wait": func(p *Pool, hold LockOption) error { return p.Do(bg, "a", nothing, hold, WithMaxWait(time.Second/10)) },
}

// forEachHold runs a test on three peers for each of the holds.
func forEachHold(t *testing.T, name string, f func(t *testing.T, ps Peers, hold func(time.Duration) LockOption)) {
	for option, hold := range holds {
		runOnPeers(t, name+"/"+option, 3, func(t *testing.T, ps Peers) { f(t, ps, hold) })
	}
}

// countRuns starts n calls together, and returns how many have run their job. The others must have
// found it held.
func countRuns(t *testing.T, n int, call func(host int) error) int {
	var runs atomic.Int32
	var hosts sync.WaitGroup
	for host := range n {
		hosts.Go(func() {
			if err := call(host); err == nil {
				runs.Add(1)
			} else {
				assert.ErrorIs(t, err, ErrHeld)
			}
		})
	}
	hosts.Wait()
	return int(runs.Load())
}

func TestAJobRunsOnceWithNoFurtherOption(t *testing.T) {
	skipIfShort(t)
	for defaults, opts := range map[string][]Option{"no defaults": nil, "the pool's WithMaxWait": {WithMaxWait(time.Hour)}} {
		for name, call := range patientJobCalls {
			forEachHold(t, defaults+"/"+name, func(t *testing.T, ps Peers, hold func(time.Duration) LockOption) {
				pools := []*Pool{testPool(t, ps, opts...), testPool(t, ps, opts...), testPool(t, ps, opts...)}
				began := time.Now()
				runs := countRuns(t, 9, func(i int) error { return call(pools[i%3], hold(time.Minute)) })
				require.Equal(t, 1, runs, "runs of the job")
				require.Less(t, time.Since(began), time.Second)
			})
		}
	}
}

func TestAJobRunsOnceForEachPermit(t *testing.T) {
	forEachHold(t, "two permits", func(t *testing.T, ps Peers, hold func(time.Duration) LockOption) {
		p, began := testPool(t, ps), time.Now()
		for i := range 3 {
			time.Sleep(time.Until(began.Add(time.Duration(i) * (time.Minute - time.Second))))
			require.Equal(t, 2, countRuns(t, 3, func(host int) error {
				time.Sleep(time.Duration(host) * 10 * time.Millisecond)
				return p.Do(bg, "a", nothing, hold(time.Minute), WithPermits(2))
			}))
		}
	})
}

func TestLeadersReadersAndCallsWithMaxWaitOutwaitAHold(t *testing.T) {
	skipIfShort(t)
	hold := WithMinHold(time.Minute)
	inBubbles(t, map[string]func(*Pool) error{
		"Lead":        func(p *Pool) error { return p.Lead(bg, "a", nothing, hold) },
		"RLock":       func(p *Pool) error { return unlocked(p.RLock(bg, "a", hold)) },
		"WithMaxWait": func(p *Pool) error { return p.Do(bg, "a", nothing, hold, WithMaxWait(time.Hour)) },
	}, func(t *testing.T, _ string, call func(*Pool) error) {
		ps := NewPeers(t, 3)
		require.NoError(t, doJob(testPool(t, ps), hold))
		began := time.Now()
		require.NoError(t, call(testPool(t, ps)))
		mustLock(t, testPool(t, ps))
		require.InDelta(t, 2*60, time.Since(began).Seconds(), 0.1, "each has a whole hold")
	})
}

func TestAJobWithAShortMaxWaitGetsALockThatIsReleasedInTime(t *testing.T) {
	forEachHold(t, "a plain holder", func(t *testing.T, ps Peers, hold func(time.Duration) LockOption) {
		l := mustLock(t, testPool(t, ps))
		time.AfterFunc(time.Second, func() { _ = l.Unlock(bg) })
		require.NoError(t, testPool(t, ps).Do(bg, "a", nothing, hold(period), WithMaxWait(2*time.Second)))
	})
}

func TestAFairJobWithAShortMaxWaitLeavesAnExpiredKeyToAWaiter(t *testing.T) {
	forEachHold(t, "a plain waiter", func(t *testing.T, ps Peers, hold func(time.Duration) LockOption) {
		waiter, late := warmPool(t, ps), warmPool(t, ps)
		occupyPermits(ps, 0, 1, time.Hour)
		got := awaitPermit(t, waiter, 1, WithFair())
		ps.del("lock:a")
		require.ErrorIs(t, late.Do(bg, "a", nothing, hold(period), WithFair(), WithMaxWait(time.Second)), ErrHeld)
		requireServed(t, got, 1)
	})
}

// runPeriods has three hosts start a job in each period, up to jitter late, and checks that one of
// them runs it.
func runPeriods(t *testing.T, periods int, length, jitter time.Duration, call func(host int) error) {
	random, began := rand.New(rand.NewPCG(1, 2)), time.Now()
	for i := range periods {
		due := began.Add(time.Duration(i) * length)
		var late [3]time.Duration
		for host := range late {
			late[host] = time.Duration(random.Int64N(int64(jitter)))
		}
		var results [len(late)]error
		runs := countRuns(t, len(late), func(host int) error {
			time.Sleep(time.Until(due.Add(late[host])))
			results[host] = call(host)
			return results[host]
		})
		require.Equal(t, 1, runs, "runs in period %d, with hosts %v late: %v", i, late, results)
	}
}

func TestAHoldAsLongAsThePeriodRunsEachPeriod(t *testing.T) {
	skipIfShort(t)
	const length, jitter, roundTrip = 2 * time.Second, 150 * time.Millisecond, 4 * time.Millisecond
	for _, calls := range []map[string]jobCall{patientJobCalls, limitedJobCalls} {
		for name, call := range calls {
			// A start that crept by a round trip in each period would be too late after 50 periods.
			periods := 100
			if name == "Do" {
				periods = 1000
			}
			forEachHold(t, name+"/hosts that stay", func(t *testing.T, ps Peers, hold func(time.Duration) LockOption) {
				pools := []*Pool{warmPool(t, ps), warmPool(t, ps), warmPool(t, ps)}
				ps.delay(roundTrip)
				runPeriods(t, periods, length, jitter, func(host int) error { return call(pools[host], hold(length)) })
			})
		}
	}
}

// A start that crept by the round trips of a new pool would be too late within a month.
func TestADailyHoldRunsEachDayOnHostsThatExit(t *testing.T) {
	skipIfShort(t)
	const day = 24 * time.Hour
	for name, c := range map[string]struct {
		call jobCall
		days int
	}{
		"Do":      {doJob, 1000},
		"TryLock": {limitedJobCalls["TryLock"], 30},
		"no wait": {limitedJobCalls["no wait"], 30},
	} {
		forEachHold(t, name, func(t *testing.T, ps Peers, hold func(time.Duration) LockOption) {
			useAndClose(t, testPool(t, ps))
			ps.delay(100 * time.Millisecond)
			runPeriods(t, c.days, day, 8*time.Second, func(int) error {
				p := poolOf(t, ClientOptions(ps), WithLogger(nil))
				// A call that waits for the holder fails, instead of polling for a day.
				defer time.AfterFunc(time.Minute, func() { _ = p.Close() }).Stop()
				return errors.Join(c.call(p, hold(day)), p.Close())
			})
		})
	}
}

func TestACallWaitsOnlyForAHoldThatIsEnding(t *testing.T) {
	for name, c := range map[string]struct {
		hold, left time.Duration
		runs       bool
	}{
		"within 10 s":    {hold: time.Hour, left: 9 * time.Second, runs: true},
		"beyond 10 s":    {hold: time.Hour, left: 11 * time.Second},
		"within a tenth": {hold: 20 * time.Second, left: 1900 * time.Millisecond, runs: true},
		"beyond a tenth": {hold: 20 * time.Second, left: 2100 * time.Millisecond},
	} {
		forEachHold(t, name, func(t *testing.T, ps Peers, hold func(time.Duration) LockOption) {
			first := testPool(t, ps)
			require.NoError(t, errors.Join(doJob(first, hold(c.hold)), first.Close()))
			time.Sleep(c.hold - c.left)
			called := time.Now()
			err := doJob(testPool(t, ps), hold(c.hold))
			if !c.runs {
				require.ErrorIs(t, err, ErrHeld, "the job runs again")
				require.Zero(t, time.Since(called))
				return
			}
			require.NoError(t, err)
			requireExpiry(t, ps, called.Add(c.hold))
		})
	}
}

func TestARunningJobsShortTTLIsNoEndingHold(t *testing.T) {
	skipIfShort(t)
	for _, running := range []time.Duration{time.Second, 2 * period} {
		forEachHold(t, fmt.Sprint("after ", running), func(t *testing.T, ps Peers, hold func(time.Duration) LockOption) {
			defer mustLock(t, testPool(t, ps), hold(period), WithTTL(5*time.Second)).Unlock(bg)
			time.Sleep(running)
			called := time.Now()
			require.ErrorIs(t, doJob(testPool(t, ps), hold(period)), ErrHeld)
			require.Zero(t, time.Since(called), "the call has waited for a running job")
		})
	}
}

func TestTheWaitForAnEndingHoldEndsWithCtxAndPool(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p := testPool(t, ps)
		require.NoError(t, doJob(testPool(t, ps), WithOnce(period)))
		time.Sleep(period - 5*time.Second)
		require.ErrorIs(t, p.Do(timeout(t, time.Second), "a", nothing, WithOnce(period)), context.DeadlineExceeded)
		time.AfterFunc(time.Second, func() { _ = p.Close() })
		require.ErrorIs(t, doJob(p, WithOnce(period)), ErrClosed)
	})
}

// The restart delay is longer than the short hold, and shorter than the long hold's credit.
func TestAJobRunsOnceAfterARestartAndInTheNextPeriod(t *testing.T) {
	skipIfShort(t)
	for _, length := range []time.Duration{20 * time.Second, 10 * time.Minute} {
		forEachHold(t, length.String(), func(t *testing.T, ps Peers, hold func(time.Duration) LockOption) {
			pools := []*Pool{warmPool(t, ps, WithLogger(nil)), warmPool(t, ps, WithLogger(nil)), warmPool(t, ps, WithLogger(nil))}
			ps.each(func(x *peer.Faulty) { x.Reboot(false) })
			runPeriods(t, 2, max(length, 2*time.Minute), time.Second, func(host int) error { return doJob(pools[host], hold(length)) })
		})
	}
}

func TestAJobWaitsForSilentNodesOnlyForAWhile(t *testing.T) {
	for name, c := range map[string]struct {
		call         jobCall
		defaults     []Option
		hold, outage time.Duration
		want         error
	}{
		"a short outage":         {call: doJob, hold: period, outage: 7 * time.Second},
		"a long outage":          {call: doJob, hold: period, outage: 15 * time.Second, want: ErrNoQuorum},
		"as long as the hold":    {call: doJob, hold: 2 * time.Second, outage: 2 * time.Second, want: ErrNoQuorum},
		"TryLock":                {call: limitedJobCalls["TryLock"], hold: period, outage: 7 * time.Second, want: ErrNoQuorum},
		"no wait":                {call: limitedJobCalls["no wait"], hold: period, outage: 7 * time.Second, want: ErrNoQuorum},
		"the pool's WithMaxWait": {call: doJob, defaults: []Option{WithMaxWait(time.Second)}, hold: period, outage: 7 * time.Second, want: ErrNoQuorum},
	} {
		forEachHold(t, name, func(t *testing.T, ps Peers, hold func(time.Duration) LockOption) {
			p := warmPool(t, ps, append(c.defaults, WithLogger(nil))...)
			ps.freeze()
			time.AfterFunc(c.outage, ps.thaw)
			err := c.call(p, hold(c.hold))
			time.Sleep(c.outage)
			require.ErrorIs(t, err, c.want)
			require.NotErrorIs(t, err, context.DeadlineExceeded, "the caller has no deadline")
		})
	}
}

// The nodes restart between the starts of two hosts, and the second one's wait outlasts the hold.
func TestAHostDoesNotOutwaitAHoldOnRestartedNodes(t *testing.T) {
	for name, c := range map[string]struct {
		keeping int // nodes that keep their data
		after   time.Duration
		want    error
	}{
		"a majority has the hold":  {keeping: 2, after: 20 * time.Second, want: ErrHeld},
		"a leftover is no hold":    {keeping: 1, after: 20 * time.Second},
		"the previous hold ending": {keeping: 3, after: 57 * time.Second},
	} {
		forEachHold(t, name, func(t *testing.T, ps Peers, hold func(time.Duration) LockOption) {
			runJob := func() error {
				p := foundingPool(t, ps, WithLogger(nil))
				defer p.Close()
				return doJob(p, hold(time.Minute))
			}
			require.NoError(t, runJob())
			time.Sleep(c.after)
			for i, x := range ps {
				x.Reboot(i < c.keeping)
			}
			require.ErrorIs(t, runJob(), c.want)
		})
	}
}

// One node waits for its vote, so the host looks for a hold. The others stall, and then have the
// keys of its own attempt for a moment.
func TestAHostDoesNotTakeItsAbandonedAttemptForAHold(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p := foundingPool(t, ps, WithLogger(nil), impatient)
		mustTryLock(t, p, "another")
		ps[2].Reboot(false)
		time.Sleep(2 * time.Second)
		for _, x := range ps[:2] {
			x.Freeze()
			x.Do(func() { x.Lag, x.Errs["del"] = time.Millisecond, "ERR so that the look comes before the release" })
			time.AfterFunc(330*time.Millisecond, x.Thaw)
			time.AfterFunc(400*time.Millisecond, func() { x.Do(func() { clear(x.Errs) }) })
		}
		require.NoError(t, doJob(p, WithMinHold(time.Minute)), "its own keys are taken for a hold")
	})
}

func TestADurationWithoutAUnitIsRefused(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		const advice = "a number without a unit is in nanoseconds"
		p := testPool(t, ps)
		for i, opt := range []LockOption{WithOnce(3600), WithOnce(86400), WithOnce(86400000), WithMinHold(3600), WithMinHold(86400000),
			WithGrace(5), WithGrace(5000), WithMaxHold(60), WithMaxHold(60000), WithRetry(20, 1000)} {
			require.ErrorContains(t, p.Do(bg, "a", nothing, opt), advice, "option %d", i)
		}
		for i, opt := range []Option{WithOnce(3600), WithFailover(15), WithRestartGuard(30), WithPolling(50, 250), WithDrift(0.01, 2)} {
			_, err := Open([]string{"127.0.0.1:1"}, opt)
			require.ErrorContains(t, err, advice, "pool option %d", i)
		}
		require.Error(t, p.Do(bg, "a", nothing, WithLease(30)))
		require.Zero(t, commands(ps))
		require.NoError(t, p.Do(bg, "a", nothing, WithOnce(100*time.Millisecond), WithGrace(0)))
	})
}
