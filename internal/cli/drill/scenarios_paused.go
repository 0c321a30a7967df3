package drill

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/redlocktest"
)

// pausedHolder stops the holder's process until its lock has expired.
func pausedHolder(s *scenarioRun) error {
	b, err := s.newClient("client B", false)
	if err != nil {
		return err
	}
	if err := s.waitReady(b); err != nil {
		return err
	}
	p, err := s.startHolder()
	if err != nil {
		return err
	}
	defer p.stop()
	defer context.AfterFunc(s.ctx, func() { _ = p.cmd.Process.Kill() })()
	paused := &client{name: pausedName}

	// 1. The process has the lock, and nobody else gets it.
	s.step("a process locks", "%s", s.resource)
	endWait := s.timeline.await("the process to get the lock", 0)
	held, err := p.ask(holderRequest{Nodes: s.list(), TTL: s.ttl, Timeout: s.nodeTimeout, Space: s.keyspace, Resource: s.resource, History: s.path})
	endWait()
	if err != nil {
		return err
	}
	if !held.Held {
		return fmt.Errorf("the holder's process did not get the lock: %s", held.Error)
	}
	s.timeline.event(time.Now(), green, "acquired", "fence %d", held.Fence)
	r := s.startContender(b)
	defer r.stop()
	s.showFor("client B's attempts", s.ttl/2)
	s.checkShutOut(r, nil)

	// 2. Pause it. The next request already waits for it.
	s.step("pause the process", "(SIGSTOP)")
	s.record(redlocktest.Fault, "paused", -1, paused)
	if err := pause(p.cmd.Process.Pid); err != nil {
		return err
	}
	stopped := time.Now()
	store := redlocktest.NewStore()
	if err := p.send(holderRequest{Do: "check"}); err != nil {
		return err
	}
	lock, err := s.acquire(b)
	s.promise("next", "the next client gets the lock after it has expired", err == nil)
	if err != nil {
		return err
	}
	wrote := lock.Write(s.ctx, store) == nil
	s.timeline.event(time.Now(), plain, "wrote", "to the store, with fence %d", lock.Fence())
	s.showFor("the end of the pause", s.ttl*3/2-time.Since(stopped))

	// 3. Let it go on.
	s.step("let it go on", "after %.1f s (SIGCONT); first it calls Valid()", time.Since(stopped).Seconds())
	if err := resume(p.cmd.Process.Pid); err != nil {
		return err
	}
	s.record(redlocktest.Healed, "paused", -1, paused)
	first, err := p.receive()
	if err != nil {
		return err
	}
	s.timeline.event(time.Now(), plain, "Valid()", "returns %v", first.Valid)
	s.promise("invalid", "after the pause, the first call of Valid() returns false", !first.Valid)

	// 4. Let it write all the same.
	refused, err := s.lateWrite(p, store)
	if err != nil {
		return err
	}
	s.timeline.event(time.Now(), plain, "late write", "with fence %d: refused: %v", held.Fence, refused)
	s.promise("fenced", "a store that checks the fencing token refuses the late write", wrote && refused && lock.Fence() > held.Fence && store.Value(s.resource) == 1)
	_, told := s.lossOf(held.Token)
	s.promise("lost", "the holder is told of the loss", told)
	s.promise("undisturbed", "the next client still has the lock", lock.Check())
	s.release(b, lock)
	return nil
}

// lateWrite lets the holder write to the store. It returns whether the store refused.
func (s *scenarioRun) lateWrite(p *holderProcess, store *redlocktest.MemoryStore) (refused bool, err error) {
	asked, err := p.ask(holderRequest{Do: "write"})
	if err != nil {
		return false, err
	}
	if !asked.Write {
		return false, fmt.Errorf("the holder's process did not write: %s", asked.Error)
	}
	value, err := store.Increment(s.ctx, s.resource, asked.Fence)
	refused = errors.Is(err, redlocktest.ErrStale)
	_, err = p.ask(map[string]any{"Value": value, "Stale": refused})
	return refused, err
}

// list returns the nodes, with their passwords.
func (s *scenarioRun) list() (all cli.NodeList) {
	if o, real := s.nodes.(*userNodes); real {
		return o.List
	}
	for i := range s.nodes.Len() {
		all.URLs = append(all.URLs, "redis://"+s.nodes.Addr(i))
	}
	return all
}
