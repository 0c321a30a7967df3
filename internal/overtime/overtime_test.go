package overtime

import (
	"context"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestATimeoutWaitsOnlyWhileTheProcessIsBehind(t *testing.T) {
	defer func() { Yield = runtime.Gosched }()
	for name, c := range map[string]struct {
		yields []time.Duration // in seconds; later ones take no time
		ends   time.Duration
	}{
		"it keeps up":          {nil, time.Second},
		"it catches up":        {[]time.Duration{1, 1}, 3 * time.Second},
		"a yield is lucky":     {[]time.Duration{0, 1, 0, 0, 1}, 3 * time.Second},
		"it is behind forever": {[]time.Duration{1, 1, 1, 1, 1, 1}, (1 + ForAnswer) * time.Second},
	} {
		Yield = func() {
			if len(c.yields) > 0 {
				time.Sleep(c.yields[0] * time.Second)
				c.yields = c.yields[1:]
			}
		}
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			ctx, cancel := WithTimeout(t.Context(), time.Second, ForAnswer)
			defer cancel()
			derived, cancel := context.WithCancel(ctx)
			defer cancel()
			<-derived.Done()
			require.Equal(t, c.ends, time.Since(began), name)
			require.ErrorIs(t, derived.Err(), context.DeadlineExceeded, name)
		})
	}
}

func TestACancellationIsNoTimeout(t *testing.T) {
	ctx, cancel := WithTimeout(t.Context(), time.Hour, ForAnswer)
	cancel()
	require.ErrorIs(t, ctx.Err(), context.Canceled)
}
