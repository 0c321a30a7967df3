package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// make model explores the safe runs to their end.
func TestAStampCutsAWaitShortWithoutEachOfItsRules(t *testing.T) {
	for _, r := range stampRuns() {
		got := r.do(50_000)
		require.True(t, r.expected(got), "%s: %s", r.name, got.wrong)
	}
}
