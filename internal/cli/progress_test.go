package cli

import (
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

func TestAWaitFitsOneLineOfTheTerminal(t *testing.T) {
	require.Equal(t, "a b [2J", fit("a\nb\x1b[2J", 0))
	require.Equal(t, "waiting...in 1m2s", fit("waiting for a guard that ends in 1m2s", 20))
	require.Equal(t, "鍵鍵...鍵鍵", fit("鍵鍵鍵鍵鍵鍵鍵鍵鍵鍵", 20))
	require.Equal(t, "...", fit("waiting", 1))
}

func TestTheLineOfARestartGuardFitsEightyColumns(t *testing.T) {
	nodes := []redlock.NodeStats{{VotesIn: 45 * time.Second}, {VotesIn: 45 * time.Second}, {Votes: true}}
	w := Wait{For: "the lock", Limit: 10 * time.Minute, Detail: func() string { return DescribeVotes(nodes) }}
	require.Contains(t, fit(w.line(72*time.Second), 80), "waiting 1m12s of 10m0s for the lock: 1/3 vote, restart delay ends in 45s")
}
