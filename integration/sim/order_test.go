package sim

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/redlock/redlock/internal/testkit/coarse"
)

func TestOnlyTheTicksOfTwoCallersBlurTheirOrder(t *testing.T) {
	const transit, tick = 20 * time.Millisecond, coarse.WindowsTick
	exact, ticking := &client{machine: &machine{}}, &client{machine: &machine{ticks: coarse.Clock{Tick: tick}}}
	for name, c := range map[string]struct {
		first, second *client
		blur          time.Duration
	}{
		"neither ticks":    {exact, exact, transit},
		"the first ticks":  {ticking, exact, transit + tick},
		"the second ticks": {exact, ticking, transit + tick},
		"both tick":        {ticking, ticking, transit + 2*tick},
	} {
		first := &waiting{c: c.first, blur: transit}
		assert.False(t, first.precedes(&waiting{c: c.second, began: c.blur}), name)
		assert.True(t, first.precedes(&waiting{c: c.second, began: c.blur + 1}), name)
	}
}
