package main

import (
	"regexp"
	"testing"

	"github.com/redlock/redlock/internal/lazy"
	"github.com/stretchr/testify/require"
)

// The command links every package that has one.
func TestEveryLazyPatternCompiles(t *testing.T) {
	require.NotEmpty(t, lazy.Patterns)
	for _, pattern := range lazy.Patterns {
		_, err := regexp.Compile(pattern)
		require.NoError(t, err)
	}
}
