package voters

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/stretchr/testify/require"
)

// master has one replica, and has stored that it never had to resynchronise.
type fakeMaster struct {
	offset, acked, fullSyncs, denied int
	cutOff                           bool
}

func (m *fakeMaster) ExchangeBlocking(_ time.Duration, cmds ...redis.Cmder) bool {
	for _, cmd := range cmds {
		switch cmd.Name() {
		case "hmget":
			cmd.(*redis.SliceCmd).SetVal([]any{"0 run=a", "0 run=a", nil})
		case "info":
			cmd.(*redis.StringCmd).SetVal(fmt.Sprintf("run_id:a\nconnected_slaves:1\nmaster_repl_offset:%d\nsync_full:%d\n"+
				"sync_partial_err:%d\nslave0:state=online,offset=%d,lag=0", m.offset, m.fullSyncs, m.denied, m.acked))
		case "publish":
			if m.offset++; !m.cutOff {
				m.acked = m.offset
			}
		}
	}
	return true
}

func TestAMasterCountsWhileItsReplicaAcknowledges(t *testing.T) {
	const term = 15 * time.Second
	for name, row := range map[string]struct {
		pause             time.Duration
		cutOff            bool
		fullSyncs, denied int
		counts, failback  bool
	}{
		"it follows":                     {2 * term, false, 0, 0, true, false},
		"cut off within the term":        {term / 3, true, 0, 0, true, false},
		"cut off, but showing no lag":    {term, true, 0, 0, false, false},
		"resynchronised within the term": {term / 3, false, 1, 1, true, false},
		"resynchronised after it":        {2 * term, false, 1, 1, false, true},
		"copied for a backup":            {2 * term, false, 1, 0, true, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			p, m := replicaProber{cfg: newConfig(Options{Failover: term, BaseTimeout: time.Second, Clock: clock.New()})}, new(fakeMaster)
			require.Error(t, p.fault(), name)
			p.probeUntilAcked(m)
			require.NoError(t, p.fault(), name)
			m.cutOff, m.fullSyncs, m.denied = row.cutOff, row.fullSyncs, row.denied
			time.Sleep(row.pause)
			p.probeUntilAcked(m)
			require.Equal(t, row.counts, p.fault() == nil, name)
			require.Equal(t, row.failback, p.takeFailback(), name)
		})
	}
}
