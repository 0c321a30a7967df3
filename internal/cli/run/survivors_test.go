package run

import (
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAProcessIsASurvivorOnlyAfterTheKillTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var v survivors
		require.False(t, v.noteKill())
		time.Sleep(killTimeout)
		require.False(t, v.noteKill(), "a process may be slow to die")
		time.Sleep(killInterval)
		require.True(t, v.noteKill())
	})
}

func TestOnlyTermOrIntAfterTheMessageGivesUp(t *testing.T) {
	for sig, want := range map[os.Signal]bool{syscall.SIGTERM: true, os.Interrupt: true, syscall.SIGHUP: false} {
		var v survivors
		v.noteSignal(sig)
		require.False(t, v.givenUp, "an early signal has counted")
		v.named = true
		v.noteSignal(sig)
		require.Equal(t, want, v.givenUp, sig)
	}
}
