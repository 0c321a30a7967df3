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
		stop, end, err := s.BeginCall(nil)
		require.NoError(t, err)
		for range 2 {
			go func() { s.Stop(); returned <- true }()
		}
		synctest.Wait()
		require.True(t, isClosed(stop))
		_, _, err = s.BeginCall(nil)
		require.ErrorIs(t, err, ErrClosed)
		require.Empty(t, returned)
		require.False(t, s.InUse.IsZero(), "the call may still get a lock")
		end()
		synctest.Wait()
		require.Len(t, returned, 2)
		require.True(t, s.InUse.IsZero())
	})
}

func TestAPromisedCallKeepsThePoolInUseUntilItHasEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, work := newLifecycle(), &promise{returned: make(chan struct{})}
		s.Drain()
		stop, end, err := s.BeginCall(work)
		require.NoError(t, err)
		synctest.Wait()
		require.False(t, isClosed(stop))
		close(work.returned)
		synctest.Wait()
		require.True(t, isClosed(stop))
		require.False(t, s.InUse.IsZero(), "the call may still get a lock")
		end()
		require.True(t, s.InUse.IsZero())
	})
}

func TestAPoolIsIdleOnceItIsStoppedAndUnused(t *testing.T) {
	s := newLifecycle()
	s.InUse.Add()
	s.InUse.Done()
	require.False(t, isClosed(s.InUse.Idle()), "it is open")
	s.InUse.Add()
	s.Drain()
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
