package recipes

import (
	"context"
	"fmt"
	"log"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/robfig/cron/v3"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/fakepool"
	"github.com/stretchr/testify/require"
)

// fleet is three nodes in virtual time, which begins at midnight, and the runs of their clients'
// jobs.
type fleet struct {
	t     *testing.T
	nodes fakepool.Peers
	began time.Time

	mu   sync.Mutex
	runs map[string][]time.Duration // by job; since began, in whole seconds
}

func inFleet(t *testing.T, test func(t *testing.T, f *fleet)) {
	synctest.Test(t, func(t *testing.T) {
		test(t, &fleet{t: t, nodes: fakepool.NewPeers(t, 3), began: time.Now(), runs: map[string][]time.Duration{}})
	})
}

func (f *fleet) newHost(opts ...redlock.Option) *redlock.Pool {
	return fakepool.StartPool(f.t, redlock.New, fakepool.ClientOptions(f.nodes), new(fakepool.Clock), append(opts, redlock.WithLogger(nil))...)
}

func (f *fleet) newHosts(opts ...redlock.Option) []*redlock.Pool {
	return []*redlock.Pool{f.newHost(opts...), f.newHost(opts...), f.newHost(opts...)}
}

// job returns a job that takes a second.
func (f *fleet) job(name string) func(context.Context) error {
	return func(context.Context) error {
		f.mu.Lock()
		f.runs[name] = append(f.runs[name], time.Since(f.began).Truncate(time.Second))
		f.mu.Unlock()
		time.Sleep(time.Second)
		return nil
	}
}

func (f *fleet) runsOf(name string) []time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.runs[name]
}

// scheduler starts the job "report" once per interval, counted from now, until the test ends.
// runNow adds a run.
type scheduler func(f *fleet, pool *redlock.Pool, interval time.Duration) (runNow func())

func forSchedulers(t *testing.T, test func(t *testing.T, f *fleet, start scheduler)) {
	for name, start := range map[string]scheduler{
		"gocron": func(f *fleet, pool *redlock.Pool, interval time.Duration) func() {
			s := startGocron(f.t, gocron.DurationJob(interval), f.job("report"), gocron.WithDistributedLocker(NewGocronLocker(pool, interval)))
			return func() { require.NoError(f.t, s.Jobs()[0].RunNow()) }
		},
		"cron": func(f *fleet, pool *redlock.Pool, interval time.Duration) func() {
			c, job := cron.New(), OnOneHost(pool, "report", interval, f.job("report"))
			c.Schedule(cron.Every(interval), job)
			c.Start()
			f.t.Cleanup(func() { <-c.Stop().Done() })
			return job.Run
		},
	} {
		t.Run(name, func(t *testing.T) { inFleet(t, func(t *testing.T, f *fleet) { test(t, f, start) }) })
	}
}

func TestHostsThatStartedApartRunAJobOncePerInterval(t *testing.T) {
	const interval = 9 * time.Second
	forSchedulers(t, func(t *testing.T, f *fleet, start scheduler) {
		for range 3 {
			start(f, f.newHost(), interval)
			time.Sleep(3 * time.Second)
		}
		time.Sleep(4*interval - time.Second)
		require.Equal(t, []time.Duration{interval, 2 * interval, 3 * interval, 4 * interval}, f.runsOf("report"))
	})
}

func TestADeployDoesNotRepeatADailyJob(t *testing.T) {
	const day = 24 * time.Hour
	forSchedulers(t, func(t *testing.T, f *fleet, start scheduler) {
		old := f.newHost()
		start(f, old, day)
		time.Sleep(time.Hour)
		start(f, f.newHost(), day)
		time.Sleep(day - time.Hour + time.Minute)
		require.NoError(t, old.Shutdown(t.Context()))
		time.Sleep(day + time.Hour)
		require.Equal(t, []time.Duration{day, 2*day + time.Hour}, f.runsOf("report"))
	})
}

func TestAJobRunsOnceThoughAllNodesHaveRestarted(t *testing.T) {
	forSchedulers(t, func(t *testing.T, f *fleet, start scheduler) {
		for _, n := range f.nodes {
			n.Reboot(false)
		}
		start(f, f.newHost(), time.Hour)
		start(f, f.newHost(), time.Hour)
		time.Sleep(time.Hour + 2*time.Minute)
		require.Len(t, f.runsOf("report"), 1)
	})
}

func TestARunThatWasCutOffIsNotRepeated(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		lock, err := NewGocronLocker(f.newHost(), time.Hour).Lock(t.Context(), "report")
		require.NoError(t, err)
		for _, n := range f.nodes {
			n.Refuse()
		}
		<-lock.(gocronLock).lock.Lost()
		require.ErrorIs(t, lock.Unlock(t.Context()), redlock.ErrLost)
		time.Sleep(time.Minute)
		for _, n := range f.nodes {
			n.Accept()
		}
		_, err = NewGocronLocker(f.newHost(), time.Hour).Lock(t.Context(), "report")
		require.ErrorIs(t, err, redlock.ErrHeld)
	})
}

func TestARunThatAnEarlyOneDisplacesIsLogged(t *testing.T) {
	forSchedulers(t, func(t *testing.T, f *fleet, start scheduler) {
		skips := logMessages(t)
		runNow := start(f, f.newHost(), time.Hour)
		time.Sleep(59 * time.Minute)
		runNow()
		time.Sleep(time.Hour + 2*time.Minute)
		require.Equal(t, []time.Duration{59 * time.Minute, 2 * time.Hour}, f.runsOf("report"))
		require.Len(t, skips, 1)
		require.Regexp(t, `run skipped.* job=\S*report holder=`, <-skips)
	})
}

// logMessages returns the lines of the default logger, until the test ends.
func logMessages(t *testing.T) lines {
	logged, before := make(lines, 100), log.Writer()
	log.SetOutput(logged)
	t.Cleanup(func() { log.SetOutput(before) })
	return logged
}

type lines chan string

func (l lines) Write(line []byte) (int, error) {
	l <- string(line)
	return len(line), nil
}

func TestGocronRunsQueuedJobsOnce(t *testing.T) {
	const jobs, ticks, interval = 5, 3, time.Minute
	inFleet(t, func(t *testing.T, f *fleet) {
		for range 2 {
			s, err := gocron.NewScheduler(gocron.WithLimitConcurrentJobs(1, gocron.LimitModeWait),
				gocron.WithDistributedLocker(NewGocronLocker(f.newHost(), interval)))
			require.NoError(t, err)
			defer s.Shutdown()
			for i := range jobs {
				_, err := s.NewJob(gocron.CronJob("* * * * *", false), gocron.NewTask(f.job(fmt.Sprint(i))), gocron.WithName(fmt.Sprint(i)))
				require.NoError(t, err)
			}
			s.Start()
		}
		time.Sleep(jobs * time.Second) // so long a tick takes if no host waits for the other
		for tick := range ticks {
			time.Sleep(interval)
			for i := range jobs {
				require.Len(t, f.runsOf(fmt.Sprint(i)), tick+1, "runs of job %d", i)
			}
		}
	})
}

func TestARunIsSkippedWithoutNodesOrInterval(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		pool := f.newHost()
		_, err := NewGocronLocker(pool, 0).Lock(t.Context(), "report")
		require.ErrorContains(t, err, "must be positive")
		for _, n := range f.nodes {
			n.Refuse()
		}
		_, err = NewGocronLocker(pool, time.Minute).Lock(t.Context(), "report")
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.Less(t, time.Since(f.began), time.Minute/4)
	})
}
