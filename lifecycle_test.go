package redlock

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func TestEveryStopRefusesNewCallsAndWaitsForTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, returned := newLifecycle(), make(chan bool, 2)
		require.True(t, s.BeginCall())
		for range 2 {
			go func() { s.Stop(func() {}); returned <- true }()
		}
		synctest.Wait()
		require.True(t, isClosed(s.Stopping()))
		require.False(t, s.BeginCall())
		require.Empty(t, returned)
		require.False(t, s.InUse.IsZero(), "the call may still get a lock")
		s.EndCall()
		synctest.Wait()
		require.Len(t, returned, 2)
		require.True(t, s.InUse.IsZero())
	})
}

func TestOnlyTheFirstStopInterrupts(t *testing.T) {
	s, interrupts := newLifecycle(), 0
	for range 2 {
		s.Stop(func() { interrupts++ })
	}
	require.Equal(t, 1, interrupts)
}

func TestAPoolIsIdleOnceItIsStoppedAndUnused(t *testing.T) {
	s := newLifecycle()
	s.InUse.Add()
	s.InUse.Done()
	require.False(t, isClosed(s.InUse.Idle()), "it is open")
	s.InUse.Add()
	s.Stop(func() {})
	require.False(t, isClosed(s.InUse.Idle()), "it is in use")
	s.InUse.Done()
	require.True(t, isClosed(s.InUse.Idle()))
	s.InUse.Add()
	require.NotPanics(t, s.InUse.Done, "a late Unlock")
}

func TestOnlyTheFirstCallerCloses(t *testing.T) {
	s := newLifecycle()
	require.True(t, s.BeginClose())
	require.False(t, s.BeginClose())
	require.True(t, isClosed(s.Closing()))
	require.False(t, isClosed(s.Closed()))
	s.EndClose()
	require.True(t, isClosed(s.Closed()))
}
