package node

import (
	"io"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/node/dial"
	"github.com/stretchr/testify/require"
)

// A failed dial has no inspection, and its times are zero. The chooser has no voters to ask here.
func TestAFailedDialIsNeverComparedWithAConnection(t *testing.T) {
	c := chooser{sender: &sender{lastHeard: clock.Mono(time.Second)}}
	failed := &dial.Result{Err: io.EOF}
	require.False(t, c.isOutdated(failed))
	require.False(t, c.leadsElsewhere(failed))
}
