package drill

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/redlocktest"
)

// The scenarios in which only connections are broken, and those of many clients.

// frozenNode freezes one node.
func frozenNode(s *scenarioRun, a, b *client, lock *redlocktest.RecordedLock, r *contender) error {
	hung := s.lastNodes(1)
	s.step("freeze", "node %d, for both clients", s.nodes.Len())
	s.changeLinks("frozen", true, hung, s.clients, (*redlocktest.Proxy).Freeze)
	s.promise("held", "the lock is held and renewed for more than a TTL on the others", s.keepsRenewing(a, lock, s.nodes.Len()-1))
	s.checkFast(a, s.nodeTimeout/2, "other locks do not wait for the node that hangs")
	s.step("thaw", "the node: it executes the requests that came meanwhile")
	s.changeLinks("frozen", false, hung, s.clients, (*redlocktest.Proxy).Thaw)
	back := s.waitFor(s.patience(), func() bool { return lock.Margin() == s.minority() })
	s.promise("restored", "the node gets the lock again, and it stays held", back && lock.Check())
	s.checkShutOut(r, a)
	s.handOver(a, b, lock)
	return nil
}

// checkFast takes and releases another lock some times, and checks that half of the rounds take less than limit.
func (s *scenarioRun) checkFast(c *client, limit time.Duration, why string) {
	const rounds = 20
	var took []time.Duration
	for range rounds {
		began := time.Now()
		lock, err := c.record.TryLock(s.ctx, c.pool, s.resource+"-other")
		if err != nil {
			s.timeline.event(time.Now(), red, "not acquired", "%s", s.explain(err))
			continue
		}
		_ = lock.Unlock(s.ctx)
		took = append(took, time.Since(began))
		s.waitFor(0, func() bool { return false })
	}
	slices.Sort(took)
	ok := len(took) == rounds
	if ok {
		half, worst := took[rounds/2], took[rounds-1]
		s.timeline.event(time.Now(), plain, "another lock", "acquired and released %d times: half of them within %.1f ms, all within %.1f ms", rounds,
			milliseconds(half), milliseconds(worst))
		ok = half < limit
	}
	s.promise("fast", fmt.Sprintf("%s: half of %d rounds took less than %s", why, rounds, ms(limit)), ok)
}

// slowNodes delays the answers of a minority.
func slowNodes(s *scenarioRun) error {
	a, b, err := s.twoClients()
	if err != nil {
		return err
	}
	delay := s.nodeTimeout * 4 / 5
	slow := s.lastNodes(s.minority())
	s.step("slow down", "%d of %d nodes: each answer takes %v longer", len(slow), s.nodes.Len(), delay)
	s.changeLinks("slow", true, slow, s.clients, func(p *redlocktest.Proxy) { p.Delay(delay) })
	lock, err := s.acquire(a)
	s.promise("acquire", "a free lock is acquired", err == nil)
	if err != nil {
		return err
	}
	r := s.startContender(b)
	defer r.stop()
	s.checkFast(a, delay/2, "locks are as fast as the fastest majority")
	s.promise("held", "the lock is held and renewed for more than a TTL", s.keepsRenewing(a, lock, s.nodes.Len()))
	s.step("speed up", "the slow nodes")
	s.changeLinks("slow", false, slow, s.clients, func(p *redlocktest.Proxy) { p.Delay(0) })
	s.checkShutOut(r, a)
	s.handOver(a, b, lock)
	return nil
}

