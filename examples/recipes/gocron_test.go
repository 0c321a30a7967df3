package recipes

import (
	"testing"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/google/uuid"
	"github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

func startGocron(t *testing.T, when gocron.JobDefinition, task any, opts ...gocron.SchedulerOption) gocron.Scheduler {
	s, err := gocron.NewScheduler(opts...)
	require.NoError(t, err)
	_, err = s.NewJob(when, gocron.NewTask(task), gocron.WithName("report"))
	require.NoError(t, err)
	s.Start()
	t.Cleanup(func() { _ = s.Shutdown() })
	return s
}

func TestGocronRunsAShortJobOnOneHostThoughClocksDiffer(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		outcomes := make(chan error, 3)
		skipped := gocron.AfterLockError(func(_ uuid.UUID, _ string, err error) { outcomes <- err })
		for i, pool := range f.newHosts() {
			at := time.Now().Add(time.Duration(i+1) * 100 * time.Millisecond)
			startGocron(t, gocron.OneTimeJob(gocron.OneTimeJobStartDateTime(at)), func() { outcomes <- nil },
				gocron.WithDistributedLocker(NewGocronLocker(pool, 10*time.Second)),
				gocron.WithGlobalJobOptions(gocron.WithEventListeners(skipped)))
		}
		ran := 0
		for range cap(outcomes) {
			if err := <-outcomes; err == nil {
				ran++
			} else {
				require.ErrorIs(t, err, redlock.ErrHeld)
			}
		}
		require.Equal(t, 1, ran)
	})
}

func TestOneGocronSchedulerAtATimeRunsAllJobs(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		runs := make(chan int) // the number of the host
		var schedulers []gocron.Scheduler
		var electors []*GocronElector
		for i, pool := range f.newHosts() {
			elector := NewGocronElector(pool, "gocron")
			t.Cleanup(elector.Close)
			electors = append(electors, elector)
			schedulers = append(schedulers, startGocron(t, gocron.DurationJob(20*time.Millisecond), func() {
				select {
				case runs <- i:
				case <-t.Context().Done():
				}
			}, gocron.WithDistributedElector(elector), gocron.WithGlobalJobOptions(gocron.WithSingletonMode(gocron.LimitModeReschedule))))
		}
		leader := <-runs
		for range 10 {
			require.Equal(t, leader, <-runs)
		}

		go func() { // it waits for a job, and that for us
			_ = schedulers[leader].Shutdown()
			electors[leader].Close()
		}()
		next := leader
		for next == leader {
			next = <-runs
		}
		for range 10 {
			require.Equal(t, next, <-runs)
		}
		require.Error(t, electors[leader].IsLeader(t.Context()))
	})
}

func TestRunNowOnAStandbyIsLoggedAsSkipped(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		_, err := f.newHost().Lock(t.Context(), "gocron") // the leader
		require.NoError(t, err)
		standby, skips := NewGocronElector(f.newHost(), "gocron"), logMessages(t)
		defer standby.Close()
		s := startGocron(t, gocron.DurationJob(time.Hour), f.job("report"), gocron.WithDistributedElector(standby))
		require.NoError(t, s.Jobs()[0].RunNow())
		time.Sleep(time.Minute)
		require.Empty(t, f.runsOf("report"))
		require.Len(t, skips, 1)
		require.Contains(t, <-skips, "does not lead")
	})
}

func TestAGocronElectorDoesNotLeadOnceItsLockIsLost(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		elector := NewGocronElector(f.newHost(), "gocron")
		defer elector.Close()
		time.Sleep(time.Second)
		require.NoError(t, elector.IsLeader(t.Context()))
		for _, n := range f.nodes {
			n.Refuse()
		}
		<-elector.lock.Load().Lost()
		require.Error(t, elector.IsLeader(t.Context()))
	})
}

// The nodes return during the grace, so the lock could be renewed for ever, with no scheduler that
// runs jobs.
func TestAGocronElectorStartsNoJobDuringItsGraceAndThenCampaignsAgain(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		elector := NewGocronElector(f.newHost(), "gocron")
		defer elector.Close()
		time.Sleep(time.Second)
		first := elector.lock.Load()
		for _, n := range f.nodes {
			n.Refuse()
		}
		<-first.Context().Done()
		for _, n := range f.nodes {
			n.Accept()
		}
		time.Sleep(4 * time.Second)
		require.True(t, first.Valid(), "running jobs have lost their grace")
		require.Error(t, elector.IsLeader(t.Context()))

		time.Sleep(time.Minute)
		require.NoError(t, elector.IsLeader(t.Context()))
		require.Greater(t, elector.lock.Load().Fence(), first.Fence())
	})
}
