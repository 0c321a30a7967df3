package locktest

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/scenario"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestMaxHoldEndsALock(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		p := testPool(t, ps, WithTTL(time.Second))
		start := time.Now()
		l := mustLock(t, p, WithMaxHold(3*time.Second))
		time.Sleep(2900 * time.Millisecond)
		require.NoError(t, l.Extend(bg))
		require.False(t, l.ValidUntil().After(start.Add(3*time.Second)), "Extend does not pass it")
		<-l.Lost()
		require.Equal(t, 3*time.Second, time.Since(start))
		scenario.RequireLost(t, l.Err(), LossMaxHold)
		synctest.Wait()
		require.Zero(t, leftovers(ps))
	})
}

func TestMaxHoldCountsFromTheGrant(t *testing.T) {
	const limit, grace = 2 * time.Second, 600 * time.Millisecond
	options := map[string]LockOption{"Do": nil, "Lead": nil, "WithMinHold": WithMinHold(time.Hour), "WithOnce": WithOnce(time.Hour), "a permit": WithPermits(2)}
	for _, stall := range []time.Duration{limit * 3 / 4, limit * 5 / 4} {
		t.Run(stall.String(), func(t *testing.T) {
			inBubbles(t, options, func(t *testing.T, name string, option LockOption) {
				ps := NewPeers(t, 3)
				var r scenario.Recorder
				p := warmPool(t, ps, WithObserver(r.Observer()))
				ps.stall(stall)
				run := p.Do
				if name == "Lead" {
					run = p.Lead
				}
				caller, resign := context.WithCancel(timeout(t, time.Minute))
				var stopped, lost time.Duration
				err := run(caller, "a", func(ctx context.Context) error {
					defer resign()
					granted := time.Now()
					<-ctx.Done()
					stopped = time.Since(granted)
					<-FromContext(ctx).Lost()
					lost = time.Since(granted)
					return nil
				}, WithMaxHold(limit), WithGrace(grace), WithMaxWait(0), option)
				require.Equal(t, limit-grace, stopped, "the work's ctx: %v", err)
				require.Equal(t, limit, lost)
				scenario.RequireLost(t, err, LossMaxHold)
				synctest.Wait()
				require.Equal(t, limit, r.Of("lost")[0].Hold)
			})
		})
	}
}

func TestAHandoffGetsTheRestOfAMaxHoldFromTheGrant(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p := warmPool(t, ps)
		ps.stall(1500 * time.Millisecond)
		l := mustLock(t, p, WithMaxHold(2*time.Second))
		end := time.Now().Add(2 * time.Second)
		mustHandOff(t, l, time.Minute)
		synctest.Wait()
		requireExpiry(t, ps, end)
	})
}

// Only a maximum hold counts from the grant. The nodes may have begun to count a TTL long before.
func TestASlowGrantPostponesNoDeadlineAndNoRenewal(t *testing.T) {
	const stall = 2 * time.Second
	options := map[string]LockOption{"renewed": WithMaxHold(time.Hour), "lease": WithLease(defaultTTL), "long lease": WithLease(time.Minute)}
	inBubbles(t, options, func(t *testing.T, name string, option LockOption) {
		ps := NewPeers(t, 3)
		p := warmPool(t, ps)
		ps.stall(stall)
		asked := time.Now()
		l := mustLock(t, p, option)
		if name == "long lease" {
			<-l.Lost()
			require.Equal(t, time.Minute, time.Since(asked))
			return
		}
		require.True(t, l.ValidUntil().Before(asked.Add(defaultTTL)))
		time.Sleep(defaultTTL/3 - stall + time.Millisecond)
		require.Equal(t, name == "renewed", p.Stats().Renewed > 0)
	})
}

// The winner of a split vote waits for the losers to ask again before its call returns.
func TestASplitVoteTakesNothingOffAMaxHold(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		const limit = 2 * time.Second
		var calls []<-chan error
		for _, p := range zonedPools(t, ps, 3, time.Millisecond) {
			calls = append(calls, resultOf(t, func() error {
				l, err := p.TryLock(bg, "a", WithMaxHold(limit))
				if err == nil {
					assert.Equal(t, limit, time.Until(l.ValidUntil()))
				}
				return err
			}))
		}
		require.Contains(t, []error{<-calls[0], <-calls[1], <-calls[2]}, nil)
	})
}
