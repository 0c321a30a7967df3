package locktest

import (
	"testing"
	"time"

	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/resp"
	"github.com/stretchr/testify/require"
)

// malformedTimes are replies to TIME. Virtual time begins at the second 946684800.
var malformedTimes = map[string][]string{
	"microseconds since 1970": {"946684800", "946684800000000"},
	"a whole second":          {"946684800", "1000000"},
	"negative":                {"946684800", "-1"},
	"seconds that overflow":   {"18447690758510", "0"},
	"a fraction":              {"946684800.5", "0"},
	"one number":              {"946684800"},
}

func (ps Peers) answerTime(parts []string) {
	for _, x := range ps {
		x.Do(func() { x.Raw["time"] = string(resp.AppendCommand(nil, parts...)) })
	}
}

func TestAMalformedTimeIsRefusedBeforeAnyWrite(t *testing.T) {
	inBubbles(t, malformedTimes, func(t *testing.T, _ string, reply []string) {
		for _, opts := range [][]Option{nil, {WithBestEffort()}} {
			ps := NewPeers(t, 1)
			ps.flush()
			ps.answerTime(reply)
			p := poolOf(t, ClientOptions(ps), opts...)
			require.ErrorContains(t, unlocked(p.TryLock(bg, "a")), "its TIME is malformed")
			h, err := p.Check(bg)
			require.NoError(t, err)
			require.Contains(t, h.Nodes[0].Problem, "its TIME is malformed")
			keys, fields := ps[0].Snapshot()
			require.Empty(t, keys)
			require.Empty(t, fields)
		}
	})
}

func TestAMalformedTimeIsRefusedOnAnOpenConnection(t *testing.T) {
	inBubbles(t, malformedTimes, func(t *testing.T, _ string, reply []string) {
		ps := NewPeers(t, 1)
		p := warmPool(t, ps, WithBestEffort())
		ps.answerTime(reply)
		time.Sleep(2 * time.Second)
		require.ErrorContains(t, unlocked(p.TryLock(bg, "a")), "its TIME is malformed")
	})
}
