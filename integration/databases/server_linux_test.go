package databases

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A set-up is forked from whichever thread its goroutine has, and dies with that thread. So the end
// of a server must not end a thread.
func TestTheEndOfAServerKillsNoOtherServersSetup(t *testing.T) {
	s := &server{program: program{stop: syscall.SIGKILL}, dir: "/"}
	for range 20 {
		setup := s.cmd([]string{"cat"})
		input, err := setup.StdinPipe()
		require.NoError(t, err)
		require.NoError(t, setup.Start())
		defer func() {
			_ = input.Close()
			assert.NoError(t, setup.Wait())
		}()

		require.NoError(t, s.spawn(s.cmd([]string{"true"})))
		<-s.exited
	}
}
