package voters

import (
	"strconv"
	"testing"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

func TestOnlyARunThatWasReplacedReturns(t *testing.T) {
	for name, row := range map[string]struct {
		then     func(*runHistory) // after a has served at 1, and b at 5
		returned bool
	}{
		"b has not taken over":    {func(*runHistory) {}, false},
		"b has taken over":        {func(h *runHistory) { h.markReplaced("b", 1) }, true},
		"a was seen too recently": {func(h *runHistory) { h.markReplaced("b", 0) }, false},
		"a third has taken over":  {func(h *runHistory) { h.noteServing("c", 6); h.markReplaced("c", 6) }, true},
		"a is the successor":      {func(h *runHistory) { h.markReplaced("a", 5) }, false},
		"a has returned before":   {func(h *runHistory) { h.markReplaced("b", 5); h.noteServing("a", 6) }, false},
		"the node was watched":    {func(h *runHistory) { h.markReplaced("b", 5); h.noteInspection(5, 5); h.noteInspection(9, 5) }, true},
		"the pool was idle":       {func(h *runHistory) { h.markReplaced("b", 5); h.noteInspection(9, 5) }, false},
		"a went to another node":  {func(h *runHistory) { h.markReplaced("b", 5); h.release("a") }, false},
	} {
		t.Run(name, func(t *testing.T) {
			var h runHistory
			h.noteServing("a", 1)
			h.noteServing("b", 5)
			row.then(&h)
			require.Equal(t, row.returned, h.noteServing("a", 9))
		})
	}
}

func TestANodeKeepsItsLatestRuns(t *testing.T) {
	var h runHistory
	for i := range maxRuns + 1 {
		h.noteServing(protocol.Run(strconv.Itoa(i)), 0)
	}
	require.True(t, h.release("0"))
	require.False(t, h.release("1"))
}
