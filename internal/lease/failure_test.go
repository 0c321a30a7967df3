package lease

import (
	"testing"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

func TestWhichKeyAMultiLockWaitsFor(t *testing.T) {
	for name, test := range map[string]struct {
		named       []int // by the nodes that deny
		fair        bool
		first, want int
	}{
		"nobody denies":              {first: 1, want: 1},
		"most name the first":        {named: []int{1, 2, 1}, first: 1, want: 1},
		"most name a later one":      {named: []int{1, 2, 2}, first: 1, want: 2},
		"most name an earlier one":   {named: []int{1, 0, 0}, first: 1, want: 0},
		"a tie with a later one":     {named: []int{1, 2}, first: 1, want: 2},
		"a tie with an earlier one":  {named: []int{0, 1}, first: 1, want: 0},
		"a fair call takes the last": {named: []int{0, 2, 0}, fair: true, want: 2},
	} {
		t.Run(name, func(t *testing.T) {
			votes := ballots{{}, {Cast: true, Kind: protocol.Granted}}
			for _, key := range test.named {
				votes = append(votes, Ballot{Cast: true, Kind: protocol.Denied, refusal: &protocol.Answer{Key: key}})
			}
			require.Equal(t, test.want, votes.obstacle(test.first, test.fair))
		})
	}
}
