package integration_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMarkScriptIsACompareAndSet(t *testing.T) {
	scripts(t, func(t *testing.T, s shell) {
		s.count("marker", "m1")
		for _, expected := range []string{"", "m", "m2"} {
			reply, err := s.run("mark", []string{state}, expected, "m3", "7", n700)
			require.NoError(t, err)
			require.Equal(t, "m1", reply, "the marker that is there")
			s.counts("marker", "m1")
		}
	})
}

func TestMarkScriptOnlyRaisesCounters(t *testing.T) {
	scripts(t, func(t *testing.T, s shell) {
		s.count("marker", "m1", "7", n699, "8", n701)
		reply, err := s.run("mark", []string{state}, "m1", "m2", "7", n700, "8", n700, "9", n700)
		require.NoError(t, err)
		require.Equal(t, int64(1), reply)
		s.counts("marker", "m2", "7", n700, "8", n701, "9", n700)
	})
}
