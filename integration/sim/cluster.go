package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/peer"
)

// Schedules on a Redis Cluster have a smaller world of their own: one fake cluster, pools with default settings, exclusive locks, and a
// check of owners and fences.

const (
	// clusterSeeds is the first seed of these schedules.
	clusterSeeds uint64 = 1e18
	// clustered is their class.
	clustered class = "cluster"
	// clusterTime is how long the faults go on.
	clusterTime = 5 * time.Minute
	// clusterHealed is how long after the last fault a lock must be available: an election, a wait, and a key that outlasts it.
	clusterHealed = 2 * time.Minute
)

var clusterResources = []string{"a", "b"}

// clusterWorld is one schedule on a cluster.
type clusterWorld struct {
	*peer.Cluster
	seed  uint64
	votes int
	sites []*peer.Site // one for each client
	epoch time.Time
	trace *trace

	ctx     context.Context // ends with the faults
	running sync.WaitGroup  // clients, and the ends of faults

	mu     sync.Mutex // guards the fields below, and clock.Simulate
	stats  *Stats
	owners map[string]*redlock.Lock // the last of each resource
	found  []Violation
}

// runCluster plays a schedule. It has to be called in a bubble of testing/synctest.
func runCluster(seed uint64, stats *Stats, tr *trace) []Violation {
	r := rand.New(rand.NewPCG(seed, actorPlan<<32))
	masters := pick(r, []int{3, 3, 3, 4, 5})
	w := &clusterWorld{Cluster: peer.NewCluster(1, masters, pick(r, []int{1, 1, 2})), seed: seed, votes: pick(r, []int{1, 1, 3}),
		epoch: time.Now(), trace: tr, stats: stats, owners: map[string]*redlock.Lock{}}
	defer w.Stop()
	timeout := pick(r, []time.Duration{5 * time.Second, 15 * time.Second, 15 * time.Second, 5 * time.Minute})
	w.SetNodeTimeout(timeout)
	w.SetPingInterval(pick(r, []time.Duration{time.Second, min(timeout/2, 7500*time.Millisecond)}))
	w.logf("%d masters, %d servers, %d votes, cluster-node-timeout %v", masters, len(w.Members), w.votes, timeout)
	stats.Classes[class(fmt.Sprintf("%s, votes=%d", clustered, w.votes))]++

	// 1. Found the keyspace. Then clients work while things break.
	w.requireLock()
	var stop context.CancelFunc
	w.ctx, stop = context.WithTimeout(context.Background(), clusterTime)
	defer stop()
	for i := range 4 {
		site, draws := w.NewSite(), rand.New(rand.NewPCG(seed, actorWorker<<32|uint64(i)))
		w.sites = append(w.sites, site)
		w.running.Go(func() { w.work(fmt.Sprint("c", i), site, draws, i == 3) })
	}
	newClusterNemesis(w).run()
	w.running.Wait()

	// 2. All faults are over.
	w.requireLock()
	stats.Simulated += time.Since(w.epoch)
	stats.Schedules++
	return w.found
}

func (w *clusterWorld) newPool(name string, site *peer.Site) *redlock.Pool {
	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: w.Addrs(), Dialer: site.Dial,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}})
	defer client.Close()
	tell := func(e redlock.Event) { w.logf("%s: %s %s %v", name, e.Name, e.Node, e.Err) }
	w.mu.Lock()
	defer w.mu.Unlock()
	clock.Simulate = virtualClocks
	defer func() { clock.Simulate = nil }()
	p, err := redlock.NewUniversal([]redis.UniversalClient{client}, redlock.WithClusterVotes(w.votes), redlock.WithLabel(name),
		redlock.WithLogger(nil), redlock.WithObserver(redlock.Observer{VoteLost: tell, VoteBack: tell, Lost: tell}))
	if err != nil {
		panic(err)
	}
	return p
}

func virtualClocks() clock.Source {
	epoch := time.Now()
	return clock.Source{Missed: new(atomic.Int64), Wall: time.Now, Boot: func() time.Duration { return time.Since(epoch) }}
}

// requireLock checks that a new process gets a lock.
func (w *clusterWorld) requireLock() {
	p := w.newPool("probe", w.NewSite())
	defer p.Close()
	ctx, cancel := context.WithTimeout(context.Background(), clusterHealed)
	defer cancel()
	if _, err := p.Lock(ctx, "probe"); err != nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.reportLocked(ruleHeals, "%v", err)
	}
}

// work takes and holds locks until the time is up. A client that is short-lived starts a process for each try.
func (w *clusterWorld) work(name string, site *peer.Site, r *rand.Rand, shortLived bool) {
	for w.ctx.Err() == nil {
		p := w.newPool(name, site)
		for again := true; again; again = !shortLived && w.ctx.Err() == nil {
			w.tryAndHold(name, p, r)
			w.sleep(between(r, 0, 4*time.Second))
		}
		_ = p.Close()
		w.sleep(between(r, 0, 20*time.Second))
	}
}

func (w *clusterWorld) tryAndHold(name string, p *redlock.Pool, r *rand.Rand) {
	resource, hold := pick(r, clusterResources), between(r, 0, pick(r, []time.Duration{time.Second, 2 * time.Minute}))
	l, err := p.TryLock(w.ctx, resource)
	if err != nil {
		w.stats.failed()
		return
	}
	w.acquired(name, resource, l)
	select {
	case <-time.After(hold):
	case <-w.ctx.Done():
	case <-l.Lost():
		w.mu.Lock()
		w.stats.Lost++
		w.mu.Unlock()
	}
	w.logf("%s unlocks %s: %v", name, resource, l.Unlock(context.Background()))
}

// acquired checks a new owner against the last one. A lock never becomes valid again, so that covers all earlier ones.
func (w *clusterWorld) acquired(name, resource string, l *redlock.Lock) {
	w.logf("%s owns %s, fence %d", name, resource, l.Fence())
	w.mu.Lock()
	defer w.mu.Unlock()
	switch last := w.owners[resource]; {
	case last == nil:
	case last.Valid():
		w.reportLocked(ruleOwners, "%s got %s while fence %d is valid", name, resource, last.Fence())
	case last.Fence() >= l.Fence():
		w.reportLocked(ruleFence, "%s got %s with %d after %d", name, resource, l.Fence(), last.Fence())
	}
	w.owners[resource] = l
	w.stats.Acquired++
}

func (w *clusterWorld) reportLocked(rule, format string, args ...any) {
	v := Violation{Seed: w.seed, Rule: rule, At: time.Since(w.epoch), Text: fmt.Sprintf(format, args...)}
	w.logf("VIOLATION %v", v)
	w.found = append(w.found, v)
}

// sleep returns after d, or when the time is up.
func (w *clusterWorld) sleep(d time.Duration) {
	select {
	case <-time.After(d):
	case <-w.ctx.Done():
	}
}

func (w *clusterWorld) logf(format string, args ...any) {
	if w.trace != nil {
		w.trace.add(time.Since(w.epoch), fmt.Sprintf(format, args...))
	}
}
