package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFollowersAreSafeOnlyWithEveryRule(t *testing.T) {
	for _, r := range gateRuns() {
		got := r.do(200_000)
		require.True(t, r.expected(got), "%s: %s %v", r.name, got.wrong, got.trace)
		require.True(t, got.complete || r.convicted, r.name)
		t.Log(r.name, got.states, got.wrong)
	}
}
