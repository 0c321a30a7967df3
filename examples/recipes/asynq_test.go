package recipes

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hibiken/asynq"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// Each lock is lost after a while. So the schedulers must follow each other.
func TestOneAsynqSchedulerAtATimeEnqueuesTasks(t *testing.T) {
	t.Parallel()
	server := asynq.RedisClientOpt{Addr: redlocktest.Start(t, 1).Node(0).Addr()}
	var schedulers atomic.Int32
	enqueued := make(chan int32, 100) // the number of the scheduler
	newScheduler := func() (*asynq.Scheduler, error) {
		n := schedulers.Add(1)
		s := asynq.NewScheduler(server, &asynq.SchedulerOpts{LogLevel: asynq.ErrorLevel, PostEnqueueFunc: func(_ *asynq.TaskInfo, err error) {
			if err == nil {
				enqueued <- n
			}
		}})
		_, err := s.Register("@every 1s", asynq.NewTask("report", nil))
		return s, err
	}

	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error)
	hosts := newHosts(t, redlock.WithMaxHold(4500*time.Millisecond)) // a third of it is the grace
	for _, pool := range hosts {
		go func() { ended <- RunAsynqScheduler(ctx, pool, "asynq", newScheduler) }()
	}
	order := []int32{<-enqueued}
	for order[0] == order[len(order)-1] {
		order = append(order, <-enqueued)
	}
	for range 3 {
		order = append(order, <-enqueued)
	}
	stop()
	for range hosts {
		require.NoError(t, <-ended)
	}
	require.IsNonDecreasing(t, order)
}

// The first scheduler cannot be created, and one task of the second can never be enqueued again.
func TestAsynqEnqueuesTasksAfterAFailureAndBesideATaskThatFails(t *testing.T) {
	t.Parallel()
	server := asynq.RedisClientOpt{Addr: redlocktest.Start(t, 1).Node(0).Addr()}
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	var created, refused atomic.Int32
	var enqueued atomic.Bool // after a refusal
	err := RunAsynqScheduler(ctx, newHosts(t)[0], "asynq", func() (*asynq.Scheduler, error) {
		if created.Add(1) == 1 {
			return nil, errDatabase
		}
		s := asynq.NewScheduler(server, &asynq.SchedulerOpts{LogLevel: asynq.ErrorLevel, PostEnqueueFunc: func(_ *asynq.TaskInfo, err error) {
			if err != nil {
				refused.Add(1)
			} else if refused.Load() > 0 {
				enqueued.Store(true)
				stop()
			}
		}})
		_, errBad := s.Register("@every 1s", asynq.NewTask("duplicate", nil), asynq.TaskID("the same"))
		_, errGood := s.Register("@every 1s", asynq.NewTask("report", nil))
		return s, errors.Join(errBad, errGood)
	})
	require.NoError(t, err)
	require.True(t, enqueued.Load())
}
