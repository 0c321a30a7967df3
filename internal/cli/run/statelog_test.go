package run

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

// notes collects what a logger would write.
type notes struct {
	mu    sync.Mutex
	lines []string
}

func (n *notes) notef(format string, args ...any) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lines = append(n.lines, fmt.Sprintf(format, args...))
}

// after lets virtual time pass, and returns all lines so far.
func (n *notes) after(d time.Duration) []string {
	time.Sleep(d)
	synctest.Wait()
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.lines)
}

func heldBy(label string) error {
	return errors.Join(redlock.ErrHeld, &redlock.QuorumError{Holder: &redlock.Holder{Label: label}})
}

func TestAStandbyLogsChangesAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log notes
		states := &stateLog{name: "k", notef: log.notef}
		for _, err := range []error{heldBy("a"), heldBy("a"), redlock.ErrHeld, heldBy("b"), errors.New("down"), errors.New("still down"), heldBy("b"), heldBy("")} {
			states.denied(err)
		}
		require.Equal(t, []string{
			`standby for "k": the leader is "a"`,
			`standby for "k": the leader is "b"`,
			`standby for "k": down`,
			`standby for "k": the leader is "b"`,
			`standby for "k": the leader is another program`,
		}, log.after(time.Hour))
	})
}

func TestTheLackOfAQuorumIsRepeatedOnceAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log notes
		states := &stateLog{name: "k", notef: log.notef}
		for second := range 100 {
			states.denied(fmt.Errorf("down %d", second))
			// Nodes without a vote answer, too.
			states.inspected(&redlock.Holding{Holders: []*redlock.Holder{{Label: "a"}}}, nil)
			time.Sleep(time.Second)
		}
		require.Equal(t, []string{`standby for "k": down 0`, `standby for "k": down 60`}, log.after(time.Hour))
	})
}

func TestAFlappingStandbyLogsFewLinesAndThenItsLatestState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log notes
		states := &stateLog{name: "k", notef: log.notef}
		for range 1000 {
			states.denied(heldBy("a"))
			states.denied(redlock.ErrNoQuorum)
		}
		states.denied(heldBy("last"))
		require.Len(t, log.after(linePeriod-time.Second), linesInPeriod)
		require.Equal(t, []string{`standby for "k": the leader is "last"`}, log.after(time.Hour)[linesInPeriod:])
	})
}

func TestALeaderLogsNothingOfItsEarlierWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log notes
		states := &stateLog{name: "k", notef: log.notef}
		for i := range linesInPeriod + 1 {
			states.denied(heldBy(fmt.Sprint(i)))
		}
		states.leading(new(redlock.Lock))
		states.denied(heldBy("late"))
		require.Len(t, log.after(time.Hour), linesInPeriod+1)
	})
}
