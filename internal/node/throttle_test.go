package node

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAcquiresAreHeldBackUntilAQuorumHasRoom(t *testing.T) {
	for name, c := range map[string]struct {
		backlogs []int64
		noVote   []int
		want     int
	}{
		"a slow minority":          {[]int64{0, 90, 0}, nil, 0},
		"a slow majority":          {[]int64{0, 90, 5}, nil, 5},
		"the fast one has no vote": {[]int64{0, 90, 5}, []int{0}, 90},
		"no quorum":                {[]int64{0, 90, 5}, []int{0, 2}, 0},
	} {
		th := throttle{need: 2, votes: func(i int) bool { return !slices.Contains(c.noVote, i) }}
		for _, size := range c.backlogs {
			th.publish(th.add(nil), size)
		}
		require.Equal(t, c.want, th.heldBack(), name)
	}
}

func TestOnlyABacklogThatShrinksWakesOtherNodes(t *testing.T) {
	for size, signals := range map[int64]int{4: 1, 5: 0, 6: 0} {
		var th throttle
		slow, other := th.add(nil), th.add(make(wakeup, 1))
		th.publish(slow, 5)
		th.publish(slow, size)
		require.Len(t, other.wake, signals, "from 5 to %d", size)
	}
}
