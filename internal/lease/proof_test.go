package lease

import (
	"math"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

func TestMillisRoundUp(t *testing.T) {
	require.EqualValues(t, 1, protocol.Millis(1))
	require.EqualValues(t, 1, protocol.Millis(time.Millisecond))
	require.EqualValues(t, 2, protocol.Millis(time.Millisecond+1))
	require.Equal(t, int64(9223372036855), protocol.Millis(math.MaxInt64))
}

func TestMarginFormula(t *testing.T) {
	for _, c := range []struct{ g, need, n, want int }{
		{3, 3, 5, 0}, {4, 3, 5, 1}, {5, 3, 5, 2}, {4, 4, 5, 2}, {5, 5, 5, 4}, {2, 2, 3, 0}, {3, 2, 3, 1}, {3, 3, 4, 1}, {1, 1, 1, 0}, {0, 3, 5, 0},
	} {
		require.Equal(t, c.want, margin(c.g, c.need, c.n), "%+v", c)
	}
}

// Whatever is confirmed in whatever order, the deadline only moves forward, is that of the
// majority-th latest confirmation, and never moves once it has passed.
func FuzzDeadlineFollowsTheMajority(f *testing.F) {
	f.Add([]byte{0, 1, 2, 10, 11, 12, 3, 4})
	f.Add([]byte{255, 3, 0, 0, 9})
	f.Add([]byte{63, 0, 63, 0, 1, 1, 1, 2, 1, 3, 1, 4}) // past the deadline, then all confirm
	f.Fuzz(func(t *testing.T, script []byte) {
		const n, majority = 5, 3
		a := proof{Terms: &Terms{TTL: 100, Validity: 99}, grants: make([]grant, n)}
		now := time.Duration(0)
		for i := range majority {
			a.grants[i].note(protocol.Granted, clock.Instant{})
		}
		for i := 0; i+1 < len(script); i += 2 {
			now += time.Duration(script[i] % 64)
			at := now - time.Duration(script[i]/64)
			kind := []protocol.Kind{protocol.Granted, protocol.Granted, protocol.NoAnswer, protocol.Refilled, protocol.Denied, protocol.TooLate}[script[i+1]/8%6]
			before := a.confirmedAt.Mono
			over := a.remaining(clock.At(now)) <= 0
			a.grants[int(script[i+1])%n].note(kind, clock.At(max(0, at)))
			a.moveDeadline(majority, func() clock.Instant { return clock.At(now) })
			require.GreaterOrEqual(t, a.confirmedAt.Mono, before)
			if over {
				require.Equal(t, before, a.confirmedAt.Mono)
			}
			newer := 0
			for _, s := range a.grants {
				if s.keys == keysConfirmed && s.confirmedAt.Mono >= a.confirmedAt.Mono {
					newer++
				}
			}
			if a.confirmedAt.Mono > before {
				require.GreaterOrEqual(t, newer, majority)
			}
		}
	})
}
