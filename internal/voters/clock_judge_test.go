package voters

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

func TestWhatAStepOfSomeOfThreeClocksCosts(t *testing.T) {
	for stepped, want := range map[int]struct {
		invalidated []int
		pause       time.Duration
	}{
		0: {},
		1: {invalidated: []int{0}},
		2: {pause: time.Minute},
		3: {pause: ms(1500)},
	} {
		synctest.Test(t, func(t *testing.T) {
			cfg := newConfig(Options{Nodes: []string{"a", "b", "c"}, Guard: time.Minute, BaseTimeout: ms(100), Clock: clock.New(), Pool: noPool{}})
			nodes := newNodeTable(cfg)
			judge := newClockJudge(cfg, nodes, newSettingsCheck(cfg, nodes))
			var trackers []*clockTracker
			for i := range 3 {
				nodes.nodes[i] = nodeEntry{state: voting, run: protocol.Run(strconv.Itoa(i))}
				trackers = append(trackers, newClockTracker(judge, i))
				trackers[i].newRun(nodes.nodes[i].run)
				trackers[i].compare(reading(0, 0, 0))
			}
			time.Sleep(time.Second)
			for i, tracker := range trackers {
				var step time.Duration
				if i < stepped {
					step = -time.Hour
				}
				tracker.compare(reading(time.Second, 0, step))
			}
			var invalidated []int
			for i := range trackers {
				if nodes.isMarkerInvalid(i) {
					invalidated = append(invalidated, i)
				}
			}
			require.False(t, judge.isChecking(), stepped)
			require.Equal(t, want.invalidated, invalidated, stepped)
			require.Equal(t, want.invalidated != nil, judge.excludedUntil(0) > 0, stepped)
			require.Equal(t, want.pause, judge.ownClockPause(), stepped)
			require.Equal(t, want.pause > 0, judge.doubtsOurClock(), stepped)
		})
	}
}
