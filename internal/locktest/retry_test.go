package locktest

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/redlock/redlock/internal/testkit/scenario"
	"github.com/stretchr/testify/require"
)

func TestAPauseEndsWhenTheHoldersKeysRunOut(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		for i, x := range ps { // three of five have to run out, the third does after 300 ms
			x.Keys["lock:a"] = peer.Value{S: "dead holder's", Expires: time.Now().Add(time.Duration(i+1) * 100 * time.Millisecond)}
		}
		p := testPool(t, ps)
		start := time.Now()
		mustLock(t, p, WithRetry(time.Hour, time.Hour))
		require.GreaterOrEqual(t, time.Since(start), 300*time.Millisecond)
		require.Less(t, time.Since(start), 700*time.Millisecond)
	})
}

func TestACtxThatEndsInARoundKeepsTheReasonOfTheOneBefore(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p, rival := testPool(t, ps), testPool(t, ps)
		mustLock(t, p)
		warmOthers(t, rival)
		ps.delay(10 * time.Millisecond)
		for i := range 20 {
			ctx, cancel := context.WithTimeout(bg, time.Duration(40+i)*time.Millisecond)
			_, err := rival.Lock(ctx, "a", WithRetry(time.Microsecond, time.Millisecond))
			require.ErrorIs(t, err, ErrHeld)
			require.ErrorIs(t, err, context.DeadlineExceeded)
			cancel()
		}
		time.Sleep(time.Second)
	})
}

func TestCallsThatGiveUpTogetherAllLearnThatTheLockIsHeld(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p, rival := testPool(t, ps), testPool(t, ps)
		mustLock(t, p)
		warmOthers(t, rival)
		ps.delay(10 * time.Millisecond)
		ctx := timeout(t, 5*time.Second)
		var calls sync.WaitGroup
		// The next in line begins to ask when the one before it gives up, and has no time for that.
		for range 5 {
			calls.Go(func() {
				_, err := rival.Lock(ctx, "a")
				require.ErrorIs(t, err, context.DeadlineExceeded)
				require.ErrorIs(t, err, ErrHeld)
			})
		}
		calls.Wait()
	})
}

// With one token, the late undo of a failed attempt would remove what the next attempt was granted.
func TestEachAttemptHasANewToken(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		var tokens []string
		ps[0].Voted = func(token string, _ []string, _ time.Duration, _ uint64) { tokens = append(tokens, token) }
		for _, x := range ps[1:] {
			x.Delay = time.Millisecond
			x.Keys["lock:a"] = peer.Value{S: "another's", Expires: time.Now().Add(time.Second)}
		}
		mustLock(t, testPool(t, ps))
		ps[0].Do(func() {
			require.Greater(t, len(tokens), 1)
			require.Len(t, slices.Compact(slices.Sorted(slices.Values(tokens))), len(tokens), "a token was reused")
		})
	})
}

func TestALongPauseEndsWithTheOutage(t *testing.T) {
	type outage struct{ begin, end func(Peers) }
	inBubbles(t, map[string]outage{
		"a majority is frozen": {func(ps Peers) { ps[:3].freeze() }, func(ps Peers) { ps[:3].thaw() }},
		"a majority is down":   {func(ps Peers) { ps[:3].refuse(); ps[:3].cut() }, Peers.accept},
		"a split vote while a node is down": {
			func(ps Peers) { ps[:1].refuse(); ps[:1].cut(); ps[1:3].setFor("lock:a", "another's", time.Hour) },
			func(ps Peers) { ps.del("lock:a") },
		},
	}, func(t *testing.T, _ string, o outage) {
		ps := NewPeers(t, 5)
		p := warmPool(t, ps)
		o.begin(ps)
		const lasts = 5 * time.Second
		time.AfterFunc(lasts, func() { o.end(ps) })
		require.NoError(t, unlocked(p.Lock(timeout(t, lasts+2*lasts), "a", never)))
	})
}

func TestALongPauseEndsWhenTheNodesVoteAgain(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		const guard = 20 * time.Second
		p := warmPool(t, ps, WithTTL(guard), WithRestartGuard(guard), WithFailover(0))
		ps.flush()
		require.NoError(t, unlocked(p.Lock(timeout(t, guard+2*onePoll), "a", never)))
	})
}

// A full server answers polls, but grants nothing.
func TestALongPauseStillBacksOffFromNodesThatRefuse(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		events := &scenario.Recorder{}
		p := warmPool(t, ps, WithObserver(events.Observer()))
		ps.fail("acquire", "OOM command not allowed when used memory > 'maxmemory'.")
		_, err := p.Lock(timeout(t, 2*time.Minute), "a", never)
		require.ErrorIs(t, err, ErrNoQuorum)
		require.NotEmpty(t, events.Of("denied"))
		require.Less(t, len(events.Of("denied")), 12)
	})
}

func TestAWaiterLearnsThatTheNodesHaveLostTheirVotes(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p := warmPool(t, ps)
		ps.setFor("lock:a", "another's", time.Hour)
		time.AfterFunc(2*time.Second, func() {
			// A failed call shows the pool the data loss before its next poll.
			ps.flush()
			requireNoQuorum(t, p, "b")
		})
		_, err := p.Lock(timeout(t, 5*time.Second), "a")
		require.ErrorIs(t, err, ErrNoQuorum)
	})
}
