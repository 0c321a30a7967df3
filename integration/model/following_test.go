package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAStockMasterCountsForTooLongWithoutEachOfItsRules(t *testing.T) {
	for _, r := range followingRuns() {
		got := r.do(200_000)
		require.True(t, r.expected(got), "%s: %s", r.name, got.wrong)
		require.True(t, r.convicted || got.complete, r.name)
	}
}
