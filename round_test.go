package redlock

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/node"
	"github.com/redlock/redlock/internal/peer"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

func TestALateAnswerCountsAsLongAsItsRoundWaits(t *testing.T) {
	bubble(t, func(t *testing.T) {
		q := testPool(t, newPeers(t, 3)).quorum
		terms, _, err := (&poolOptions{drift: clock.Drift{Factor: 0.01, Floor: 0}}).settings(nil)
		require.NoError(t, err)
		for _, c := range []struct {
			timeout, wait time.Duration
			want          verdict
		}{
			{250 * time.Millisecond, 500 * time.Millisecond, won}, // the pool's: the nodes tell if they are silent
			{250 * time.Millisecond, 501 * time.Millisecond, unknown},
			{100 * time.Millisecond, 100 * time.Millisecond, won}, // that of a short TTL
			{100 * time.Millisecond, 101 * time.Millisecond, unknown},
		} {
			terms.nodeTimeout = c.timeout
			a := newAcquisition(&request{settings: terms, resources: []string{"a"}, keys: []string{"a"}}, "token", 3)
			r := q.newRound(protocol.Acquire, a, terms.ttl, 2)
			r.done = make(chan struct{})
			r.outstanding = 3
			reqs := make([]nodeRequest, 3)
			for i := range reqs {
				reqs[i] = nodeRequest{Request: node.Request{Question: &r.Question}, round: r, node: i}
				require.True(t, r.sending(&reqs[i], q.clock.Now()))
			}
			time.Sleep(c.wait) // nobody's timer fires: the caller is frozen, say
			for i := range 2 {
				r.answered(&reqs[i], protocol.Answer{Kind: protocol.Granted})
			}
			<-r.done
			require.Equal(t, c.want, r.verdict)
			require.Equal(t, 2, a.holding(q.clock.Now(), everyNode), "late or not, they hold it")
		}
	})
}

func TestACallThatGivesUpBeforeItsTurnBlamesNoNode(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ps := newPeers(t, 3)
		p := testPool(t, ps)
		warm(t, p)
		for _, x := range ps {
			x.Do(func() { x.Delay = 100 * time.Millisecond })
		}
		ctx, cancel := context.WithTimeout(bg, 20*time.Millisecond)
		defer cancel()
		var wg sync.WaitGroup
		var early atomic.Int64
		for i := range 4 * node.MaxBatch {
			wg.Go(func() {
				_, err := p.TryLock(ctx, fmt.Sprint("r", i))
				require.ErrorIs(t, err, context.DeadlineExceeded)
				if !errors.Is(err, ErrNoQuorum) {
					require.ErrorContains(t, err, "other calls of this process were before it")
					early.Add(1)
				}
			})
		}
		wg.Wait()
		require.Greater(t, early.Load(), int64(2*node.MaxBatch))
		time.Sleep(4 * time.Second)
		require.Zero(t, leftovers(ps))
	})
}

func TestALocksNodeTimeoutIsAQuarterOfItsTTL(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ps := newPeers(t, 3)
		p := testPool(t, ps)
		warm(t, p)
		for _, x := range ps {
			x.Freeze()
		}
		start := time.Now()
		_, err := p.TryLock(bg, "a", WithTTL(400*time.Millisecond))
		require.ErrorIs(t, err, ErrNoQuorum)
		require.Equal(t, 100*time.Millisecond, time.Since(start), "not the pool's 250 ms")
		for _, x := range ps {
			x.Thaw()
		}
		time.Sleep(4 * time.Second)
		require.Zero(t, leftovers(ps))
	})
}

func TestHeldIsOnlyWhatTheDenialsProve(t *testing.T) {
	bubble(t, func(t *testing.T) {
		for _, c := range []struct {
			held, down int
			want, not  error
		}{{3, 0, ErrHeld, ErrNoQuorum}, {3, 2, ErrHeld, ErrNoQuorum}, {2, 3, ErrNoQuorum, ErrHeld}, {1, 3, ErrNoQuorum, ErrHeld}, {0, 3, ErrNoQuorum, ErrHeld}} {
			ps := newPeers(t, 5)
			for _, x := range ps[:c.held] {
				x.Keys["lock:a"] = peer.Value{S: "another's", Expires: time.Now().Add(time.Hour)}
			}
			for _, x := range ps[5-c.down:] {
				x.Refusing = true
			}
			p := testPool(t, ps)
			warmOthers(t, p)
			_, err := p.TryLock(bg, "a")
			require.ErrorIs(t, err, c.want, "%+v", c)
			require.NotErrorIs(t, err, c.not, "%+v", c)
			for _, x := range ps[c.held : 5-c.down] {
				x.Freeze()
			}
			_, err = p.TryLock(bg, "a") // nothing but the denials until the node timeout
			require.ErrorIs(t, err, c.want, "%+v", c)
			require.NotErrorIs(t, err, c.not, "%+v", c)
		}
	})
}

