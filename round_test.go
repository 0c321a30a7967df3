package redlock

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/node"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/testkit/fakepool"
	"github.com/redlock/redlock/internal/token"
	"github.com/stretchr/testify/require"
)

func TestALateAnswerCountsAsLongAsItsRoundWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := testPool(t, fakepool.NewPeers(t, 3)).quorum
		terms, _, err := (&poolOptions{drift: clock.Drift{Factor: 0.01, Floor: 0}}).settings(nil)
		require.NoError(t, err)
		for _, c := range []struct {
			timeout, wait time.Duration
			timerFires    bool // it does not while the caller is frozen, say
			want          verdict
		}{
			{250 * time.Millisecond, defaultTTL - time.Millisecond, true, won}, // the pool's: the nodes tell if they are silent
			{250 * time.Millisecond, defaultTTL, true, unknown},
			{100 * time.Millisecond, 99 * time.Millisecond, true, won}, // that of a short TTL
			{100 * time.Millisecond, 100 * time.Millisecond, true, unknown},
			{100 * time.Millisecond, time.Second, false, won},
		} {
			terms.nodeTimeout = c.timeout
			a := newAcquisition(&request{settings: &terms, names: names{"a", "lock:a"}}, "token", 3)
			r := q.newRound(acquiring, a, terms.ttl)
			r.done = make(chan struct{})
			r.outstanding = 3
			reqs := make([]nodeRequest, 3)
			r.requests = reqs
			for i := range reqs {
				reqs[i] = nodeRequest{Request: node.Request{Question: &r.Question}, round: r, node: i}
				require.True(t, r.sending(&reqs[i], q.clock.Now()))
			}
			if time.Sleep(c.wait); c.timerFires {
				r.expireAnswers()
			}
			for i := range 2 {
				r.answered(&reqs[i], protocol.Answer{Kind: protocol.Granted})
			}
			<-r.done
			require.Equal(t, c.want, r.verdict)
			require.Equal(t, 2, a.holding(r.start, everyNode), "late or not, they hold it")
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

func everyNode(int) bool { return true }

// A new pool dates its token by the first clocks that it has read, and may know a later one when the answers come.
func TestARivalAsYoungAsOurOwnTokenSplitsTheVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := testPool(t, fakepool.NewPeers(t, 3))
		dated := time.Now().Add(-time.Second)
		a := newAcquisition(&request{settings: &p.opts.defaults, names: names{"a", "lock:a"}}, token.New(dated, "we"), 3)
		r := p.quorum.newRound(acquiring, a, a.ttl)
		r.cast(0, protocol.Answer{Kind: protocol.Granted})
		r.cast(1, protocol.Answer{Kind: protocol.Denied, Owner: token.New(dated, "rival")})
		r.cast(2, protocol.Answer{Kind: protocol.NoVote})
		require.Equal(t, voteSplit, r.contest().outcome())
	})
}
