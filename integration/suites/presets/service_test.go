//go:build linux

package presets

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/harness"
	"github.com/redlock/redlock/integration/harness/judge"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// service is a workload that must keep its locks whatever happens. A rival tries to get them, and
// both make steady calls.
type service struct {
	holds int
	pause time.Duration // between the calls of each caller

	world *harness.World // this group is set by Start
	store *redlocktest.MemoryStore
	held  []*redlocktest.RecordedLock
	stop  func() // returns when all calls have ended

	served [2]atomic.Int64 // when the last call began in which each client got the contended lock

	mu       sync.Mutex // guards the fields below until Stop has returned
	calls    int
	failures []string
}

const contended = "contended"

func (s *service) Start(w *harness.World) {
	s.world, s.store = w, redlocktest.NewStore()
	owner, rival := w.Open("service", w.URLs), w.Open("rival", w.URLs)
	for i := range s.holds {
		l, err := owner.Lock(w.T.Context(), owner.Pool, fmt.Sprint("held:", i))
		require.NoError(w.T, err)
		s.held = append(s.held, l)
	}

	var callers sync.WaitGroup
	running, cancel := context.WithCancel(w.T.Context())
	s.stop = func() { cancel(); callers.Wait() }
	callers.Go(func() {
		s.repeat(running, func(ctx context.Context, n int) error { return s.try(ctx, owner, fmt.Sprint(judge.ProbePrefix, n)) })
	})
	callers.Go(func() {
		s.repeat(running, func(ctx context.Context, n int) error { return s.steal(ctx, rival, n%s.holds) })
	})
	for i, c := range []*harness.Client{owner, rival} {
		callers.Go(func() {
			s.repeat(running, func(ctx context.Context, _ int) error { return s.contend(ctx, c, &s.served[i]) })
		})
	}
}

func (s *service) Ready(since time.Duration) error {
	if time.Duration(min(s.served[0].Load(), s.served[1].Load())) < since {
		return errors.New("a client does not get the contended lock")
	}
	return nil
}

func (s *service) Stop() {
	s.stop()
	s.world.Final(contended, s.store.Value(contended))
	for _, l := range s.held {
		require.NoError(s.world.T, l.Unlock(s.world.T.Context()), "a held lock was lost")
	}
}

func (s *service) String() string {
	return fmt.Sprintf("a service that holds %d locks, and a rival", s.holds)
}

func (s *service) result() string {
	return fmt.Sprintf("%d of %d calls failed beside %d held locks", len(s.failures), s.calls, s.holds)
}

func (s *service) repeat(running context.Context, call func(ctx context.Context, n int) error) {
	for n := 0; harness.Sleep(running, s.pause); n++ {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		err := call(ctx, n)
		cancel()
		s.mu.Lock()
		if s.calls++; err != nil {
			s.failures = append(s.failures, err.Error())
		}
		s.mu.Unlock()
	}
}

func (s *service) try(ctx context.Context, c *harness.Client, resource string) error {
	l, err := c.TryLock(ctx, c.Pool, resource)
	if err != nil {
		return err
	}
	return l.Unlock(ctx)
}

// steal tries for a held lock. If it gets one, the history shows two owners.
func (s *service) steal(ctx context.Context, c *harness.Client, i int) error {
	if err := s.try(ctx, c, s.held[i].Resources()[0]); !errors.Is(err, redlock.ErrHeld) {
		return err
	}
	return nil
}

func (s *service) contend(ctx context.Context, c *harness.Client, served *atomic.Int64) error {
	began := s.world.History.Now()
	l, err := c.Lock(ctx, c.Pool, contended)
	if err != nil {
		return err
	}
	served.Store(int64(began))
	if time.Sleep(10 * time.Millisecond); l.Check() {
		err = l.Write(ctx, s.store)
	}
	return errors.Join(err, l.Unlock(ctx))
}
