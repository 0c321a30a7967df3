package sim

import (
	"math/rand/v2"
	"time"
)

var witnessScenarios = []*scenario{
	{"fail-back-seen", alone, oneServer, failBackSeen},
	{"fail-back-unseen", alone, replicated, failBackUnseen},
	{"backups", alone, replicated, backups},
	{"slow-successor", alone, oneServer, slowSuccessor},
	{"late-replicas", alone, replicated, lateReplicas},
	{"ordinary-failover", alone, oneServer, ordinaryFailover},
	{"resumed", amnesia, threeOrFive, resumed},
	{"restart-in-pause", amnesia, anySize, restartInPause},
}

func oneServer(p *plan, _ *rand.Rand) { p.Nodes = 1 }

// replaceMaster promotes a replica whose clock is so far ahead, and cuts off the old master.
func (s *stage) replaceMaster(ahead time.Duration) (old *process) {
	n := s.nodes[0]
	keys, fields := n.Snapshot()
	old = n.promote(replica{keys, fields, ahead})
	n.retire(old, false)
	return old
}

// lateReplicas promotes a replica that takes no writes until the others follow it. A lock must
// outlast that, whenever it is renewed.
func lateReplicas(s *stage) {
	n := s.nodes[0]
	setReplicas := func(count, refusal string) {
		n.Do(func() {
			n.Info["connected_slaves"], n.Info["min_slaves_good_slaves"] = count, count
			n.Errs["acquire"], n.Errs["renew"], n.Errs["mark"] = refusal, refusal, refusal
		})
	}
	s.hold(s.holder, s.anyKind(), func(h *hold) {
		s.pass(time.Second, 2*time.Second)
		s.replaceMaster(0)
		setReplicas("0", "NOREPLICAS Not enough good replicas to write.")
		s.pass(3*time.Second, 8*time.Second)
		setReplicas("2", "")
		for range 10 {
			s.holder.extend(h, 100*time.Millisecond, time.Second)
		}
		if !s.holder.stay(h, s.plan.wait()) {
			s.check.report(ruleCause, "%v, although the new master could bridge it", h)
		}
	})
}

// ordinaryFailover replaces a dead master in the time that Sentinels take. A lock must outlast
// that, however long ago it was renewed.
func ordinaryFailover(s *stage) {
	// The last two crashes come just before a pool of several nodes would renew.
	for _, earliest := range []time.Duration{time.Second, time.Second, s.plan.TTL / 4, s.plan.TTL * 3 / 10} {
		s.holdWithin(2*s.plan.wait(), s.holder, s.anyKind(), func(h *hold) {
			s.pass(earliest, s.plan.TTL/3)
			keys, fields := s.nodes[0].Snapshot()
			s.nodes[0].crash()
			s.pass(6*time.Second, 8*time.Second)
			s.nodes[0].promote(replica{keys, fields, 0})
			if !s.holder.stay(h, s.plan.wait()) {
				s.check.report(ruleCause, "%v, although the new master could bridge it", h)
			}
		})
	}
}

// failBackSeen lets a master return whose successor the rival has used.
func failBackSeen(s *stage) {
	s.visit(s.rival)
	old := s.replaceMaster(0)
	s.holdWithin(2*s.plan.wait(), s.rival, exclusive(), func(*hold) {})
	s.failBackUnderLock(old)
}

// failBackUnseen lets a master return before the rival has connected.
func failBackUnseen(s *stage) {
	s.mustRun()
	s.failBackUnderLock(s.replaceMaster(0))
}

// failBackUnderLock gives the node back to its old master, unnoticed by the holder of a lock.
// Afterwards the node must heal.
func (s *stage) failBackUnderLock(old *process) {
	s.holdWithin(2*s.plan.wait(), s.holder, exclusive(), func(*hold) {
		s.holder.machine.freeze(5 * time.Second)
		s.nodes[0].failBack(old)
		s.challenge(s.rival)
		s.holder.machine.thaw()
	})
	s.holdWithin(2*s.plan.wait(), s.rival, exclusive(), func(*hold) {})
}

// backups copies the master's data as often as it has replicas, between two runs of a job. That is
// no fail-back.
func backups(s *stage) {
	s.mustRun()
	for range 3 {
		s.nodes[0].CopyData()
		s.nodes[0].CopyData()
		s.pass(s.plan.Failover, s.plan.wait())
		s.mustRun()
	}
}

// slowSuccessor fails over to a clock that is almost a guard behind, and then loses all data. No
// client remembers a fence.
func slowSuccessor(s *stage) {
	n := s.nodes[0]
	s.visit(s.holder)
	s.replaceMaster(-s.plan.TTL * 9 / 10)
	s.holdWithin(2*s.plan.wait(), s.rival, exclusive(), func(*hold) {})
	n.crash()
	n.start(nothing)
	s.holdWithin(2*s.plan.wait(), s.third, exclusive(), func(*hold) {})
}

// resumed pauses a client without locks, clocks included. It must get a lock within seconds.
func resumed(s *stage) {
	s.visit(s.holder)
	s.pass(2*time.Second, 4*time.Second)
	s.holder.machine.pause(between(s.r, 2*time.Second, 20*time.Second))
	s.holder.machine.thaw()
	sleep(s.ctx, 6*time.Second)
	if err := s.holder.with(s.ctx, try(), func(*hold) {}); err != nil {
		s.check.report(ruleHeals, "after a pause: %v", err)
	}
}

// restartInPause restarts all nodes while the holder is paused with its clocks, after the rival has
// had its lock.
func restartInPause(s *stage) {
	s.hold(s.holder, exclusive(), func(h *hold) {
		s.pass(2*time.Second, 4*time.Second)
		s.holder.machine.pause(s.plan.TTL + 10*time.Second)
		s.visit(s.rival)
		for _, n := range s.nodes {
			n.crash()
			n.start(nothing)
		}
		s.holder.machine.thaw()
		if sleep(s.ctx, 4*time.Second) && h.Valid() {
			s.check.report(ruleOwners, "%v has not noticed its pause", h)
		}
	})
}
