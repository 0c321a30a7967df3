package main

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAHashSlotIsSafeAndNeedsEachRule(t *testing.T) {
	for _, r := range slices.Concat(clusterRuns(), migrationRuns(), slotsRuns()) {
		got := r.do(300_000)
		require.True(t, got.complete || r.convicted, r.name)
		require.True(t, r.expected(got), "%s: %s\n%q", r.name, got.wrong, got.trace)
	}
}
