package voters

import (
	"testing"
	"time"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

func TestAServerThatChangesItsNameLendsItsClockOnce(t *testing.T) {
	r := newNodeTimes(3)
	r.add(0, "p", 1)
	r.add(1, "p", 2)
	_, ok := r.majorityTime(time.Now())
	require.False(t, ok, "one clock is a majority")
	r.add(0, "q", 3)
	_, ok = r.majorityTime(time.Now())
	require.True(t, ok)
}

func TestNoSingleClockAddsToAnAge(t *testing.T) {
	at := func(client, a, b, c int64) majorityTime {
		const epoch, second = 1_900_000_000, 1_000_000
		now, _ := majorityTimeOf([]int64{(epoch + a) * second, (epoch + b) * second, (epoch + c) * second}, time.Unix(epoch+client, 0))
		return now
	}
	terms := protocol.Agreement{Nodes: 3, Need: 2, Guard: time.Minute}
	w := protocol.Watch{Nonce: terms.Nonce("a-0", ""), Run: "a-0", By: terms}
	for name, row := range map[string]struct {
		now majorityTime
		age time.Duration
		ok  bool
	}{
		"all agree":               {at(10, 10, 10, 10), 10*time.Second - maxSkew, true},
		"ours is ahead":           {at(99, 10, 10, 10), 10*time.Second - maxSkew, true},
		"a node is ahead":         {at(99, 99, 10, 10), 10*time.Second - maxSkew, true},
		"all nodes are ahead":     {at(10, 99, 99, 99), 10*time.Second - maxSkew, true},
		"within the skew":         {at(1, 1, 1, 1), 0, true},
		"a stamp from the future": {at(10, -9, -9, -9), 0, false},
	} {
		age, ok := row.now.age(w, w.Format(at(0, 0, 0, 0).stamp()))
		require.Equal(t, row.ok, ok, name)
		require.Equal(t, row.age, age, name)
	}
}
