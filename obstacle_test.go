package redlock

import (
	"testing"
	"time"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/token"
	"github.com/stretchr/testify/require"
)

func TestWhichKeyAMultiLockWaitsFor(t *testing.T) {
	now := time.UnixMilli(1797564678123)
	holder, rival := token.New(now.Add(-time.Second), ""), token.New(now, "")
	offer := string(protocol.NewPlace(1, "@other"))
	denial := func(key int, owner string) ballot {
		return ballot{cast: true, Answer: protocol.Answer{Kind: protocol.Denied, Key: key, Owner: owner}}
	}
	const first = 1
	for name, test := range map[string]struct {
		votes []ballot
		fair  bool
		want  int
	}{
		"most name the first":            {votes: []ballot{denial(first, rival), denial(first, rival), denial(2, holder)}, want: first},
		"most name another":              {votes: []ballot{denial(first, holder), denial(2, rival), denial(2, rival)}, want: 2},
		"a tie, the first is older":      {votes: []ballot{denial(2, rival), {}, denial(first, holder)}, want: first},
		"a tie, a later one is older":    {votes: []ballot{denial(first, rival), {}, denial(2, holder)}, want: 2},
		"a tie, an earlier one is older": {votes: []ballot{denial(first, rival), {}, denial(0, holder)}, want: 0},
		"a tie, the first is offered":    {votes: []ballot{denial(first, offer), {}, denial(2, holder)}, want: 2},
		"a tie of offers":                {votes: []ballot{denial(first, offer), {}, denial(2, offer)}, want: first},
		"a fair call takes the last":     {votes: []ballot{denial(first, holder), denial(first, holder), denial(2, rival)}, fair: true, want: 2},
	} {
		t.Run(name, func(t *testing.T) {
			require.Equal(t, test.want, obstacle(test.votes, first, test.fair))
		})
	}
}
