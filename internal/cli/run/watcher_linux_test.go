package run

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A redlock that was stopped meanwhile may still renew its lock, and has only this report.
func TestTheWatcherReportsThatItHasKilledLeftovers(t *testing.T) {
	script := command{path: "/bin/sh", args: []string{"sh", "-c", "sleep 60 &"}, env: os.Environ()}
	ch, err := start(script, func() time.Time { return time.Now().Add(time.Minute) })
	require.NoError(t, err)
	require.Equal(t, childEvent{Stage: commandExited}, <-ch.events)
	ch.setKillTime(time.Now())
	require.Equal(t, childEvent{Stage: jobEnded, Overdue: true}, <-ch.events, "the job would pass for a success")
}
