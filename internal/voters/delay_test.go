package voters

import (
	"strconv"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

func delaysOf(nodes *nodeTable) *restartDelays {
	return &restartDelays{cfg: nodes.cfg, times: newTimeCollector(nodes.cfg, nodes, func(int) {}), settings: newSettingsCheck(nodes.cfg, nodes)}
}

// timeConn answers TIME, and calls meanwhile before the answer arrives.
type timeConn struct {
	Conn
	meanwhile func()
}

func (c timeConn) Exchange(cmds ...redis.Cmder) bool {
	cmds[0].(*redis.TimeCmd).SetVal(time.UnixMicro(7))
	c.meanwhile()
	return true
}

func TestATimeCountsOnlyForNoncesThatWereSeenBeforeItWasAskedFor(t *testing.T) {
	d := delaysOf(tableOf(voting, waiting, waiting))
	d.times.begin(1, forMarker)
	d.contributeTime(timeConn{meanwhile: func() { d.times.begin(2, forMarker) }}, "a")
	require.True(t, d.times.open[1][forMarker].has(0))
	require.False(t, d.times.open[2][forMarker].has(0), "a time from before the nonce")
}

func TestCreditBelongsToOneNonceInOneRun(t *testing.T) {
	first := protocol.Watch{Nonce: "1", Run: "a"}
	for next, want := range map[protocol.Watch]clock.Mono{first: second(-9), {Nonce: "2", Run: "a"}: 0, {Nonce: "1", Run: "b"}: 0} {
		d := delaysOf(tableOf(waiting))
		d.stamps[forMarker] = stampProgress{watch: first, credit: 9 * time.Second}
		d.watch(forMarker, next)
		require.Equal(t, want, d.began(forMarker), next)
	}
}

func TestWhenEnoughClocksAreRead(t *testing.T) {
	for name, row := range map[string]struct {
		micros map[int]int64
		third  voteState
		ok     bool
	}{
		"a majority agrees":           {map[int]int64{0: 1, 1: 2}, voting, true},
		"but without the node itself": {map[int]int64{1: 1, 2: 2}, voting, false},
		"a third will settle it":      {map[int]int64{0: 1, 1: 9e6}, voting, false},
		"no third will come":          {map[int]int64{0: 1, 1: 9e6}, away, true},
	} {
		times := delaysOf(tableOf(waiting, voting, row.third)).times
		times.begin(0, forSeat)
		for i, micros := range row.micros {
			times.add(times.lacking(i), i, strconv.Itoa(i), micros)
		}
		_, ok := times.timeFor(0, forSeat)
		require.Equal(t, row.ok, ok, name)
	}
}
