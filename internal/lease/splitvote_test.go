package lease

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/token"
	"github.com/stretchr/testify/require"
)

func tokenAt(letter string, ms int) string {
	return fmt.Sprint(strings.Repeat(letter, protocol.TokenBitsLen), " ", ms)
}

// contestOf has a character for each node: + granted, ? pending, 0 never asked, - silent, and else
// the owner of the key.
func contestOf(need int, nodes string) Contest {
	owners := map[rune]string{
		// A to D are recent.
		'A': tokenAt("A", 2000), 'B': tokenAt("B", 2000), 'C': tokenAt("C", 1999), 'D': tokenAt("D", 2001),
		'R': protocol.ReaderMark + tokenAt("R", 2000), 'S': protocol.ReaderMark + tokenAt("S", 2000),
		'o': tokenAt("o", 999), 'p': tokenAt("p", 999), 'q': tokenAt("q", 999), // old
		'!': tokenAt("!", 2000), 'w': "1797564678123456@Jk3tN0p8RsY.waiter", 'x': "another library",
	}
	others := map[rune]Ballot{
		'+': {Kind: protocol.Granted, Cast: true},
		'0': {Kind: protocol.NotSent, late: true},
		'-': {Cast: true},
		'?': {},
	}
	var votes []Ballot
	for _, n := range nodes {
		b, ok := others[n]
		if !ok {
			b = Ballot{Kind: protocol.Denied, refusal: &protocol.Answer{Owner: owners[n]}, Cast: true}
		}
		votes = append(votes, b)
	}
	return newContest(votes, need, time.UnixMilli(2000), time.Second)
}

func TestTheOutcomeOfAContest(t *testing.T) {
	for name, c := range map[string]struct {
		need  int
		nodes string
		want  ContestOutcome
	}{
		"a single node":                       {1, "A", VoteFinal},
		"a rival has a quorum":                {2, "AA?", VoteFinal},
		"a winner and a loser":                {3, "AAAB+", VoteFinal},
		"readers count together":              {2, "RS+", VoteFinal},
		"an older lock":                       {3, "oo+?", VoteFinal},
		"an older lock and a rival":           {2, "oA-", VoteFinal},
		"a waiter is due":                     {3, "A+w", VoteFinal},
		"another library":                     {3, "x++", VoteFinal},
		"a revoked lock":                      {3, "!++", VoteFinal},
		"nobody denies":                       {2, "+??", VoteFinal},
		"a holder whose last node has died":   {3, "AA-", VoteFinal},
		"three ways":                          {2, "+AB", VoteSplit},
		"between others":                      {2, "ABC", VoteSplit},
		"half each":                           {3, "++AA", VoteSplit},
		"a reader and two writers":            {2, "+RA", VoteSplit},
		"beside a dead node":                  {2, "+A-", VoteSplit},
		"beside the key of a crashed client":  {2, "+Ao", VoteSplit},
		"a majority where all are needed":     {3, "+AA", VoteSplit},
		"two rivals so far":                   {3, "AAB??", VoteSplit},
		"a node that was not asked may grant": {3, "+A0", VoteSplit},
		"one rival so far":                    {3, "AA?", VoteLeaning},
		"all are needed, and one is dead":     {3, "+A-", VoteHopeless},
		"two abandoned attempts":              {2, "+op", VoteHopeless},
		"abandoned attempts and a rival":      {3, "+opqA", VoteHopeless},
		"a dead node may have an old lock":    {2, "op-", VoteFinal},
		"a pending node may have it":          {2, "op?", VoteFinal},
		"an abandoned attempt and a waiter":   {2, "+ow", VoteFinal},
	} {
		require.Equal(t, c.want, contestOf(c.need, c.nodes).Outcome(), name)
	}
}

func TestContendersAgreeOnALeader(t *testing.T) {
	require.False(t, contestOf(2, "+BC").IsLedBy(tokenAt("A", 2000)))
	require.True(t, contestOf(2, "A+C").IsLedBy(tokenAt("B", 2000)))
	require.False(t, contestOf(2, "AB+").IsLedBy(tokenAt("C", 1999)))
	require.False(t, contestOf(2, "ABC").IsLedBy(tokenAt("D", 2001)), "the others have not seen it")
}

func TestOnlyNewRivalsOnAllNodesAreAChangeOfHands(t *testing.T) {
	before := contestOf(2, "AC?")
	require.True(t, contestOf(2, "DC?").HasChangedHands(before))
	require.False(t, contestOf(2, "A?B").HasChangedHands(before), "another node has answered first")
	require.False(t, contestOf(2, "DC+").HasChangedHands(before))
	require.False(t, before.HasChangedHands(before))
	require.False(t, before.HasChangedHands(Contest{}))
}

// A new pool dates its token by the first clocks that it has read, and may know a later one when
// the answers come.
func TestARivalAsYoungAsOurOwnTokenSplitsTheVote(t *testing.T) {
	dated := time.Now().Add(-time.Second)
	r := newPool().acquire(usual(), token.New(dated, "we"))
	r.cast(0, protocol.Answer{Kind: protocol.Granted})
	r.cast(1, protocol.Answer{Kind: protocol.Denied, Owner: token.New(dated, "rival")})
	r.cast(2, protocol.Answer{Kind: protocol.NoVote})
	require.Equal(t, VoteSplit, r.Contest().Outcome())
}
