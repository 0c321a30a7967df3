package voters

import (
	"errors"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/voters/serverinfo"
	"github.com/stretchr/testify/require"
)

func TestWhatARosterBetweenInspectionsMeans(t *testing.T) {
	for name, row := range map[string]struct {
		reply           *redis.StringCmd
		inspect, counts bool
	}{
		"the same":   {redis.NewStringResult("", redis.Nil), false, true},
		"damaged":    {redis.NewStringResult("x", nil), true, false},
		"unreadable": {redis.NewStringResult("", errors.New("NOPERM")), true, false},
	} {
		nodes := tableOf(voting, voting, voting)
		cfg := nodes.cfg
		s := seatKeeper{cfg: cfg, table: nodes, roster: cfg.newRoster()}
		s.setReading(protocol.State{Marker: cfg.agreement.Vote(thisRun)}, serverinfo.Server{Run: thisRun}, clock.At(0))
		require.Nil(t, s.askRoster(clock.At(cfg.Failover/4)), name)
		require.NotNil(t, s.askRoster(clock.At(cfg.Failover/3)), name)
		require.Equal(t, row.inspect, s.heardRoster(row.reply, clock.At(cfg.Failover/3)), name)
		require.Equal(t, row.counts, s.status().Counts(), name)
	}
}
