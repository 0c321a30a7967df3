package lease

import (
	"testing"

	"github.com/redlock/redlock/internal/fence"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

// grantFences answers an acquire with a character for each node: a digit grants that fence, x
// denies, and ? is under way.
func (p *pool) grantFences(nodes string, micros [3]int64) *Round {
	r := p.acquire(usual(), "token")
	for i, c := range nodes {
		switch c {
		case '?':
			r.Sending(i, p.Now())
		case 'x':
			p.answer(r, Reply{Node: i, Answer: protocol.Answer{Kind: protocol.Denied}})
		default:
			p.answer(r, Reply{Node: i, Answer: protocol.Answer{Kind: protocol.Granted, Fence: uint64(c - '0'), Micros: micros[i]}})
		}
	}
	return r
}

func TestTheFenceIsTheLowestThatAQuorumCanCarry(t *testing.T) {
	for name, c := range map[string]struct {
		answers string
		fence   uint64
		raises  string
	}{
		"all agree":                     {"555", 5, ""},
		"one is ahead":                  {"955", 5, ""},
		"one is behind":                 {"355", 5, ""},
		"all differ":                    {"735", 5, ".?."},
		"two differ, one denies":        {"x35", 5, ".?."},
		"two differ, one is under way":  {"35?", 5, "?.?"},
		"two differ, one was not asked": {"35", 5, "?.."},
		"the acquire has failed":        {"5xx", 0, ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := newPool().grantFences(c.answers, [3]int64{})
			require.Equal(t, c.raises, asked(r.SettleFence()))
			require.Equal(t, c.fence, r.Acquisition.Fence())
		})
	}
}

func TestWithoutAProposalTheFenceIsAtLeastTheNodesTime(t *testing.T) {
	for name, c := range map[string]struct {
		proposed uint64
		micros   [3]int64
		fence    uint64
	}{
		"the lower median counts": {0, [3]int64{900, 100}, 100},
		"the counters are ahead":  {0, [3]int64{2, 2}, 5},
		"the time is too large":   {0, [3]int64{int64(fence.Max) + 1, int64(fence.Max) + 1}, 5},
		"there was a proposal":    {5, [3]int64{100, 100}, 5},
	} {
		t.Run(name, func(t *testing.T) {
			r := newPool().grantFences("55", c.micros)
			r.Proposed = c.proposed
			r.SettleFence()
			require.Equal(t, c.fence, r.Acquisition.Fence())
		})
	}
}

func TestARaiseCountsOnlyNodesThatCanCarryTheFence(t *testing.T) {
	for name, c := range map[string]struct {
		late   uint64 // the third node's answer to the acquire
		resent bool
		want   Verdict
	}{
		"it answered less":                 {4, false, Won},
		"it answered the same":             {5, false, Won},
		"it answered more":                 {6, false, Unknown},
		"a copy of its acquire may follow": {4, true, Unknown},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPool()
			r := p.grantFences("35?", [3]int64{})
			raise := p.play(r.SettleFence(), "-")
			p.answer(r, Reply{Node: 2, Resent: c.resent, Answer: protocol.Answer{Kind: protocol.Granted, Fence: c.late}})
			p.answer(raise, Reply{Node: 2, Answer: protocol.Answer{Kind: protocol.Granted}})
			require.Equal(t, c.want, raise.Verdict())
		})
	}
}
