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

func TestWithoutTimeInScriptsACallAndCheckNameTheFault(t *testing.T) {
	type fault struct {
		opts      []Option
		set, says string // the error of SET, and a piece of ours
	}
	bestEffort := []Option{WithBestEffort()}
	inBubbles(t, map[string]fault{
		"a restart guard": {says: "TIME: use WithBestEffort"},
		"a full disk":     {bestEffort, "MISCONF Errors writing to the AOF file", "MISCONF"},
		"declared keys":   {bestEffort, "ERR script tried accessing undeclared key", "undeclared keys"},
	}, func(t *testing.T, _ string, f fault) {
		ps := NewPeers(t, 1)
		p := warmPool(t, ps, f.opts...)
		ps[0].Do(func() { ps[0].NoScriptTime, ps[0].Errs["set"] = true, f.set })
		require.ErrorContains(t, unlocked(p.TryLock(bg, "a")), f.says, "the call hides the fault")
		h, err := p.Check(bg)
		require.NoError(t, err)
		require.Contains(t, h.Nodes[0].Problem, f.says, "Check hides the fault")
	})
}