func TestAMajorityIsMoreThanHalf(t *testing.T) {
	for n, want := range map[int]int{1: 1, 2: 2, 3: 2, 4: 3, 5: 3, 6: 4, 7: 4} {
		k, err := Majority.of(n)
		require.NoError(t, err)
		require.Equal(t, want, k, "of %d", n)
		k, err = All.of(n)
		require.NoError(t, err)
		require.Equal(t, n, k)
		_, err = AtLeast(want - 1).of(n)
		require.Error(t, err)
	}
}

func TestANodeInDoubtIsReleasedEvenAfterItDenied(t *testing.T) {
	a := newAcquisition(&request{settings: settings{}}, "token", 2)
	for _, c := range []struct {
		first, then protocol.Answer
		resent      bool
		release     bool
	}{
		{first: protocol.Answer{Kind: protocol.Denied}},
		{first: protocol.Answer{Kind: protocol.NoAnswer}, then: protocol.Answer{Kind: protocol.Denied}, release: true},
		{first: protocol.Answer{Kind: protocol.Denied}, resent: true, release: true},
		{first: protocol.Answer{Kind: protocol.Granted}, then: protocol.Answer{Kind: protocol.Denied}},
	} {
		a.grants[0] = grant{mayHold: true}
		a.note(0, c.first, clock.Instant{}, c.resent || c.first.Kind == protocol.NoAnswer)
		if c.then.Kind != protocol.NoAnswer {
			a.grants[0].mayHold = true // a renewal left
			a.note(0, c.then, clock.Instant{}, false)
		}
		require.Equal(t, c.release, a.grants[0].mayHold, "%+v", c)
	}
}

// warmOthers connects the nodes whatever they say.
func warmOthers(t *testing.T, p *Pool) {
	t.Helper()
	_, _ = p.TryLock(bg, "another", WithLease(time.Second))
	synctest.Wait()
}

func TestARefillIsNoVote(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ps := newPeers(t, 3)
		p := testPool(t, ps, WithTTL(9*time.Second))
		l := mustLock(t, p)
		time.Sleep(time.Second)
		until := l.ValidUntil()
		ps[1].Freeze()
		dropKeys(ps[2])
		for ps[2].Owner("lock:a") == "" {
			time.Sleep(time.Millisecond)
		}
		synctest.Wait()
		require.Equal(t, until, l.ValidUntil(), "one node confirms, one was given the key back, one is silent")
		time.Sleep(2 * time.Second)
		require.True(t, l.ValidUntil().After(until), "at the next renewal it has a vote again")
	})
}

func TestADenialDoesNotRuleOutWhatIsStillUnderWay(t *testing.T) {
	a := newAcquisition(&request{settings: settings{}}, "token", 1)
	a.noteSent(0) // two renewals leave; the first finds a rival, the second finds the key gone and sets it
	a.noteSent(0)
	a.grants[0].unanswered--
	a.note(0, protocol.Answer{Kind: protocol.Denied}, clock.Instant{}, false)
	require.True(t, a.grants[0].mayHold)
	a.grants[0].unanswered--
	a.note(0, protocol.Answer{Kind: protocol.Refilled}, clock.Instant{}, false)
	require.True(t, a.grants[0].mayHold)
	a.note(0, protocol.Answer{Kind: protocol.Denied}, clock.Instant{}, false)
	require.False(t, a.grants[0].mayHold)
}

func TestAnOlderGrantDoesNotHideANewerOne(t *testing.T) {
	a := newAcquisition(&request{settings: settings{ttl: 100, validity: 99}}, "token", 1)
	a.note(0, protocol.Answer{Kind: protocol.Granted}, clock.Instant{Mono: 50, Boot: 50}, false)
	a.note(0, protocol.Answer{Kind: protocol.Granted}, clock.Instant{Mono: 20, Boot: 20}, false)
	require.Equal(t, clock.Instant{Mono: 50, Boot: 50}, a.grants[0].confirmedAt)
}

func TestARoundIsDecidedAsSoonAsItCanBe(t *testing.T) {
	bubble(t, func(t *testing.T) {
		for _, n := range []int{1, 2, 3, 4, 5} {
			need := majorityOf(n)
			// won by the fastest need nodes
			ps := newPeers(t, n)
			p := testPool(t, ps)
			warm(t, p)
			for i, x := range ps {
				x.Do(func() { x.Delay = time.Duration(i+1) * time.Millisecond })
			}
			start := time.Now()
			l := mustLock(t, p)
			require.Equal(t, time.Duration(need)*time.Millisecond, time.Since(start), "%d nodes", n)
			require.NoError(t, l.Unlock(bg))
			time.Sleep(time.Second)

			// out of reach once n-need+1 have denied
			for _, x := range ps {
				x.Do(func() { x.Keys["lock:a"] = peer.Value{S: "another's"} })
			}
			start = time.Now()
			_, err := p.TryLock(bg, "a")
			require.ErrorIs(t, err, ErrHeld)
			require.Equal(t, time.Duration(n-need+1)*time.Millisecond, time.Since(start), "%d nodes", n)
		}
	})
}

func everyNode(int) bool { return true }
