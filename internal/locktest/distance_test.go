package locktest

import (
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/stretchr/testify/require"
)

// beyondTheTimeout is a round trip with which every answer is late.
const beyondTheTimeout = 300 * time.Millisecond

func TestALockTakesOneTripBeyondTheNodeTimeoutAndRaisesNoAlert(t *testing.T) {
	for _, nodes := range []int{1, 3, 5} {
		runOnPeers(t, strconv.Itoa(nodes), nodes, func(t *testing.T, ps Peers) {
			var lost atomic.Int32
			p := poolAt(t, ps, beyondTheTimeout, WithLogger(nil), WithObserver(Observer{NodeLost: func(Event) { lost.Add(1) }}))
			for i := range 40 {
				began := time.Now()
				l := mustTryLock(t, p, strconv.Itoa(i))
				require.Less(t, time.Since(began), beyondTheTimeout*3/2, "a second round trip")
				require.NoError(t, l.Unlock(bg))
				time.Sleep(time.Duration(i) * 37 * time.Millisecond)
			}
			require.Zero(t, lost.Load(), "healthy nodes are reported lost")
		})
	}
}

func TestAnAcquireThatIsSentAgainAfterASlowHandshakeSucceeds(t *testing.T) {
	mishaps := map[string]func(*peer.Faulty){
		"a script flush": func(x *peer.Faulty) { clear(x.Scripts) },
		"a cut":          func(x *peer.Faulty) { x.Drop = "acquire" },
	}
	inBubbles(t, mishaps, func(t *testing.T, _ string, mishap func(*peer.Faulty)) {
		ps := NewPeers(t, 1)
		p := testPool(t, ps)
		ps.delay(beyondTheTimeout)
		require.NoError(t, p.Ready(bg))
		ps.locked(mishap)
		mustTryLock(t, p, "a")
	})
}

// The counters differ, so the fencing token needs a second round, in which a node must not be in
// doubt.
func TestAnAcquireThatIsSentAgainSucceedsWithoutASpareNode(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p := warmPool(t, ps, WithQuorum(All))
		setCounter(ps[0], "a", uint64(time.Now().Add(time.Second).UnixMicro()))
		ps[1:2].dropReply("acquire")
		mustTryLock(t, p, "a")
	})
}
