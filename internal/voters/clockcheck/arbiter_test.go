package clockcheck

import (
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

// host is a pool whose nodes all answer.
type host struct {
	sync.Mutex
	revoked []int
}

func (h *host) RevokeLocked(i int)                  { h.revoked = append(h.revoked, i) }
func (*host) NodeLocked(i int) Node                 { return Node{Run: protocol.Run(strconv.Itoa(i))} }
func (*host) IsQuarantinedLocked() bool             { return false }
func (*host) Now() clock.Instant                    { return clock.Instant{} }
func (*host) Wake()                                 {}
func (*host) OurClockWasWrong(time.Duration, error) {}
func (*host) NodeExcluded(int, error, bool)         {}

func TestWhatAStepOfSomeOfThreeClocksCosts(t *testing.T) {
	for stepped, want := range map[int]struct {
		revoked []int
		barred  time.Duration
	}{
		0: {},
		1: {revoked: []int{0}},
		2: {barred: time.Minute},
		3: {barred: ms(1500)},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := new(host)
			a := NewArbiter(Config{Nodes: 3, Guard: time.Minute, Wait: time.Minute, Retention: time.Minute, Timeout: ms(100), MaxAge: time.Second,
				Clock: clock.New()}, h)
			var trackers []*Tracker
			for i := range 3 {
				trackers = append(trackers, NewTracker(a, i))
				trackers[i].NewRun(h.NodeLocked(i).Run)
				trackers[i].Compare(reading(0, 0, 0))
			}
			time.Sleep(time.Second)
			for i, tracker := range trackers {
				var step time.Duration
				if i < stepped {
					step = -time.Hour
				}
				tracker.Compare(reading(time.Second, 0, step))
			}
			require.False(t, a.IsInquiring(), stepped)
			require.Equal(t, want.revoked, h.revoked, stepped)
			require.Equal(t, want.revoked != nil, a.ExcludedUntil(0) > 0, stepped)
			require.Equal(t, want.barred, a.Barred(), stepped)
			require.Equal(t, want.barred > 0, a.DoubtsOurClock(), stepped)
		})
	}
}
