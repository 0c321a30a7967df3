package harness

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/redlocktest"
)

const (
	heldLocks = 12
	// coveted is how many of a taker's leases others try for. The newest outlast the others, and an
	// old master has granted them.
	coveted   = 3
	sharedKey = "shared" // the resource for which clients wait
	tick      = 100 * time.Millisecond
)

// Contest is a workload of pools in the harness's process, which looks for locks that the servers
// have forgotten. Use a new one for each run.
//
//   - The holder keeps a dozen locks.
//   - The taker takes leases on new names. Nothing renews them, so it believes in them however soon
//     the servers forget them.
//   - The laggard does the same on a [Group], where it clings to an old master for a guard.
//   - The rival tries for all these locks. So does each newcomer, a short-lived client that knows
//     nothing of earlier masters.
//   - The holder and the taker also wait for one shared lock, to read or write under it.
type Contest struct {
	w             *World // this group is set by Start, then read-only
	store         *redlocktest.MemoryStore
	holder, rival *Client
	takers        []*taker // the taker, and the laggard if there is one
	stealEvery    time.Duration
	turnover      time.Duration // of newcomers
	stop          context.CancelFunc
	working       sync.WaitGroup // ends with stop

	// rivalTurn is held during each of the rival's rounds, so holding it keeps the rival quiet.
	rivalTurn sync.Mutex

	mu           sync.Mutex // guards the fields below, and taker.leases
	held         [heldLocks]*redlocktest.RecordedLock
	lastRival    time.Duration // when the rival's last round began
	lastNewcomer time.Duration // when the last newcomer began that has had a lock and a round
	cost         Cost          // of the present fault
}

type taker struct {
	*Client
	leases []lease // the newest, oldest first
}

type lease struct {
	*redlocktest.RecordedLock
	began time.Duration
}

// Start implements [Workload].
func (c *Contest) Start(w *World) {
	var ctx context.Context
	ctx, c.stop = context.WithCancel(w.T.Context())
	c.w, c.store, w.contest = w, redlocktest.NewStore(), c
	c.holder, c.rival, c.takers = c.open("holder", c.holderLag()), c.open("rival", 0), []*taker{{Client: c.open("taker", 0)}}
	c.stealEvery, c.turnover = w.TTL/10, min(w.TTL/3, 3*time.Second)
	repeat := func(every time.Duration, step func()) {
		c.working.Go(func() {
			for step(); Sleep(ctx, every); step() {
			}
		})
	}
	if allGroups(w.Nodes) {
		c.takers, c.stealEvery = append(c.takers, &taker{Client: c.open("laggard", w.Guard)}), w.TTL/40
		repeat(0, func() { c.comeAndGo(ctx) })
	}
	for i := range heldLocks {
		repeat(tick, func() { c.hold(ctx, i) })
	}
	for _, t := range c.takers {
		repeat(3*tick, func() { c.take(ctx, t) }) // so often that it meets each pause
	}
	repeat(w.TTL/10, func() { c.contend(ctx, c.holder) })
	repeat(w.TTL/10, func() { c.contend(ctx, c.takers[0].Client) })
	repeat(c.stealEvery, func() { c.challenge(ctx) })
	repeat(c.turnover, func() { c.arrive(ctx) })
}

