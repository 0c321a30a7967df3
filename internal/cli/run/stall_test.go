package run

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAJobThatOutlastsItsFirstTermIsWarnedOfOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log notes
		w := watchStalls(log.notef, 30*time.Second, func() int { return 0 })
		defer w.close()
		require.Empty(t, log.after(time.Hour))
		w.noteTerm()
		require.Empty(t, log.after(29*time.Second))
		w.noteTerm()
		require.Len(t, log.after(time.Second), 1)
		require.Len(t, log.after(time.Hour), 1)
	})
}

func TestAStopIsWarnedOfOnceAndAtMostEachMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log notes
		var stopped atomic.Int32
		w := watchStalls(log.notef, 30*time.Second, func() int { return int(stopped.Load()) })
		defer w.close()
		stopped.Store(7)
		for range 100 {
			w.noteStop(7)
			require.Len(t, log.after(100*time.Millisecond), 1)
		}
		require.Len(t, log.after(time.Hour), 1)

		stopped.Store(0)
		require.Len(t, log.after(time.Minute), 1)
		stopped.Store(7)
		require.Len(t, log.after(time.Minute), 2)
	})
}

func TestAJobThatIsAboutToBeContinuedIsNotWarnedOf(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log notes
		var stopped atomic.Int32
		stopped.Store(7)
		w := watchStalls(log.notef, 30*time.Second, func() int { return int(stopped.Swap(0)) })
		defer w.close()
		require.Empty(t, log.after(time.Hour))
		require.Zero(t, stopped.Load(), "there was no search")
	})
}
