package lease

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// returning is a pool whose last node lacks its vote only when it is first asked.
type returning struct {
	*pool
	isBack bool
}

func (r *returning) Votes(i int) bool {
	votes := i < 2 || r.isBack
	r.isBack = r.isBack || i == 2
	return votes
}

func TestAChangeOfCoverageComesWithTheCountThatShowedIt(t *testing.T) {
	p := newPool()
	r := p.play(p.acquire(usual(), "token"), "+++")
	take(t, r)
	r.Acquisition.env.Voters = &returning{pool: p}
	for _, want := range []struct {
		change  CoverageChange
		holding int
	}{{Degraded, 2}, {Restored, 3}, {NothingToReport, 0}} {
		change, status := r.Acquisition.CheckCoverage()
		require.Equal(t, want.change, change)
		require.Equal(t, want.holding, status.Holding)
	}
}