// Ready returns nil if all nodes vote and have the held locks and the newest leases, and others
// have tried for these.
func (c *Contest) Ready(since time.Duration) error {
	for _, client := range []*Client{c.holder, c.takers[0].Client} {
		if client.votes() < len(c.w.Nodes) {
			return fmt.Errorf("the %s's nodes: %+v", client.Name(), client.Pool.Stats().Nodes)
		}
	}
	for _, t := range c.takers {
		if l := c.newest(t); l.began < since || !c.onAllNodes(l.RecordedLock) {
			return fmt.Errorf("the %s has no new lease on all nodes: %+v", t.Name(), t.Pool.Stats().Nodes)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case slices.ContainsFunc(c.held[:], func(l *redlocktest.RecordedLock) bool { return !c.onAllNodes(l) }):
		return errors.New("a held lock is not on all nodes")
	case c.lastRival < since:
		return errors.New("the rival has not tried")
	case c.lastNewcomer < since:
		return errors.New("no newcomer has had a lock")
	}
	return nil
}

// Stop implements [Workload].
func (c *Contest) Stop() {
	c.stop()
	c.working.Wait()
	for _, resource := range []string{sharedKey, heldName(0)} {
		c.w.Final(resource, c.store.Value(resource))
	}
}

// open returns a client that stands for a process. On groups, its DNS cache is out of date by lag.
func (c *Contest) open(name string, lag time.Duration) *Client {
	if n, ok := c.w.Nodes[0].(*slotNode); ok {
		return c.w.Attach(name, []redis.UniversalClient{n.client()}, redlock.WithClusterVotes(len(c.w.Nodes)))
	}
	if !allGroups(c.w.Nodes) {
		return c.w.Open(name, c.w.URLs)
	}
	var conns []redis.UniversalClient
	for _, n := range c.w.Nodes {
		conns = append(conns, n.(*Group).client(lag))
	}
	return c.w.Attach(name, conns)
}

func allGroups(nodes []Node) bool {
	return !slices.ContainsFunc(nodes, func(n Node) bool { return !hasReplicas(n) })
}

func (c *Contest) holderLag() time.Duration { return c.w.Failover / 3 }

func heldName(i int) string { return fmt.Sprint("held-", i) }

// hold keeps a lock until it is lost. It writes under the first one.
func (c *Contest) hold(ctx context.Context, i int) {
	l := c.must(ctx)(c.holder.Lock(ctx, c.holder.Pool, heldName(i)))
	if l == nil {
		return
	}
	defer unlock(l)
	c.note(func() { c.held[i] = l })
	for i == 0 && l.Check() && Sleep(ctx, tick) {
		_ = l.Write(ctx, c.store) // the history has the outcome
	}
	select {
	case <-l.Lost():
	case <-ctx.Done():
	}
}

func (c *Contest) take(ctx context.Context, t *taker) {
	began := c.w.History.Now()
	if l := c.must(ctx)(t.Lock(ctx, t.Pool, fmt.Sprint(t.Name(), "-", began), redlock.WithLease(c.w.TTL))); l != nil {
		c.note(func() {
			c.cost.Pause = max(c.cost.Pause, c.w.History.Now()-began)
			t.leases = append(t.leases[max(0, len(t.leases)+1-coveted):], lease{l, began})
		})
	}
}

func (c *Contest) contend(ctx context.Context, client *Client) {
	reads, lock := rand.IntN(4) == 0, client.Lock
	if reads {
		lock = client.RLock
	}
	if l := c.must(ctx)(lock(ctx, client.Pool, sharedKey)); l != nil {
		defer unlock(l)
		if Sleep(ctx, c.w.TTL/40) && l.Check() && !reads {
			_ = l.Write(ctx, c.store)
		}
	}
}

// challenge is one round of the rival.
func (c *Contest) challenge(ctx context.Context) {
	c.rivalTurn.Lock()
	defer c.rivalTurn.Unlock()
	began := c.w.History.Now()
	c.steal(ctx, c.rival)
	c.note(func() { c.lastRival = began })
}

// comeAndGo is a newcomer that keeps trying for the locks of others. So one of them begins soon
// after each promotion.
func (c *Contest) comeAndGo(ctx context.Context) {
	began := c.w.History.Now()
	client := c.open(fmt.Sprint("passer-", began), 0)
	defer c.working.Go(client.Close) // that takes seconds if a master is away
	for c.w.History.Now() < began+c.turnover && Sleep(ctx, c.stealEvery) {
		c.steal(ctx, client)
	}
}

// arrive is a newcomer that waits for a first lock, and then tries for the locks of others once.
func (c *Contest) arrive(ctx context.Context) {
	began := c.w.History.Now()
	client := c.open(fmt.Sprint("newcomer-", began), 0)
	defer c.working.Go(client.Close)
	if l := c.must(ctx)(client.Lock(ctx, client.Pool, client.Name())); l != nil {
		defer unlock(l)
		c.note(func() { c.cost.FirstPause = max(c.cost.FirstPause, c.w.History.Now()-began) })
		c.steal(ctx, client)
		c.note(func() { c.lastNewcomer = began })
	}
}

// steal tries for the locks of others, all at once: a node that has forgotten locks may grant them
// for a moment only.
func (c *Contest) steal(ctx context.Context, thief *Client) {
	names := []string{heldName(0), heldName(1)}
	c.note(func() {
		for _, t := range c.takers {
			for _, l := range t.leases {
				names = append(names, l.Resources()[0])
			}
		}
	})
	_ = concurrently(len(names), func(i int) error { // the history has the outcomes
		l, err := thief.TryLock(ctx, thief.Pool, names[i])
		if err != nil {
			return err
		}
		defer unlock(l)
		return l.Write(ctx, c.store)
	})
}

// must returns a function that takes the result of a Lock. Lock waits out every fault, so an error
// fails the test unless ctx has ended.
func (c *Contest) must(ctx context.Context) func(*redlocktest.RecordedLock, error) *redlocktest.RecordedLock {
	return func(l *redlocktest.RecordedLock, err error) *redlocktest.RecordedLock {
		if err != nil && ctx.Err() == nil {
			c.w.T.Errorf("Lock has given up: %v", err)
		}
		return l
	}
}

// newest returns a taker's last lease. It is zero before the first.
func (c *Contest) newest(t *taker) (l lease) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(t.leases) > 0 {
		l = t.leases[len(t.leases)-1]
	}
	return l
}

func (c *Contest) onAllNodes(l *redlocktest.RecordedLock) bool {
	return l != nil && l.Valid() && l.Margin() >= (len(c.w.Nodes)-1)/2
}

func (c *Contest) note(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
}

// votes returns how many nodes vote for the client.
func (c *Client) votes() (n int) {
	for _, node := range c.Pool.Stats().Nodes {
		if node.Votes {
			n++
		}
	}
	return n
}

// unlock leaves the outcome to the history.
func unlock(l *redlocktest.RecordedLock) { _ = l.Unlock(context.Background()) }
