package drill

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/hook"
	"github.com/redlock/redlock/internal/target"
	"github.com/redlock/redlock/redlocktest"
)

// client is one of the clients in a scenario. They share nothing but the nodes.
type client struct {
	name   string
	quiet  bool // its events are not shown
	pool   *redlock.Pool
	record *redlocktest.Recorder
	links  []*redlocktest.Proxy // one to each node
	events []redlock.Event      // only the scenario's goroutine uses them

	stop      func() // ends MeasureDelay
	measuring sync.WaitGroup
}

// newClient makes a client. A proxy in front of each node can break its connections without
// touching the node.
func (s *scenarioRun) newClient(name string, quiet bool, more ...redlock.Option) (*client, error) {
	c := &client{name: name, quiet: quiet, record: s.history.Client(name)}
	s.clients = append(s.clients, c)
	var nodes []target.Target
	for i := range s.nodes.Len() {
		link, err := redlocktest.NewProxy("")
		if err != nil {
			return nil, err
		}
		c.links = append(c.links, link)
		nodes = append(nodes, behind(link, s.nodes.Target(i)))
	}
	var err error
	s.keyspaces[s.keyspace] = s.resource
	opts := append(s.keyspace.options(), redlock.WithTTL(s.ttl), redlock.WithLabel(label(name)),
		redlock.WithObserver(withListener(c.record.Observer(), func(ev redlock.Event) {
			select {
			case s.events <- clientEvent{c, ev}:
			default: // the scenario has ended, and nobody reads events
			}
		})))
	if c.pool, err = hook.Library.NewPool(nodes, slices.Concat(opts, s.nodeTimeout.options(), s.opts, more)...); err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	c.stop = stop
	c.measuring.Go(func() { c.record.MeasureDelay(ctx) })
	return c, nil
}

// behind returns t with its connections behind a link. A slot also looks for its master through its
// own link, so a fault stays with one node, even if slots share a master or move.
func behind(l *link, t target.Target) target.Target {
	through := func(direct *redis.Options) *redis.Options {
		o := *direct
		o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			server, err := direct.Dialer(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return l.Intercept(server)
		}
		return &o
	}
	t.Options = through(t.Options)
	if direct := t.Cluster; direct != nil {
		linked := *direct
		linked.Options = func(addr string) *redis.Options { return through(direct.Options(addr)) }
		t.Cluster = &linked
	}
	return t
}

func label(name string) string { return "drill " + name }

// close closes the client. If it cannot release a lock because nodes are away, that lock expires.
func (c *client) close() {
	if c.pool != nil {
		_ = c.record.Close(c.pool)
		c.stop()
		c.measuring.Wait()
	}
	for _, l := range c.links {
		_ = l.Close()
	}
}

// withListener returns an observer that calls o and hear. hear gets no events about single rounds.
func withListener(o redlock.Observer, hear func(redlock.Event)) redlock.Observer {
	join := func(f func(redlock.Event)) func(redlock.Event) {
		return func(ev redlock.Event) {
			if f != nil {
				f(ev)
			}
			hear(ev)
		}
	}
	o.Renewed, o.RenewalFailed, o.Degraded, o.Restored = join(o.Renewed), join(o.RenewalFailed), join(o.Degraded), join(o.Restored)
	o.Lost, o.NodeLost, o.NodeBack = join(o.Lost), join(o.NodeLost), join(o.NodeBack)
	o.VoteLost, o.VoteBack, o.ClockStepped = join(o.VoteLost), join(o.VoteBack), join(o.ClockStepped)
	o.Warning = join(o.Warning)
	return o
}

// waitReady waits until all nodes have a vote for each client. Scenarios break nothing before that.
func (s *scenarioRun) waitReady(clients ...*client) error {
	if err := s.checkReachable(s.ctx); err != nil {
		return err
	}
	if err := s.checkAccess(); err != nil {
		return err
	}
	s.lookAtServers(s.stopped) // before the first fault, to tell later what has changed
	var why string
	ok := s.waitFor("all nodes to vote", s.patience()+5*time.Second, func() bool {
		for _, c := range clients {
			if lock, err := c.pool.TryLock(s.ctx, s.resource+"-ready"); err == nil {
				_ = lock.Unlock(s.ctx)
			} else if why = s.describe(err, ": ", "; "); !errors.Is(err, redlock.ErrHeld) {
				return false
			}
			for _, n := range c.pool.Stats().Nodes {
				if n.Down != "" || !n.Connected || !n.Votes {
					why = n.Node + ": " + n.Down + n.NoVote
					return false
				}
			}
		}
		return true
	})
	s.waitFor("pending events", time.Second, func() bool { return len(s.events) == 0 })
	s.connected = true
	if ok && s.allVoted == 0 {
		s.allVoted = s.history.Now()
	}
	if !ok && s.ctx.Err() == nil {
		return fmt.Errorf("the drill has not begun, because not all nodes answer and have a vote: %s", s.names.Replace(why))
	}
	return nil
}

