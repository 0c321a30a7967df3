package node

import (
	"testing"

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
