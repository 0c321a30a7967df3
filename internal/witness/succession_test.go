package witness

import (
	"strconv"
	"testing"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

func TestOnlyARunThatWasReplacedReturns(t *testing.T) {
	for name, row := range map[string]struct {
		then     func(*Succession) // after a has served at 1, and b at 5
		returned bool
	}{
		"b has not taken over":    {func(*Succession) {}, false},
		"b has taken over":        {func(s *Succession) { s.Replace("b", 1) }, true},
		"a was seen too recently": {func(s *Succession) { s.Replace("b", 0) }, false},
		"a third has taken over":  {func(s *Succession) { s.Serve("c", 6); s.Replace("c", 6) }, true},
		"a is the successor":      {func(s *Succession) { s.Replace("a", 5) }, false},
		"a has returned before":   {func(s *Succession) { s.Replace("b", 5); s.Serve("a", 6) }, false},
		"the node was watched":    {func(s *Succession) { s.Replace("b", 5); s.Watch(5, 5); s.Watch(9, 5) }, true},
		"the pool was idle":       {func(s *Succession) { s.Replace("b", 5); s.Watch(9, 5) }, false},
		"a went to another node":  {func(s *Succession) { s.Replace("b", 5); s.Cede("a") }, false},
	} {
		t.Run(name, func(t *testing.T) {
			var s Succession
			s.Serve("a", 1)
			s.Serve("b", 5)
			row.then(&s)
			require.Equal(t, row.returned, s.Serve("a", 9))
		})
	}
}

func TestANodeKeepsItsLatestRuns(t *testing.T) {
	var s Succession
	for i := range maxRuns + 1 {
		s.Serve(protocol.Run(strconv.Itoa(i)), 0)
	}
	require.True(t, s.Cede("0"))
	require.False(t, s.Cede("1"))
}