// acquire takes the lock for c.
func (s *scenarioRun) acquire(c *client) (*redlocktest.RecordedLock, error) {
	if s.ctx.Err() != nil {
		return nil, errEnded
	}
	began := time.Now()
	s.step(c.name+" locks", "%s", s.resource)
	lock, err := s.waitForLock(c, "the lock", s.patience())
	if err != nil {
		s.timeline.event(time.Now(), red, "not acquired", "%s", s.explain(err))
		return nil, errEnded
	}
	s.timeline.event(time.Now(), green, "acquired", "%s, fence %d", acquiredText(began, lock), lock.Fence())
	return lock, nil
}

// waitForLock takes the lock for c, unless the time is over first. It shows no events meanwhile.
func (s *scenarioRun) waitForLock(c *client, what string, within time.Duration) (*redlocktest.RecordedLock, error) {
	ctx, cancel := context.WithTimeout(s.ctx, within)
	defer cancel()
	defer s.timeline.await(what, within)()
	return c.record.Lock(ctx, c.pool, s.resource)
}

// acquiredText says how long it took to acquire a lock, and how long it is valid.
func acquiredText(began time.Time, lock *redlocktest.RecordedLock) string {
	return fmt.Sprintf("after %.1f ms, valid for %s", milliseconds(time.Since(began)), ms(time.Until(lock.ValidUntil())))
}

// acquireFully takes the lock for c, and waits until all nodes have it.
func (s *scenarioRun) acquireFully(c *client) (*redlocktest.RecordedLock, error) {
	lock, err := s.acquire(c)
	if err != nil {
		s.promise("acquire", "a free lock is acquired", false)
		return nil, err
	}
	full := s.waitFor("all nodes to hold the lock", s.ttl, func() bool { return s.isEverywhere(lock) })
	s.promise("acquire", "a free lock is acquired on all nodes", full)
	if !full {
		return nil, errEnded
	}
	return lock, nil
}

// release releases the lock.
func (s *scenarioRun) release(c *client, lock *redlocktest.RecordedLock) bool {
	s.step(c.name+" unlocks", "")
	return s.unlock(lock)
}

// handOver ends a scenario in which A still has the lock: A releases it, and B gets it.
func (s *scenarioRun) handOver(a, b *client, lock *redlocktest.RecordedLock) {
	ok := s.release(a, lock)
	next, err := s.acquire(b)
	ok = err == nil && s.release(b, next) && ok
	s.promise("next", "after the release, the next client gets the lock", ok)
}

// contender tries to get the lock again and again, in its own goroutine. stop ends that goroutine
// and waits for it.
type contender struct {
	cancel context.CancelFunc
	done   sync.WaitGroup

	mu        sync.Mutex // guards the fields below
	tries     int
	successes []time.Time // when it got the lock
}

// startContender lets c try until the contender is stopped.
func (s *scenarioRun) startContender(c *client) *contender {
	ctx, cancel := context.WithCancel(s.ctx)
	r := &contender{cancel: cancel}
	pause := max(20*time.Millisecond, s.ttl/60)
	r.done.Go(func() {
		for ctx.Err() == nil {
			lock, err := c.record.TryLock(ctx, c.pool, s.resource)
			r.mu.Lock()
			if r.tries++; err == nil {
				r.successes = append(r.successes, time.Now())
			}
			r.mu.Unlock()
			if err == nil {
				_ = lock.Unlock(ctx)
			}
			select {
			case <-ctx.Done():
			case <-time.After(pause):
			}
		}
	})
	s.timeline.row(time.Now(), bold, c.name+" tries", "for the same lock, again and again")
	return r
}

func (r *contender) stop() {
	r.cancel()
	r.done.Wait()
}

// firstSuccess returns when it first got the lock, and the number of tries so far.
func (r *contender) firstSuccess() (at time.Time, tries int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.successes) > 0 {
		at = r.successes[0]
	}
	return at, r.tries
}

// succeededAfter returns whether it got the lock after the given time.
func (r *contender) succeededAfter(since time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(r.successes, func(at time.Time) bool { return at.After(since) })
}

// hasEventSince returns whether an event after the first n satisfies want.
func (c *client) hasEventSince(n int, want func(redlock.Event) bool) bool {
	return slices.ContainsFunc(c.events[n:], want)
}

// hasVote returns whether node i has a vote, as far as the client knows.
func (c *client) hasVote(i int) bool {
	n := c.pool.Stats().Nodes[i]
	return n.Down == "" && n.Connected && n.Votes
}
