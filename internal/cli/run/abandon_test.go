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

// The nodes store the hold, and their answers are lost. The host must not take its own hold for
// another's, nor leave it in silence.
func TestAHoldWhoseConfirmationIsLostDoesNotSkipTheJobInSilence(t *testing.T) {
	const lag = 10 * time.Millisecond
	for name, outage := range map[string]time.Duration{"the nodes return": 2 * time.Second, "they stay away": time.Minute} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				peers, r := fakepool.NewPeers(t, 3), &runner{flags: flags{once: time.Hour, onceGiven: true, heldExit: cli.ExitOK}}
				opts := []redlock.Option{redlock.WithLogger(nil), redlock.WithOnce(r.once)}
				pool := fakepool.StartPool(t, redlock.New, fakepool.ClientOptions(peers), new(fakepool.Clock), opts...)
				require.NoError(t, pool.Ready(t.Context()))
				synctest.Wait()
				for _, p := range peers {
					p.Mu.Lock()
					p.Lag = lag
					p.Mu.Unlock()
					time.AfterFunc(lag*3/2, p.Refuse) // within the second round trip
					defer time.AfterFunc(outage, p.Accept).Stop()
				}
				began := time.Now()
				lock, err := r.lockKeys(t.Context(), pool, []string{"k"})
				if outage < maxSilence {
					require.NoError(t, err)
					require.Greater(t, time.Since(began), outage, "the first attempt has succeeded")
					return
				}
				require.ErrorContains(t, r.abandon(pool, lock, r.notAcquired(t.Context(), err)), "may have stored the minimum hold")

				time.Sleep(outage) // longer than a TTL
				_, err = fakepool.StartPool(t, redlock.New, fakepool.ClientOptions(peers), new(fakepool.Clock), opts...).TryLock(t.Context(), "k")
				require.ErrorIs(t, err, redlock.ErrHeld, "the hold was never stored")
			})
		})
	}
}
