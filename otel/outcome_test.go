package redlockotel

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"
)

func TestOutcomes(t *testing.T) {
	bg := t.Context()
	pool, err := redlock.Open(redlocktest.Start(t, 3).URLs(),
		redlock.WithLogger(nil), redlock.WithNodeTimeout(7*time.Second))
	require.NoError(t, err)
	defer pool.Close()
	late, cancel := context.WithDeadline(bg, time.Now())
	defer cancel()
	_, tooLate := pool.Lock(late, "a") // no node was asked, so none is to blame
	cancelled, cancel := context.WithCancel(bg)
	cancel()
	_, left := pool.Lock(cancelled, "a")
	lock, err := pool.Lock(bg, "a")
	require.NoError(t, err)
	_, heldHere := pool.TryLock(bg, "a")
	heldTooLong := errors.Join(context.DeadlineExceeded, heldHere)
	_, within := pool.Lock(lock.Context(), "a")
	_ = pool.Close()
	_, closed := pool.Lock(bg, "a")
	for _, c := range []struct {
		err     error
		want    outcome
		isError bool
	}{
		{nil, "acquired", false}, {left, "cancelled", false}, {heldTooLong, "held", false}, {within, "other", true},
		{tooLate, "timeout", true}, {closed, "closed", true}, {errors.New("new"), "other", true},
		{redlock.ErrTooManyWaiters, "too_many_waiters", true}, {redlock.ErrHandoffSpent, "handoff_spent", true},
	} {
		require.Equal(t, c.want, outcomeOf(bg, c.err), "%v", c.err)
		require.Equal(t, c.isError, c.want.isError(), c.want)
	}
}

// spans is a tracer that sends the outcome of each span.
type spans struct {
	noop.Tracer
	outcomes chan string
}

func (s spans) Start(ctx context.Context, name string, opts ...trace.SpanStartOption) (context.Context, trace.Span) {
	config := trace.NewSpanStartConfig(opts...)
	attrs := attribute.NewSet(config.Attributes()...)
	result, _ := attrs.Value("redlock.outcome")
	s.outcomes <- result.AsString()
	return s.Tracer.Start(ctx, name)
}

func TestACallUnderALostLockIsNoCallerWhoHasLeft(t *testing.T) {
	for name, c := range map[string]struct {
		inner      string
		callerStay time.Duration
		want       string
	}{
		"the lock is lost while the call waits": {inner: "busy", callerStay: time.Hour, want: "lost"},
		"the call is for the lost lock":         {inner: "outer", callerStay: time.Hour, want: "lost"},
		"the caller leaves first":               {inner: "busy", callerStay: time.Second, want: "cancelled"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				telemetry, outcomes := New(), make(chan string, 3)
				telemetry.tracer = spans{outcomes: outcomes}
				pool, err := redlock.New(redlocktest.Start(t, 3).Clients(), redlock.WithLogger(nil), redlock.WithObserver(telemetry.Observer()))
				require.NoError(t, err)
				defer pool.Close()
				busy, err := pool.Lock(t.Context(), "busy")
				require.NoError(t, err)
				defer busy.Unlock(t.Context())
				caller, leave := context.WithCancel(t.Context())
				defer time.AfterFunc(c.callerStay, leave).Stop()

				err = pool.Do(caller, "outer", func(ctx context.Context) error {
					if c.inner == "outer" {
						<-ctx.Done()
					}
					_, err := pool.Lock(ctx, c.inner, redlock.WithNested())
					return err
				}, redlock.WithMaxHold(time.Minute))
				require.Equal(t, c.want == "cancelled", errors.Is(err, context.Canceled), err)
				require.Equal(t, []string{"acquired", "acquired", c.want}, []string{<-outcomes, <-outcomes, <-outcomes})
			})
		})
	}
}