// lostReply drops answers.
func lostReply(s *scenarioRun) error {
	a, b, err := s.twoClients()
	if err != nil {
		return err
	}

	// 1. Lose a minority's answers. The client gets the lock all the same.
	few, many := s.lastNodes(s.minority()), s.lastNodes(s.majority())
	s.step("lose", "the next answer of %d of %d nodes to client A", len(few), s.nodes.Len())
	s.changeLinks("reply lost", true, few, []*client{a}, func(p *redlocktest.Proxy) { p.DropReplies(1) })
	lock, err := s.acquire(a)
	s.promise("acquire", "the lock is acquired although answers are lost", err == nil)
	if err != nil {
		return err
	}
	s.changeLinks("reply lost", false, few, []*client{a}, func(p *redlocktest.Proxy) { p.DropReplies(0) })
	s.handOver(a, b, lock)

	// 2. Lose a majority's answers. These nodes have the lock, but the client does not know.
	s.step("lose", "all answers of %d of %d nodes to client A", len(many), s.nodes.Len())
	s.changeLinks("reply lost", true, many, []*client{a}, func(p *redlocktest.Proxy) { p.SwallowReplies(1 << 20) })
	s.step("client A tries", "once")
	_, err = a.record.TryLock(s.ctx, a.pool, s.resource)
	if err != nil {
		s.timeline.event(time.Now(), plain, "not acquired", "%s", s.explain(err))
	}
	s.promise("no-quorum", "without a majority's answers, the lock is not acquired", errors.Is(err, redlock.ErrNoQuorum))
	s.step("repair", "the network")
	s.changeLinks("reply lost", false, many, []*client{a}, func(p *redlocktest.Proxy) { p.SwallowReplies(0) })
	began := time.Now()
	next, err := s.acquire(b)
	ok := err == nil && time.Since(began) < s.ttl*2/3
	if err == nil {
		ok = s.release(b, next) && ok
	}
	s.promise("undo", "the client removes what its failed attempt has left, so the next client does not have to wait for the TTL", ok)
	return nil
}

// contend lets five clients compete for two locks while one node after the other freezes.
func contend(s *scenarioRun) error {
	const competitors = 5
	for k := range competitors {
		if _, err := s.newClient(fmt.Sprintf("client %c", 'A'+k), true); err != nil {
			return err
		}
	}
	if err := s.waitReady(s.clients...); err != nil {
		return err
	}
	resources := []string{s.resource, s.resource + "-other"}
	store := redlocktest.NewStore()
	s.step("compete", "%d clients for %d locks", competitors, len(resources))

	// 1. All clients compete until stop is called.
	ctx, stop := context.WithCancel(s.ctx)
	defer stop()
	counts := make([]int, competitors)
	var mu sync.Mutex // guards counts
	var all sync.WaitGroup
	defer all.Wait()
	defer stop()
	for k, c := range s.clients {
		all.Go(func() {
			for round := 0; ctx.Err() == nil; round++ {
				within, cancel := context.WithTimeout(ctx, s.patience())
				lock, err := c.record.Lock(within, c.pool, resources[(k+round)%len(resources)])
				cancel()
				if err != nil {
					continue
				}
				mu.Lock()
				counts[k]++
				mu.Unlock()
				_ = lock.Write(s.ctx, store)
				select {
				case <-ctx.Done():
				case <-time.After(time.Duration(1+rand.IntN(20)) * time.Millisecond):
				}
				lock.Check()
				_ = lock.Unlock(context.WithoutCancel(ctx))
			}
		})
	}
	total := func() (sum int) {
		mu.Lock()
		defer mu.Unlock()
		for _, n := range counts {
			sum += n
		}
		return sum
	}

	// 2. Meanwhile, the nodes hang, one after the other.
	n := s.nodes.Len()
	pause := max(6*s.ttl/time.Duration(2*n), 2*s.nodeTimeout)
	for i := range n {
		s.changeLinks("frozen", true, []int{i}, s.clients, (*redlocktest.Proxy).Freeze)
		s.showFor(pause)
		s.changeLinks("frozen", false, []int{i}, s.clients, (*redlocktest.Proxy).Thaw)
		s.showFor(pause)
		s.timeline.row(time.Now(), plain, fmt.Sprintf("node %d hung", i+1), fmt.Sprintf("for %v; %d locks acquired so far", pause, total()))
		if s.ctx.Err() != nil {
			return s.ctx.Err()
		}
	}
	stop()
	all.Wait()
	fewest := slices.Min(counts)
	s.promise("served", fmt.Sprintf("every client got the lock (%d times in all, at least %d times each)", total(), fewest), fewest > 0)
	written := store.Value(resources[0]) + store.Value(resources[1])
	s.promise("written", fmt.Sprintf("no write under a lock was lost or refused (%d writes for %d locks)", written, total()), int(written) == total())
	return nil
}
