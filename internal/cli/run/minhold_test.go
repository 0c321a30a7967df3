package run

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/fakepool"
	"github.com/stretchr/testify/require"
)

// The nodes restart between the starts of two hosts, and the second one's wait outlasts the hold.
func TestAHostDoesNotOutwaitAHoldOnRestartedNodes(t *testing.T) {
	for name, c := range map[string]struct {
		keeping int // nodes that keep their data
		want    error
	}{
		"a majority has the hold": {2, redlock.ErrHeld},
		"a leftover is no hold":   {1, nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				peers, r := fakepool.NewPeers(t, 3), &runner{flags: flags{minHold: time.Minute, guard: cli.DefaultGuard, failover: cli.DefaultFailover}}
				opts := []redlock.Option{redlock.WithLogger(nil), redlock.WithMinHold(r.minHold)}
				runJob := func() error {
					pool := fakepool.StartPool(t, redlock.New, fakepool.ClientOptions(peers), new(fakepool.Clock), opts...)
					defer pool.Close()
					_, err := r.tryUntilDecided(t.Context(), pool, []string{"k"}, r.minHold)
					return err
				}
				require.NoError(t, runJob())
				time.Sleep(20 * time.Second)
				for i, p := range peers {
					p.Reboot(i < c.keeping)
				}
				require.ErrorIs(t, runJob(), c.want)
			})
		})
	}
}

// One node waits for its vote, so the host looks for a hold. The others stall, and then have the
// keys of its own attempt for a moment.
func TestAHostDoesNotTakeItsAbandonedAttemptForAHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		peers, r := fakepool.NewPeers(t, 3), &runner{flags: flags{minHold: time.Minute, guard: cli.DefaultGuard, failover: cli.DefaultFailover}}
		pool := fakepool.StartPool(t, redlock.New, fakepool.ClientOptions(peers), new(fakepool.Clock), redlock.WithLogger(nil))
		_, err := pool.TryLock(t.Context(), "another")
		require.NoError(t, err)
		peers[2].Reboot(false)
		time.Sleep(2 * time.Second)
		for _, p := range peers[:2] {
			p.Freeze()
			p.Do(func() { p.Lag, p.Errs["del"] = time.Millisecond, "ERR so that the look comes before the release" })
			time.AfterFunc(330*time.Millisecond, p.Thaw)
			time.AfterFunc(400*time.Millisecond, func() { p.Do(func() { clear(p.Errs) }) })
		}
		_, err = r.tryUntilDecided(t.Context(), pool, []string{"k"}, r.minHold)
		require.NoError(t, err, "its own keys are taken for a hold")
	})
}

func TestAHostNeverOutwaitsAHoldThatAnotherMayHaveGot(t *testing.T) {
	type nodes = []redlock.NodeStats
	votes, waits, down := redlock.NodeStats{Votes: true}, redlock.NodeStats{VotesIn: time.Second}, redlock.NodeStats{}
	for name, c := range map[string]struct {
		nodes       nodes
		hold, gives int // up after so many seconds
	}{
		"no majority answers":            {nodes{waits, down, down}, 3600, 10},
		"the same, with a short hold":    {nodes{votes, down, down}, 9, 3},
		"voting nodes refuse":            {nodes{votes, votes, waits}, 3600, 10},
		"the guard stops every host":     {nodes{waits, waits, down}, 9, 100},
		"another host may reach a third": {nodes{votes, waits, down}, 60, 50},
	} {
		left, seconds := newPatience(time.Duration(c.hold)*time.Second, 45*time.Second), 1
		for left.spend(time.Second, c.nodes) {
			seconds++
		}
		require.Equal(t, c.gives, seconds, name)
	}
}
