package voters

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

type recordingPool struct {
	noPool
	kinds []EventKind
}

func (p *recordingPool) Report(e Event) { p.kinds = append(p.kinds, e.Kind) }

func TestTheOperatorHearsOnlyNews(t *testing.T) {
	for steps, want := range map[string][]EventKind{
		"back":                     nil,
		"lost lost back back lost": {VoteLost, VoteBack, VoteLost},
		"this that this":           {Advice, Advice},
	} {
		pool := new(recordingPool)
		r := reporter{pool: pool}
		for step := range strings.FieldsSeq(steps) {
			switch step {
			case "lost":
				r.voteLost(func() (EventKind, error) { return VoteLost, nil })
			case "back":
				r.voteBack()
			default:
				r.advise(errors.New(step))
			}
		}
		require.Equal(t, want, pool.kinds, steps)
	}
}
