package redlock

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/locktest"
	"github.com/redlock/redlock/internal/node"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

func TestALateAnswerCountsAsLongAsItsRoundWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := testPool(t, locktest.NewPeers(t, 3)).quorum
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

func everyNode(int) bool { return true }
