package node

import (
	"testing"

	"github.com/redlock/redlock/internal/reason"
	"github.com/stretchr/testify/require"
)

// outages records a node's events as "-" for lost, and "+" for back.
type outages struct {
	nobody
	log string
}

func (o *outages) NodeLost(string, error) { o.log += "-" }
func (o *outages) NodeBack(string)        { o.log += "+" }

func TestAnOutageIsReportedOnceAndAgainForARejection(t *testing.T) {
	for tries, want := range map[string]string{"++": "", "---": "-", "+--++-": "-+-", "-!!-!+": "--+", "!-!+-!": "-+--"} {
		var got outages
		h := health{events: &got}
		for _, try := range tries {
			switch try {
			case '+':
				h.reportBack()
			case '-':
				h.reportLost(errDown)
			case '!':
				h.reportLost(reason.Server("WRONGPASS invalid username-password pair"))
			}
		}
		require.Equal(t, want, got.log, tries)
	}
}
