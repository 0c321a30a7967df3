package drill

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/redlocktest"
)

// The scenarios in which only connections are broken, and those of many clients.

// frozenNode freezes one node.
func frozenNode(s *scenarioRun, a, b *client, lock *redlocktest.RecordedLock, r *contender) error {
	s.step("freeze", "node %d, for both clients", s.nodes.Len())
	repair := s.breakLinks(frozen, s.lastNodes(1), s.clients...)
	s.promise("held", "the lock is held and renewed for more than a TTL on the others", s.keepsRenewing(a, lock, s.nodes.Len()-1))
	s.checkFast(a, s.nodeTimeout.spare(s.ttl)/2, "other locks do not wait for the node that hangs")
	s.step("thaw", "the node: it executes the requests that came meanwhile")
	repair()
	back := s.waitFor("the nodes to get the lock again", s.patience(), func() bool { return s.isEverywhere(lock) })
	s.promise("restored", "the node gets the lock again, and it stays held", back && lock.Check())
	s.checkShutOut(r, a)
	s.handOver(a, b, lock)
	return nil
}

// slowNodes delays the answers of a minority.
func slowNodes(s *scenarioRun, a, b *client) error {
	delay := s.nodeTimeout.spare(s.ttl) * 4 / 5
	slow := s.lastNodes(s.minority())
	s.step("slow down", "%d of %d nodes: each answer takes %v longer", len(slow), s.nodes.Len(), delay)
	repair := s.breakLinks(delayed(delay), slow, s.clients...)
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
	repair()
	s.checkShutOut(r, a)
	s.handOver(a, b, lock)
	return nil
}

// lostReply drops answers.
func lostReply(s *scenarioRun, a, b *client) error {
	// 1. Lose a minority's answers. The client gets the lock all the same.
	few, many := s.lastNodes(s.minority()), s.lastNodes(s.majority())
	if len(few) > 0 {
		s.step("lose", "the next answer of %d of %d nodes to client A", len(few), s.nodes.Len())
		repair := s.breakLinks(nextReplyLost, few, a)
		lock, err := s.acquire(a)
		s.promise("acquire", "the lock is acquired although answers are lost", err == nil)
		if err != nil {
			return err
		}
		repair()
		s.handOver(a, b, lock)
	}

	// 2. Lose a majority's answers. These nodes have the lock, but the client does not know.
	s.step("lose", "all answers of %d of %d nodes to client A", len(many), s.nodes.Len())
	repair := s.breakLinks(allRepliesLost, many, a)
	s.step("client A tries", "once")
	_, err := a.record.TryLock(s.ctx, a.pool, s.resource)
	if err != nil {
		s.timeline.event(time.Now(), plain, "not acquired", "%s", s.explain(err))
	}
	s.promise("no-quorum", "without a majority's answers, the lock is not acquired", errors.Is(err, redlock.ErrNoQuorum))
	s.step("repair", "the network")
	repair()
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
	counts := make([]int, competitors) // each client has its own, until all have ended
	var total atomic.Int64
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
				counts[k]++
				total.Add(1)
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

	// 2. Meanwhile, the nodes hang, one after the other.
	n := s.nodes.Len()
	pause := max(6*s.ttl/time.Duration(2*n), 2*s.nodeTimeout.spare(s.ttl))
	for i := range n {
		repair := s.breakLinks(frozen, []int{i}, s.clients...)
		s.showFor("the node to thaw", pause)
		repair()
		s.showFor("the next fault", pause)
		s.timeline.row(time.Now(), plain, fmt.Sprintf("node %d hung", i+1), fmt.Sprintf("for %v; %d locks acquired so far", pause, total.Load()))
		if s.ctx.Err() != nil {
			return s.ctx.Err()
		}
	}
	stop()
	all.Wait()
	fewest := slices.Min(counts)
	s.promise("served", fmt.Sprintf("every client got the lock (%d times in all, at least %d times each)", total.Load(), fewest), fewest > 0)
	written := store.Value(resources[0]) + store.Value(resources[1])
	s.promise("written", fmt.Sprintf("no write under a lock was lost or refused (%d writes for %d locks)", written, total.Load()), written == total.Load())
	return nil
}
