package waiting

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/stretchr/testify/require"
)

func TestWithoutTheNodesMessagesCallsPause(t *testing.T) {
	inPool(t, 0, func(t *testing.T, p *pool) {
		p.deaf = true
		a := p.enter("a", false, "a")
		p.next("a asks")
		for range 5 {
			a.refused(Refusal{Held: true, Pause: 3 * time.Second})
			require.Equal(t, 3*time.Second, p.next("a asks"))
		}
	})
}

func TestWithoutTheNodesMessagesABusyProcessLeavesTheLockFreeForAMoment(t *testing.T) {
	inPool(t, 0, func(t *testing.T, p *pool) {
		a := p.queued("a", false)
		p.enter("b", false, "a")
		p.offer(p.name, 0, 1, 2)
		p.next("a asks")
		a.won()
		for i := range n {
			p.Refuses(i)
		}
		time.Sleep(streakTime)
		p.unlock(a.place)
		p.next("release +@us")
		require.Equal(t, streakTime, p.next("b asks"))
	})
}

func TestCallsOfOneProcessThatIsAloneNeverPause(t *testing.T) {
	inPool(t, 0, func(t *testing.T, p *pool) {
		var calls []*caller
		for i := range 3 * streakLocks {
			calls = append(calls, p.enter(fmt.Sprint(i), false, "a"))
		}
		p.next("0 asks")
		for i, c := range calls[:len(calls)-1] {
			c.won()
			time.Sleep(streakTime / 4)
			p.unlock(c.place)
			p.next("release >@us")
			require.Zero(t, p.next(fmt.Sprint(i+1, " asks")))
		}
		calls[len(calls)-1].won()
	})
}

func TestWhenMessagesStopCallsPauseAndWhenTheyAreBackAllAskOnce(t *testing.T) {
	inPool(t, 0, func(t *testing.T, p *pool) {
		a := p.queued("a", false)
		p.resubscribe(true)
		took := p.next("a asks")
		require.Greater(t, took, resubscribeAfter, "by then most messages are back")
		require.LessOrEqual(t, took, resubscribeAfter+pollEvery)
		a.refused(Refusal{Held: true, Pause: 3 * time.Second})
		require.Equal(t, 3*time.Second, p.next("a asks"))
		a.refused(Refusal{Held: true, Pause: time.Hour})
		p.resubscribe(false)
		require.LessOrEqual(t, p.next("a asks"), resubscribeAfter)
		a.held()
		p.quiet(30 * time.Second)
	})
}

func TestACallAsksAgainWhenMessagesCameBackDuringItsRound(t *testing.T) {
	inPool(t, 0, func(t *testing.T, p *pool) {
		a := p.queued("a", false)
		p.resubscribe(true)
		p.next("a asks")
		p.resubscribe(false)
		p.quiet(resubscribeAfter)
		a.refused(Refusal{Held: true, Left: pollEvery / 2, Pause: time.Hour})
		require.Zero(t, p.next("a asks"), "an offer may have been lost")
		a.held()
	})
}

func TestSubscriptionsLastWhileCallsWaitForALockOfTheirOwnProcess(t *testing.T) {
	inPool(t, 0, func(t *testing.T, p *pool) {
		a, _ := p.queued("a", false), p.enter("b", false, "a")
		p.offer("@them", 0, 1, 2)
		p.next("a asks")
		a.won()
		p.quiet(30 * time.Second)
		require.Equal(t, n, p.subscriptions)
	})
}

func TestEveryPollSeesPastAMinorityThatKeepsTheKey(t *testing.T) {
	inPool(t, 0, func(t *testing.T, p *pool) {
		a := p.queued("a", false)
		p.lasts(0, 1, 3, 4)
		for range 10 {
			require.LessOrEqual(t, p.next("a asks"), pollEvery+expiryJitter)
			a.held()
		}
	})
}

func TestACallAsksWhenThePollFindsItsKeyGoneOrAboutToGo(t *testing.T) {
	inPool(t, 0, func(t *testing.T, p *pool) {
		a := p.queued("a", false)
		p.lasts(0, 0, 1)
		p.quiet(20 * pollEvery) // K nodes are not free
		p.lasts(0, 2, 3, 4)
		require.LessOrEqual(t, p.next("a asks"), pollEvery+expiryJitter)
		p.lasts(clock.Forever, 0, 1, 2, 3, 4)
		a.held()
		p.quiet(10 * pollEvery)
		p.lasts(pollEvery/2, 0, 1, 2, 3, 4)
		took := p.next("a asks")
		require.Greater(t, took, pollEvery/2)
		require.LessOrEqual(t, took, pollEvery+pollEvery/2+expiryJitter)
	})
}

func TestThePollFindsEachOfManyKeys(t *testing.T) {
	inPool(t, 0, func(t *testing.T, p *pool) {
		p.queued("a", false)
		for i := range 2 * pollKeys {
			c := p.enter("another", false, fmt.Sprint(i))
			p.next("another asks")
			c.held()
		}
		p.lasts(0, 0, 1, 2, 3, 4)
		time.Sleep(pollEvery + expiryJitter)
		synctest.Wait()
		require.Len(t, p.events, 1+2*pollKeys)
	})
}

// Nodes may have forgotten their queues.
func TestCallsAskAgainAfterAMinuteAndNotAllAtOnce(t *testing.T) {
	inPool(t, 0, func(t *testing.T, p *pool) {
		p.queued("a", false)
		for i := range 3 * maxRefreshes {
			c := p.enter("another", false, fmt.Sprint(i))
			p.next("another asks")
			c.held()
		}
		p.quiet(askAgain - time.Second)
		var asked []int // in each second
		for range 5 {
			time.Sleep(pollEvery)
			synctest.Wait()
			asked = append(asked, len(p.events))
		}
		require.Equal(t, 1+3*maxRefreshes, asked[4])
		for i := range 4 {
			require.LessOrEqual(t, asked[i+1]-asked[i], 2*maxRefreshes, "%v", asked)
		}
	})
}

func TestThePollEndsLongPausesWithABoundedBackoffThatStartsOver(t *testing.T) {
	inPool(t, 0, func(t *testing.T, p *pool) {
		a := p.enter("a", false, "a")
		p.next("a asks")
		var took time.Duration
		for range 10 {
			a.refused(Refusal{Pause: time.Hour})
			took = p.next("a asks")
		}
		require.GreaterOrEqual(t, took, askAgain)
		require.LessOrEqual(t, took, askAgain+pollEvery+expiryJitter)

		a.held()
		p.offer("@them", 0, 1, 2)
		p.next("a asks")
		a.refused(Refusal{Pause: time.Hour})
		require.LessOrEqual(t, p.next("a asks"), pollEvery+expiryJitter)
	})
}
