package fencesql_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// It is not in the example's file, which the godoc would then not show as a whole.
func TestTheExampleRefusesAMissingFieldBeforeItLocks(t *testing.T) {
	require.ErrorIs(t, withdraw(t.Context(), nil, nil, "", "ann", 1), errRefused)
	require.ErrorIs(t, withdraw(t.Context(), nil, nil, "key", "", 1), errRefused)
	require.ErrorIs(t, withdraw(t.Context(), nil, nil, "key", "ann", 0), errRefused)
	require.ErrorIs(t, withdraw(t.Context(), nil, nil, "key", "ann", -1), errRefused)
}
