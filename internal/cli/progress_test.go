package cli

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAWaitFitsOneLineOfTheTerminal(t *testing.T) {
	require.Equal(t, "a b [2J", fit("a\nb\x1b[2J", 0))
	require.Equal(t, "waiting...in 1m2s", fit("waiting for a guard that ends in 1m2s", 20))
	require.Equal(t, "鍵鍵...鍵鍵", fit("鍵鍵鍵鍵鍵鍵鍵鍵鍵鍵", 20))
	require.Equal(t, "...", fit("waiting", 1))
}
