package node

import (
	"testing"

	"github.com/redlock/redlock/internal/clock"
	"github.com/stretchr/testify/require"
)

// outages records a node's events as "-" for lost, and "+" for back.
type outages struct {
	nobody
	log string
}

func (o *outages) NodeLost(string, error) { o.log += "-" }
func (o *outages) NodeBack(string)        { o.log += "+" }

func TestEachOutageIsReportedOnce(t *testing.T) {
	for tries, want := range map[string]string{"++": "", "---": "-", "+--++-": "-+-"} {
		var got outages
		h := health{events: &got}
		for _, try := range tries {
			if try == '+' {
				h.reportBack()
			} else {
				h.reportLost(errDown)
			}
		}
		require.Equal(t, want, got.log, tries)
	}
}

func TestCutsAreCountedInPeriods(t *testing.T) {
	var h health
	for _, c := range []struct{ at, want int }{{100, 1}, {105, 2}, {109, 3}, {110, 1}, {119, 2}} {
		require.Equal(t, c.want, h.countCut(clock.Mono(c.at), 10), "at %d", c.at)
	}
}
