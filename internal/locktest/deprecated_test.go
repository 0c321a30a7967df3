package locktest

import (
	"context"
	"testing"
	"time"

	. "github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

func TestErrMaxHoldMatchesOnlyALossByWithMaxHold(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := testPool(t, NewPeers(t, 3))
		limited := mustLock(t, p, WithMaxHold(time.Second))
		<-limited.Context().Done()
		require.ErrorIs(t, limited.Err(), ErrMaxHold)
		require.ErrorIs(t, context.Cause(limited.Context()), ErrMaxHold)
		require.ErrorIs(t, limited.Unlock(bg), ErrMaxHold)

		leased := mustAcquire(t, p, "leased", WithLease(time.Second))
		<-leased.Lost()
		require.ErrorIs(t, leased.Err(), ErrLost)
		require.NotErrorIs(t, leased.Err(), ErrMaxHold)
	})
}

func TestTheDeprecatedCallbacksFollowANodesVote(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		names := make(chan string, 100)
		note := func(ev Event) { names <- ev.Name }
		seen := func() (all []string) {
			for len(names) > 0 {
				all = append(all, <-names)
			}
			return all
		}
		//lint:ignore SA1019 deprecated names must keep working
		p := testPool(t, ps, WithRestartGuard(guard), WithObserver(Observer{VoteLost: note, NodeUnsteady: note, NodeSteady: note}))
		l := mustLock(t, p)
		time.Sleep(defaultTTL)
		seen()

		ps[0].Reboot(false)
		time.Sleep(defaultTTL / 2)
		require.Equal(t, []string{"vote_lost", "node_unsteady"}, seen())
		time.Sleep(2 * guard)
		require.Equal(t, []string{"node_steady"}, seen())
		require.NoError(t, l.Unlock(bg))
	})
}
