package main

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSmallModelsAreCompleteAndConvictEachMissingRule(t *testing.T) {
	for _, r := range slices.Concat(sharedRuns(), queueRuns(), revokeRuns()) {
		got := r.do(150_000)
		require.True(t, r.expected(got), "%s: %s", r.name, got.wrong)
		require.True(t, got.complete || r.convicted, r.name)
	}
}
