package run

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/reason"
	"github.com/stretchr/testify/require"
)

const (
	wrongPassword = reason.Server("WRONGPASS invalid username-password pair")
	unreachable   = reason.Text("connection refused")
)

// denialBy returns the error of an attempt on three nodes, of which the given ones have failed.
func denialBy(reasons ...error) error {
	denial := &redlock.QuorumError{Need: 2, Granted: 3 - len(reasons)}
	for _, why := range reasons {
		denial.Nodes = append(denial.Nodes, &redlock.NodeError{Err: why})
	}
	return denial
}

func TestAWaitIsHopelessOnlyIfRejectionsAloneRuleOutAQuorum(t *testing.T) {
	require.True(t, new(observer).noteDenialLocked(denialBy(wrongPassword, wrongPassword)))
	require.True(t, new(observer).noteDenialLocked(denialBy(wrongPassword, wrongPassword, unreachable)))
	require.False(t, new(observer).noteDenialLocked(denialBy(wrongPassword, unreachable, unreachable)), "it gives up in an outage")
	require.False(t, new(observer).noteDenialLocked(&redlock.QuorumError{Need: 2}), "no node was asked")
}

func TestAWaitOutlastsARotationOfPasswords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, rejected := new(observer), denialBy(wrongPassword, wrongPassword, wrongPassword)
		for range 2 {
			require.False(t, o.noteDenialLocked(denialBy(unreachable, unreachable)))
			time.Sleep(time.Hour)
			require.False(t, o.noteDenialLocked(rejected), "it gives up in a rotation")
			time.Sleep(rotationTime - time.Second)
			require.False(t, o.noteDenialLocked(rejected))
		}
		time.Sleep(2 * time.Second)
		require.True(t, o.noteDenialLocked(rejected))
	})
}
