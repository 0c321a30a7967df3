package waiting

import (
	"context"
	"runtime"
	"sync/atomic"
	"testing"
	"time"
	"weak"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

// What a call costs that finds its key free.

func TestAnUncontendedCallAllocatesOnlyItsPlace(t *testing.T) {
	ls, c := idleLines(t), new(loneCall)
	require.Equal(t, 1.0, testing.AllocsPerRun(100, func() { c.lock(ls); c.unlock(ls) }))
}

func TestAHeldLockWithoutWaitersKeepsNothingOfItsCall(t *testing.T) {
	ls, c := idleLines(t), new(loneCall)
	c.lock(ls)
	call := weak.Make(c)
	runtime.GC()
	require.Nil(t, call.Value())
	require.Empty(t, ls.lines)
}

func BenchmarkUncontendedCall(b *testing.B) {
	ls, c := idleLines(b), new(loneCall)
	b.ReportAllocs()
	for b.Loop() {
		c.lock(ls)
		c.unlock(ls)
	}
}

// idleLines returns lines whose nodes only tell the time.
func idleLines(t testing.TB) *Lines {
	ls := New(Options{Nodes: &pool{micros: 1e15}, N: n, K: k, Label: "a-pod-with-a-long-name-6f7c9d8b54-x2x7q:4211",
		Clock: clock.From(clock.Source{Boot: func() time.Duration { return 0 }, Missed: new(atomic.Int64)})})
	t.Cleanup(ls.Close)
	return ls
}

// loneCall wins its first round.
type loneCall struct {
	Call
	keys [1]string
}

func (*loneCall) AskAhead(protocol.Place)         {}
func (*loneCall) Contended() time.Duration        { return 0 }
func (*loneCall) Follow(any, protocol.Place) bool { return false }
func (*loneCall) Group() any                      { return nil }
func (*loneCall) Share(any) bool                  { return false }

func (c *loneCall) lock(ls *Lines) {
	*c = loneCall{keys: [1]string{"a"}}
	ls.Enter(&c.Call, c, Want{Keys: c.keys[:]})
	_, _ = c.AwaitTurn(context.Background()) // it has no reason to wait
	c.Won(c)
}

func (c *loneCall) unlock(ls *Lines) {
	ls.LockEnded(c.keys[:], false, protocol.Action{}, func(protocol.Action) {})
}
