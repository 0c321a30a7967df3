package run

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestNextAction(t *testing.T) {
	const grace = 900 * time.Millisecond
	for _, c := range []struct {
		name string
		left time.Duration
		step action
		wait time.Duration
	}{
		{"far away, looks again every second", time.Hour, actNone, deadlineInterval},
		{"a little more than a grace", grace + 10*time.Millisecond, actNone, 10 * time.Millisecond},
		{"exactly a grace", grace, actTerm, 600 * time.Millisecond},
		{"a little more than a third", 301 * time.Millisecond, actTerm, time.Millisecond},
		{"exactly a third", 300 * time.Millisecond, actKill, killInterval},
		{"over", 0, actKill, killInterval},
		{"long over", -time.Hour, actKill, killInterval},
	} {
		t.Run(c.name, func(t *testing.T) {
			step, wait := nextAction(c.left, grace)
			require.Equal(t, c.step, step)
			require.Equal(t, c.wait, wait)
		})
	}
}
