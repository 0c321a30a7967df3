package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/redlocktest"
)

const (
	heldLocks = 12
	stolen    = 4        // how many leases others try for. The newest outlast the others, and an old master has granted them
	shared    = "shared" // the resource for which all clients wait
)

// keyspace is the clients of one prefix, and their history.
type keyspace struct {
	// Set before start returns, then read-only.
	scene   *scene
	votes   int
	prefix  string
	slot    int // the one that faults hit
	history *redlocktest.History
	store   *redlocktest.MemoryStore
	holder  *client
	taker   *client

	rounds atomic.Int64 // how often a new process has tried for the locks of others

	mu     sync.Mutex // guards the fields below
	held   [heldLocks]*redlocktest.RecordedLock
	leases []lease       // the taker's that may be valid, oldest first
	pause  time.Duration // the longest wait for a free lock since the last call of takePauses
	first  time.Duration // the same for the first lock of a new process
}

type lease struct {
	*redlocktest.RecordedLock
	began time.Time
}

// client stands for a process: it has its own pool, and its own order of seeds.
type client struct {
	*redlocktest.Recorder
	pool    *redlock.Pool
	cluster *redis.ClusterClient
}

func (k *keyspace) newClient(name string) *client {
	o := k.scene.Options()
	rand.Shuffle(len(o.Addrs), func(i, j int) { o.Addrs[i], o.Addrs[j] = o.Addrs[j], o.Addrs[i] })
	c := &client{Recorder: k.history.Client(name), cluster: redis.NewClusterClient(o)}
	observer := c.Observer()
	withReason := func(e redlock.Event) {
		c.Add(redlocktest.Record{Kind: redlocktest.NodeEvent, Node: e.Node, Text: fmt.Sprint(e.Name, ": ", e.Err)})
	}
	observer.NodeLost, observer.VoteLost = withReason, withReason
	var err error
	c.pool, err = redlock.NewUniversal([]redis.UniversalClient{c.cluster}, k.scene.options(redlock.WithClusterVotes(k.votes),
		redlock.WithKeyPrefix(k.prefix), redlock.WithObserver(observer), redlock.WithLabel(name))...)
	if err != nil {
		panic(err) // the options are constants
	}
	return c
}

func (c *client) close() {
	_ = c.Close(c.pool)
	_ = c.cluster.Close()
}

// start makes all clients work until ctx ends, and then closes them.
func (k *keyspace) start(ctx context.Context, working *sync.WaitGroup) {
	k.holder, k.taker = k.newClient("holder"), k.newClient("taker")
	working.Go(func() {
		var loops sync.WaitGroup
		repeat := func(every time.Duration, step func()) {
			loops.Go(func() {
				for ; ctx.Err() == nil; sleep(ctx, every) {
					step()
				}
			})
		}
		ttl := k.scene.ttl
		for i := range heldLocks {
			repeat(tick, func() { k.hold(ctx, i) })
		}
		repeat(3*tick, func() { k.take(ctx) }) // so often that it meets each pause
		repeat(min(ttl/3, 3*time.Second), func() { k.comeAndGo(ctx, &loops) })
		for _, c := range []*client{k.holder, k.taker} {
			repeat(ttl/5, func() { k.steal(ctx, c) })
			repeat(ttl/10, func() { k.contend(ctx, c) })
		}
		k.holder.MeasureDelay(ctx) // until ctx ends
		loops.Wait()
		k.holder.close()
		k.taker.close()
	})
}

// hold keeps a lock until it is lost.
func (k *keyspace) hold(ctx context.Context, i int) {
	l := k.lock(ctx, k.holder, fmt.Sprint("held-", i))
	if l == nil {
		return
	}
	defer unlock(l)
	k.mu.Lock()
	k.held[i] = l
	k.mu.Unlock()
	select {
	case <-l.Lost():
	case <-ctx.Done():
	}
}

