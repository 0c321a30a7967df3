package redlock

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

func tokenAt(letter string, ms int) string {
	return fmt.Sprint(strings.Repeat(letter, protocol.TokenBitsLen), " ", ms)
}

// contestOf has a character for each node: + granted, ? pending, 0 never asked, - silent, and else the owner of the key.
func contestOf(need int, nodes string) contest {
	owners := map[rune]string{
		'A': tokenAt("A", 2000), 'B': tokenAt("B", 2000), 'C': tokenAt("C", 1999), 'D': tokenAt("D", 2001), // recent
		'R': protocol.ReaderMark + tokenAt("R", 2000), 'S': protocol.ReaderMark + tokenAt("S", 2000),
		'o': tokenAt("o", 999), '!': tokenAt("!", 2000), 'w': "1797564678123456@Jk3tN0p8RsY.waiter", 'x': "another library",
	}
	others := map[rune]ballot{
		'+': {Answer: protocol.Answer{Kind: protocol.Granted}, cast: true},
		'0': {Answer: protocol.Answer{Kind: protocol.NotSent}, late: true},
		'-': {cast: true},
		'?': {},
	}
	var votes []ballot
	for _, n := range nodes {
		b, ok := others[n]
		if !ok {
			b = ballot{Answer: protocol.Answer{Kind: protocol.Denied, Owner: owners[n]}, cast: true}
		}
		votes = append(votes, b)
	}
	return newContest(votes, need, time.UnixMilli(2000), time.Second)
}

func TestTheOutcomeOfAContest(t *testing.T) {
	for name, c := range map[string]struct {
		need  int
		nodes string
		want  contestOutcome
	}{
		"a single node":                       {1, "A", voteFinal},
		"a rival has a quorum":                {2, "AA?", voteFinal},
		"a winner and a loser":                {3, "AAAB+", voteFinal},
		"readers count together":              {2, "RS+", voteFinal},
		"an older lock":                       {3, "oo+?", voteFinal},
		"an older lock and a rival":           {2, "oA-", voteFinal},
		"a waiter is due":                     {3, "A+w", voteFinal},
		"another library":                     {3, "x++", voteFinal},
		"a revoked lock":                      {3, "!++", voteFinal},
		"nobody denies":                       {2, "+??", voteFinal},
		"a holder whose last node has died":   {3, "AA-", voteFinal},
		"three ways":                          {2, "+AB", voteSplit},
		"between others":                      {2, "ABC", voteSplit},
		"half each":                           {3, "++AA", voteSplit},
		"a reader and two writers":            {2, "+RA", voteSplit},
		"beside a dead node":                  {2, "+A-", voteSplit},
		"beside the key of a crashed client":  {2, "+Ao", voteSplit},
		"a majority where all are needed":     {3, "+AA", voteSplit},
		"two rivals so far":                   {3, "AAB??", voteSplit},
		"a node that was not asked may grant": {3, "+A0", voteSplit},
		"one rival so far":                    {3, "AA?", voteLeaning},
		"all are needed, and one is dead":     {3, "+A-", voteHopeless},
	} {
		require.Equal(t, c.want, contestOf(c.need, c.nodes).outcome(), name)
	}
}

func TestContendersAgreeOnALeader(t *testing.T) {
	require.False(t, contestOf(2, "+BC").isLedBy(tokenAt("A", 2000)))
	require.True(t, contestOf(2, "A+C").isLedBy(tokenAt("B", 2000)))
	require.False(t, contestOf(2, "AB+").isLedBy(tokenAt("C", 1999)))
	require.False(t, contestOf(2, "ABC").isLedBy(tokenAt("D", 2001)), "the others have not seen it")
}

func TestOnlyNewRivalsOnAllNodesAreAChangeOfHands(t *testing.T) {
	before := contestOf(2, "AC?")
	require.True(t, contestOf(2, "DC?").hasChangedHands(before))
	require.False(t, contestOf(2, "A?B").hasChangedHands(before), "another node has answered first")
	require.False(t, contestOf(2, "DC+").hasChangedHands(before))
	require.False(t, before.hasChangedHands(before))
	require.False(t, before.hasChangedHands(contest{}))
}
