package worker

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/go-redsync/redsync/v4"
	redsyncredis "github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/integration/harness/judge"
	"github.com/redlock/redlock/redlocktest"
)

// redsyncLocker uses github.com/go-redsync/redsync as a careful reader of its documentation would.
// All settings are its defaults, except the node timeout, which is ours: its own is a twentieth of
// the TTL. Contexts really end calls. Extend comes at a third of the TTL, and again soon if it
// fails. Before each write, Until is compared with the clock, because Valid is deprecated in favour
// of that.
type redsyncLocker struct {
	rs      *redsync.Redsync
	clients []redis.UniversalClient
	prefix  string // of its keys
	rec     *redlocktest.Recorder
	history func() time.Duration
	ttl     time.Duration
	timeout time.Duration // also for Extend and Unlock, which have no timeout of their own
}

func newRedsync(a Assignment, rec *redlocktest.Recorder) (locker, error) {
	var clients []redis.UniversalClient
	for _, u := range a.Nodes {
		o, err := redis.ParseURL(u)
		if err != nil {
			return nil, err
		}
		o.ContextTimeoutEnabled = true
		clients = append(clients, redis.NewClient(o))
	}
	return redsyncOn(clients, rec, "redsync:", a.TTL, a.RedsyncTimeout), nil
}

func redsyncOn(clients []redis.UniversalClient, rec *redlocktest.Recorder, prefix string, ttl, timeout time.Duration) *redsyncLocker {
	var pools []redsyncredis.Pool
	for _, c := range clients {
		pools = append(pools, goredis.NewPool(c))
	}
	return &redsyncLocker{
		rs: redsync.New(pools...), clients: clients, prefix: prefix, rec: rec, history: redlocktest.NewHistory().Now, ttl: ttl, timeout: timeout,
	}
}

func (l *redsyncLocker) store(c *redis.Client) redlocktest.Store { return plainStore{c} }

func (l *redsyncLocker) close() error {
	var errs []error
	for _, c := range l.clients {
		errs = append(errs, c.Close())
	}
	l.rec.Add(redlocktest.Record{Kind: redlocktest.ClientEnded})
	return errors.Join(errs...)
}

// acquire takes only the first resource: redsync cannot lock several at once.
func (l *redsyncLocker) acquire(ctx context.Context, p plan) (hold, error) {
	began := l.history()
	m := l.rs.NewMutex(l.prefix+p.resources[0], redsync.WithExpiry(l.ttl), redsync.WithTries(1_000_000),
		redsync.WithTimeoutFactor(float64(l.timeout)/float64(l.ttl)))
	lock := m.LockContext
	if p.try {
		lock = m.TryLockContext
	}
	if err := lock(ctx); err != nil {
		text := err.Error()
		if _, taken := errors.AsType[*redsync.ErrTaken](err); taken {
			text = judge.Refusal + ": " + text
		}
		l.rec.Add(redlocktest.Record{Kind: redlocktest.Failed, Resources: p.resources[:1], Began: began, Text: text})
		return nil, err
	}
	h := &redsyncHold{
		l: l, m: m, plan: p, began: time.Now(), until: m.Until(), lost: make(chan struct{}), stop: make(chan struct{}),
	}
	h.add(redlocktest.Record{Kind: redlocktest.Acquired, Began: began, Deadline: h.deadline(h.until)})
	h.running.Go(h.keep)
	return h, nil
}

// redsyncHold extends a mutex of redsync and reports its loss.
type redsyncHold struct {
	l       *redsyncLocker // this group is set by acquire, then read-only
	m       *redsync.Mutex
	plan    plan
	began   time.Time
	lost    chan struct{}
	stop    chan struct{}
	running sync.WaitGroup

	calls sync.Mutex // held during Extend: a mutex of redsync is not safe for concurrent use
	mu    sync.Mutex // guards the field below
	until time.Time
}

func (h *redsyncHold) deadline(t time.Time) time.Duration { return h.l.history() + time.Until(t) }

func (h *redsyncHold) add(r redlocktest.Record) {
	r.Hold, r.Resources = h.m.Value(), h.plan.resources[:1]
	h.l.rec.Add(r)
}

// keep extends the lock every third of the TTL, and again soon after a failure, until the lock has
// expired.
func (h *redsyncHold) keep() {
	for {
		h.mu.Lock()
		until := h.until
		h.mu.Unlock()
		next := time.Until(until) - h.l.ttl*2/3
		if next < 0 {
			next = h.l.ttl / 20
		}
		if h.plan.lease > 0 || h.plan.maxHold > 0 && time.Since(h.began) > h.plan.maxHold {
			next = h.l.ttl
		}
		select {
		case <-h.stop:
			return
		case <-time.After(min(next, max(time.Until(until), 0))):
		}
		if !time.Now().Before(until) {
			text := "its lease is over by Until"
			if h.plan.lease > 0 || h.plan.maxHold > 0 {
				text = redlocktest.LeaseEnded
			}
			h.add(redlocktest.Record{Kind: redlocktest.Lost, Deadline: h.deadline(until), Text: text})
			close(h.lost)
			return
		}
		ctx, cancel := context.WithTimeout(context.Background(), h.l.timeout)
		_ = h.Extend(ctx)
		cancel()
	}
}

func (h *redsyncHold) Extend(ctx context.Context) error {
	h.calls.Lock()
	defer h.calls.Unlock()
	ctx, cancel := context.WithTimeout(ctx, h.l.timeout)
	defer cancel()
	if ok, err := h.m.ExtendContext(ctx); !ok {
		return cmp.Or(err, errors.New("not extended"))
	}
	until := h.m.Until()
	h.mu.Lock()
	h.until = until
	h.mu.Unlock()
	h.add(redlocktest.Record{Kind: redlocktest.Extended, Deadline: h.deadline(until)})
	return nil
}

func (h *redsyncHold) Check() bool {
	at := h.l.history()
	h.mu.Lock()
	valid := time.Now().Before(h.until)
	h.mu.Unlock()
	if valid {
		h.add(redlocktest.Record{At: at, Kind: redlocktest.Checked})
	}
	return valid
}

func (h *redsyncHold) Lost() <-chan struct{} { return h.lost }

func (h *redsyncHold) Unlock(context.Context) error {
	began := h.l.history()
	h.add(redlocktest.Record{At: began, Kind: redlocktest.Releasing})
	close(h.stop)
	h.running.Wait()
	h.calls.Lock()
	defer h.calls.Unlock()
	r := redlocktest.Record{Kind: redlocktest.Released, Began: began}
	err := h.unlock()
	if err != nil {
		r.Text = err.Error()
	}
	h.add(r)
	return err
}

func (h *redsyncHold) unlock() error {
	ctx, cancel := context.WithTimeout(context.Background(), h.l.timeout)
	defer cancel()
	if ok, err := h.m.UnlockContext(ctx); !ok {
		return cmp.Or(err, errors.New("not unlocked"))
	}
	return nil
}

// Write adds one to the counter, as redlocktest's RecordedLock does.
func (h *redsyncHold) Write(ctx context.Context, s redlocktest.Store) error {
	r := redlocktest.Record{Began: h.l.history(), Kind: redlocktest.Wrote}
	value, err := s.Increment(ctx, h.plan.resources[0], 0)
	r.Value = value
	if err != nil {
		r.Kind, r.Text, r.Value = redlocktest.WriteUnknown, err.Error(), 0
	}
	h.add(r)
	return err
}
