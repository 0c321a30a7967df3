package integration_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// A key that lacks a handoff's token may have been adopted and released. If the token came back, the handoff would work twice.
func TestHandedOverKeyScript(t *testing.T) {
	adopts := func(s shell) bool {
		reply, err := s.call([]string{"7"}, "", s.second(5), []string{"a"}, "adopt", "mine", 10_000, fence, "handoff")
		require.NoError(s.t, err)
		return granted(reply)
	}
	prolong := func(s shell) any {
		reply, err := s.create("prolong", []string{"a"}, "handoff", 10_000, s.second(5))
		require.NoError(s.t, err)
		return reply
	}
	for name, claim := range map[string]func(t *testing.T, s shell){
		"is not adopted where it is missing": func(t *testing.T, s shell) {
			adopted := adopts(s)
			s.has(0)
			require.False(t, adopted)
		},
		"is not prolonged where it is missing": func(t *testing.T, s shell) {
			reply := prolong(s)
			s.has(0)
			require.Equal(t, int64(0), reply)
		},
		"is not prolonged over an offer": func(t *testing.T, s shell) {
			reply := prolong(s.offering("a", first))
			require.NotEqual(t, "handoff", s.c.Get(bg, "a").Val())
			require.Equal(t, int64(0), reply)
		},
		"is not given back where it is missing": func(t *testing.T, s shell) {
			require.NoError(t, s.c.Set(bg, "a", "handoff", ten).Err())
			require.True(t, adopts(s))
			require.NoError(t, s.c.Del(bg, "a").Err())
			_, err := s.free("mine", "<handoff", "a")
			require.NoError(t, err)
			s.has(0)
		},
	} {
		t.Run(name, func(t *testing.T) { scripts(t, claim) })
	}
}
