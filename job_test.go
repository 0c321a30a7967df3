package redlock

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAHostNeverOutwaitsAHoldThatAnotherMayHaveGot(t *testing.T) {
	for name, c := range map[string]struct {
		voting, restarted int // of three nodes
		hold, givesUp     int // in seconds
	}{
		"no majority answers":            {restarted: 1, hold: 3600, givesUp: 10},
		"the same, with a short hold":    {voting: 1, hold: 9, givesUp: 3},
		"voting nodes refuse":            {voting: 2, restarted: 1, hold: 3600, givesUp: 10},
		"the guard stops every host":     {restarted: 2, hold: 9, givesUp: 100},
		"another host may reach a third": {voting: 1, restarted: 1, hold: 60, givesUp: 44},
	} {
		left, seconds := newPatience(time.Duration(c.hold)*time.Second, 45*time.Second), 1
		for left.spend(time.Second, 3, 2, c.voting, c.restarted) {
			seconds++
		}
		require.Equal(t, c.givesUp, seconds, name)
	}
}
