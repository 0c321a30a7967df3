package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestBridgingIsSafeAndNeedsEachRule(t *testing.T) {
	for _, r := range bridgeRuns() {
		got := r.do(200_000)
		require.True(t, got.complete || r.convicted, r.name)
		require.True(t, r.expected(got), "%s: %s\n%q", r.name, got.wrong, got.trace)
	}
}