// take takes a lease on a new name. Nothing renews it, so its holder believes in it however soon the servers forget it.
func (k *keyspace) take(ctx context.Context) {
	began := time.Now()
	l := k.lock(ctx, k.taker, fmt.Sprint("lease-", began.UnixNano()), redlock.WithLease(k.scene.ttl))
	if l == nil {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.pause = max(k.pause, time.Since(began))
	k.leases = append(slices.DeleteFunc(k.leases, func(l lease) bool { return !l.Valid() }), lease{l, began})
}

// steal tries for the locks of others, all at once: a node that has forgotten locks may grant them for a moment only.
func (k *keyspace) steal(ctx context.Context, c *client) {
	var names []string
	if c != k.holder {
		names = append(names, "held-0", "held-1")
	}
	if c != k.taker {
		k.mu.Lock()
		for _, l := range k.leases[max(0, len(k.leases)-stolen):] {
			names = append(names, l.Resources()[0])
		}
		k.mu.Unlock()
	}
	var tries sync.WaitGroup
	for _, name := range names {
		tries.Go(func() {
			if l, err := c.TryLock(ctx, c.pool, name); err == nil {
				unlock(l)
			}
		})
	}
	tries.Wait()
}

// comeAndGo is a short process, which knows nothing of earlier masters. It steals as soon as it has had a first lock.
func (k *keyspace) comeAndGo(ctx context.Context, closing *sync.WaitGroup) {
	began := time.Now()
	c := k.newClient(fmt.Sprint("newcomer-", began.UnixNano()))
	defer closing.Go(c.close)
	if l := k.lock(ctx, c, c.Name()); l != nil {
		k.mu.Lock()
		k.first = max(k.first, time.Since(began))
		k.mu.Unlock()
		k.steal(ctx, c)
		unlock(l)
		k.rounds.Add(1)
	}
}

// contend waits for the shared lock, and reads or writes under it.
func (k *keyspace) contend(ctx context.Context, c *client) {
	reads, lock := rand.IntN(4) == 0, c.Lock
	if reads {
		lock = c.RLock
	}
	l, err := lock(ctx, c.pool, shared)
	if err != nil {
		k.failed(ctx, c, err)
		return
	}
	defer unlock(l)
	sleep(ctx, k.scene.ttl/40)
	if l.Check() && !reads {
		_ = l.Write(ctx, k.store) // the history has the outcome
	}
}

// lock waits for a lock. It returns nil if that fails.
func (k *keyspace) lock(ctx context.Context, c *client, name string, opts ...redlock.LockOption) *redlocktest.RecordedLock {
	l, err := c.Lock(ctx, c.pool, name, opts...)
	if err != nil {
		k.failed(ctx, c, err)
		return nil
	}
	return l
}

// failed fails the test unless it is over: Lock waits out every fault.
func (k *keyspace) failed(ctx context.Context, c *client, err error) {
	if ctx.Err() == nil {
		k.scene.t.Errorf("%d votes: %s: %v", k.votes, c.Name(), err)
	}
}

// calm returns nil if all nodes vote, and the held locks and a lease that was asked for after since are on all of them.
func (k *keyspace) calm(since time.Time) error {
	for _, c := range []*client{k.holder, k.taker} {
		if voting(c.pool) < k.votes {
			return fmt.Errorf("the %s's nodes: %+v", c.Name(), c.pool.Stats().Nodes)
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.leases) == 0 || k.leases[len(k.leases)-1].began.Before(since) {
		return fmt.Errorf("no new lease; the taker's nodes: %+v", k.taker.pool.Stats().Nodes)
	}
	for i, l := range append(k.held[:], k.leases[len(k.leases)-1].RecordedLock) {
		if l == nil || !l.Valid() || l.Margin() < k.votes/2 {
			return fmt.Errorf("lock %d is not on all nodes", i)
		}
	}
	return nil
}

func (k *keyspace) holding() [heldLocks]*redlocktest.RecordedLock {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.held
}

// takePauses returns the longest waits for a free lock, and starts to measure anew.
func (k *keyspace) takePauses() (pause, first time.Duration) {
	k.mu.Lock()
	defer k.mu.Unlock()
	pause, first, k.pause, k.first = k.pause, k.first, 0, 0
	return pause, first
}

// unlock leaves the outcome to the history.
func unlock(l *redlocktest.RecordedLock) { _ = l.Unlock(context.Background()) }

func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
