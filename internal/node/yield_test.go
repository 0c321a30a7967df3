package node

import (
	"testing"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/stretchr/testify/require"
)

func TestYieldsAreFewAndPauseAfterALongOne(t *testing.T) {
	for name, c := range map[string]struct {
		answered, queued int
		takes            time.Duration
		looks            int // at the queues
		pauses           bool
	}{
		"one caller":     {1, 0, 0, 0, false},
		"all are back":   {8, 8, 2 * longYield, 1, false},
		"some stay away": {8, 3, longYield, maxYields, false},
		"a busy process": {8, 3, 2 * longYield, 2, true},
	} {
		y, now, looks := yielder{answered: c.answered}, clock.Mono(0), 0
		y.awaitCallers(func() clock.Mono { now = now.Add(c.takes); return now }, func(callers int) bool { looks++; return c.queued >= callers })
		require.Equal(t, c.looks, looks, name)
		require.Equal(t, c.pauses, y.pausedUntil > now, name)
	}
}
