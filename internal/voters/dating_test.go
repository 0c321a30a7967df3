package voters

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/stretchr/testify/require"
)

func TestAServerThatChangesItsNameLendsItsClockOnce(t *testing.T) {
	r := newReadings(3)
	r.add(0, "p", 1)
	r.add(1, "p", 2)
	_, ok := timeBy(r.micros, time.Now())
	require.False(t, ok, "one clock is a majority")
	r.add(0, "q", 3)
	_, ok = timeBy(r.micros, time.Now())
	require.True(t, ok)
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
	vs := New(Options{Nodes: []string{"a", "b", "c"}, Need: 2, Guard: time.Minute, Clock: clock.New(), Pool: noPool{}})
	before, after := newReadings(3), newReadings(3)
	vs.nodes[1].readings[forMarker] = before
	vs.Voter(0).sendTime(timeConn{meanwhile: func() { vs.nodes[2].readings[forMarker] = after }})
	require.EqualValues(t, 7, before.micros[0])
	require.Zero(t, after.micros[0], "a time from before the nonce")
}
