package rig

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

const (
	OnePoll  = time.Second            // the longest time between two polls if no message comes
	Promptly = 200 * time.Millisecond // far less than a poll, far more than a message takes
)

// QueueKey is the key of the queue for "a".
const QueueKey = "lock:redlock:queue:lock:a"

// Never is a WithRetry whose pauses never run out: only messages and the pool's poll wake the call.
var Never = redlock.WithRetry(365*24*time.Hour, 365*24*time.Hour)

// Waiter is a Lock call that waits.
type Waiter struct {
	Got chan *redlock.Lock
	At  time.Time // when Lock returned; read it after Got
	t   *testing.T
}

// StartWaiter makes a pool wait for "a". The call ends with the test.
func StartWaiter(t *testing.T, p *redlock.Pool, opts ...redlock.LockOption) *Waiter {
	t.Helper()
	before := p.Stats().Waiting
	w := &Waiter{t: t, Got: make(chan *redlock.Lock, 1)}
	go func() {
		l, err := p.Lock(t.Context(), "a", opts...)
		w.At = time.Now()
		if err != nil && t.Context().Err() == nil {
			IfSlow(t, err).Error(err)
		}
		w.Got <- l
	}()
	Until(t, "it waits", func() bool { return p.Stats().Waiting > before })
	return w
}

// Takes unlocks l, and checks that the waiter gets the lock within bound. It returns how long that
// took.
func (w *Waiter) Takes(l *redlock.Lock, bound time.Duration) time.Duration {
	w.t.Helper()
	began := time.Now()
	Succeeds(w.t, l.Unlock(bg))
	return w.Gets(began, bound)
}

// Gets checks that the waiter gets the lock within bound of the given time, and gives it back. It
// returns how long that took.
func (w *Waiter) Gets(began time.Time, bound time.Duration) time.Duration {
	w.t.Helper()
	select {
	case l := <-w.Got:
		require.NotNil(w.t, l)
		Succeeds(w.t, l.Unlock(bg))
	case <-time.After(Patience):
		w.t.Fatal("the waiter does not get the lock")
	}
	OnTime(w.t, w.At.Sub(began), bound, "the wake-up")
	return w.At.Sub(began)
}

// AwaitSubscribers waits until n pools are subscribed to every server for the messages that
// announce their turn.
func (r *Rig) AwaitSubscribers(n int) {
	r.t.Helper()
	Eventually(r.t, fmt.Sprint(n, " subscribed to every server"), func() error {
		for i, c := range r.Clients() {
			if names, err := c.PubSubChannels(bg, "*redlock:turn:@*").Result(); err != nil || len(names) != n {
				return fmt.Errorf("server %d: %v, %v", i, names, err)
			}
		}
		return nil
	})
}

// AwaitQueued waits until n pools are in the queues of at least so many servers. A server that was
// slow to answer a new pool may not have it in its queue.
func (r *Rig) AwaitQueued(n int64, servers int) {
	r.t.Helper()
	Until(r.t, fmt.Sprint(n, " in ", servers, " queues"), func() bool {
		return len(slices.DeleteFunc(r.Clients(), func(c *redis.Client) bool { return c.ZCard(bg, QueueKey).Val() != n })) >= servers
	})
}
