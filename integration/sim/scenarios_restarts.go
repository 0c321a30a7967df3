package sim

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/redlock/redlock/internal/token"
)

var restartScenarios = []*scenario{
	{"cron", amnesia, anySize, cron},
	{"readiness", amnesia, anySize, becomeReady},
	{"wrong-wall-clock", amnesia, threeOrFive, wrongWallClock},
	{"clocks-corrected", amnesia, anySize, clocksCorrected},
	{"bad-stamp", amnesia, anySize, badStamp},
	{"replayed-nonce", amnesia, anySize, replayedNonce},
	{"stale-confirmation", amnesia, nil, staleConfirmation},
	{"step-in-wait", clocks, threeOrFive, stepInWait},
	{"revoked-in-rollout", rollout, anySize, revokedInRollout},
	{"wrong-name", minority, oneUnused, wrongName},
	{"moving-name", storm, oneUnused, movingName},
}

func oneUnused(p *plan, _ *rand.Rand) { p.Unused = 1 }

// restartAtLeast restarts so many nodes or more while no client runs, and returns them.
func (s *stage) restartAtLeast(least int) []*node {
	s.mustRun()
	nodes := s.nodes[:least+s.r.IntN(s.plan.Nodes-least+1)]
	for _, n := range nodes {
		n.crash()
		n.start(pick(s.r, []keeps{nothing, everything}))
	}
	s.pass(0, time.Minute)
	return nodes
}

// mustRun starts a short-lived client that must get the lock.
func (s *stage) mustRun() {
	if err := s.guest().job(try()); err != nil && s.ctx.Err() == nil {
		s.check.report(ruleHeals, "a short-lived client: %v", err)
	}
}

// cron has only a job that starts once a minute. A restart may cost it one run.
func cron(s *stage) {
	s.restartAtLeast(1)
	_ = s.guest().job(try())
	for range 2 {
		sleep(s.ctx, time.Minute)
		s.mustRun()
	}
	for _, n := range s.nodes {
		if !n.mayVote() && s.ctx.Err() == nil {
			s.check.report(ruleHeals, "%s, after three runs", n.name)
		}
	}
}

// becomeReady has only probes, or only a call of Ready, heal the nodes. Once they are content,
// locks must work.
func becomeReady(s *stage) {
	nodes := s.restartAtLeast(1)
	ctx, cancel := context.WithTimeout(s.ctx, s.plan.wait())
	defer cancel()
	if s.plan.Nodes > 1 && s.r.IntN(2) == 0 {
		for _, n := range nodes {
			s.nemesis.awaitVote(n)
		}
	} else if err := s.holder.pool.Load().Ready(ctx); err != nil {
		s.check.report(ruleHeals, "%v", err)
	}
	s.hold(s.holder, try(), func(*hold) {})
}

// wrongWallClock sets one machine's clock while nodes wait, unseen by any process. The machine runs
// a node, the jobs, or both.
func wrongWallClock(s *stage) {
	s.restartAtLeast(s.plan.Need)
	n, hosts := pick(s.r, s.nodes), pick(s.r, []struct{ node, jobs bool }{{true, false}, {false, true}, {true, true}})
	size := pick(s.r, []time.Duration{20 * time.Second, 8 * time.Hour})
	s.wrong.Store(true)
	var last time.Duration
	for _, off := range pick(s.r, [][]time.Duration{{-size, 0, size, 0}, {0, size, -size, 0}, {size, size, 0, 0}}) {
		c := s.guest()
		s.logf("  ! the clock of %+v (%s) is off by %v", hosts, n.name, off)
		if hosts.node {
			n.Step(off - last)
		}
		if last = off; hosts.jobs {
			c.machine.wall.Store(int64(off))
		}
		_ = c.job(try())
		s.pass(10*time.Second, 15*time.Second)
	}
	sleep(s.ctx, time.Minute)
	s.mustRun()
}

// clocksCorrected puts all clocks forward during a wait, by less than sound clocks may differ.
func clocksCorrected(s *stage) {
	s.restartAtLeast(s.plan.Need)
	_ = s.guest().job(try())
	step := between(s.r, time.Second, 2*time.Second)
	for _, n := range s.nodes {
		n.Step(step)
	}
	s.holder.machine.wall.Store(int64(step))
	s.pass(time.Second, s.plan.TTL)
	s.visit(s.holder)
}

// badStamp damages the stamps of waiting nodes, or replaces their nonces and leaves the stamps.
// That may cost one more wait.
func badStamp(s *stage) {
	nodes := s.restartAtLeast(s.plan.Need)
	_ = s.guest().job(try())
	s.pass(s.plan.TTL/2, s.plan.TTL)
	for _, n := range nodes {
		if s.r.IntN(2) == 0 {
			n.damageStamp(s.r)
		} else {
			n.writeNonce()
		}
	}
	for range 2 {
		_ = s.guest().job(try())
		s.pass(35*time.Second, 45*time.Second)
	}
	s.mustRun()
}

// replayedNonce flushes waiting nodes, and at once repeats the request that began their wait. The
// wait must begin anew.
func replayedNonce(s *stage) {
	s.visit(s.holder)
	for _, n := range s.nodes {
		n.crash()
		n.start(nothing)
	}
	s.challenge(s.holder)
	s.pass(5*time.Second, s.plan.TTL)
	for i, n := range s.nodes {
		request := *n.now().marking.Load()
		n.flush()
		s.third.links[i].execute(n.now(), &peer.Session{}, [][]string{request}, "")
	}
	s.holdWithin(2*s.plan.wait(), s.holder, exclusive(), func(*hold) {})
}

// staleConfirmation restarts a node whose last confirmation of a lock is too old, or was followed
// by a denial. Then another node fails. The first must not keep the lock alive.
func staleConfirmation(s *stage) {
	n := s.nodes[0]
	s.hold(s.holder, s.anyKind(), func(h *hold) {
		s.pass(time.Second, s.plan.TTL)
		if s.r.IntN(2) == 0 {
			n.crash()
			s.pass(s.plan.TTL-s.plan.Failover, s.plan.TTL)
		} else {
			n.mark(h.resources[0], token.ID(h.Token()), 0)
			s.holder.extend(h, 0, time.Second)
			sleep(s.ctx, s.plan.NodeTimeout)
			n.votes.change(h.Token(), func(v *votes) { v.until = 0 })
			n.crash()
		}
		n.start(nothing)
		s.pass(0, 2*time.Second)
		s.nodes[1].crash()
		s.check.troubled(s.nodes[1], s.plan.Time)
		s.holder.stay(h, s.plan.wait())
	})
}

// stepInWait steps the clock of a waiting node, which expires the key that it bridges. Its wait
// must begin anew.
func stepInWait(s *stage) {
	n := pick(s.r, s.nodes)
	s.hold(s.holder, s.anyKind(), func(h *hold) {
		s.pass(time.Second, 2*time.Second)
		n.crash()
		n.start(nothing)
		s.pass(s.plan.noticing()*2, s.plan.TTL)
		s.wrong.Store(true)
		n.Step(time.Hour)
		n.now().lapsed.Store(int64(s.now()))
		s.holder.stay(h, s.plan.wait())
	})
}

// revokedInRollout revokes a lock that lives on waiting nodes alone.
func revokedInRollout(s *stage) {
	s.hold(s.holder, s.anyKind(), func(h *hold) {
		s.pass(time.Second, s.plan.TTL)
		s.nemesis.bounce(s.nodes...)
		s.holder.stay(h, between(s.r, downtime, s.plan.wait()))
		s.mustRevoke(h)
	})
	s.visit(s.rival)
}

// mustRevoke revokes the only lock, which must end within a TTL.
func (s *stage) mustRevoke(h *hold) {
	if s.nemesis.revoke(s.nodes) && s.holder.stay(h, s.plan.TTL) && s.ctx.Err() == nil {
		s.check.report(ruleHidden, "%v was revoked a TTL ago", h)
	}
}

// wrongName lets one node's name lead to another node, to nothing, or to a server outside the list:
// an empty one, a replica, or one of another keyspace. Old and new processes must not notice. Once
// the name is right again, the node must count.
func wrongName(s *stage) {
	order := s.r.Perm(s.plan.Nodes)
	n, other := s.nodes[order[0]], s.nodes[s.plan.Nodes]
	switch s.r.IntN(6) {
	case 0:
		other.crash()
	case 1:
		other.Do(func() { other.Info["role"] = "slave" })
	case 2:
		foreign := protocol.Agreement{Nodes: 5, Need: 3, Guard: s.plan.TTL, Failover: s.plan.Failover}
		other.Do(func() {
			other.Fields[protocol.MarkerField] = string(foreign.Vote(protocol.NewRun(other.Run, other.Promoted)))
		})
	case 3, 4:
		other = s.nodes[order[1]]
	}
	s.check.troubled(n, s.plan.Time)
	s.check.troubled(s.nodes[s.plan.Nodes], s.plan.Time)
	s.hold(s.holder, s.anyKind(), func(h *hold) {
		work := func() {
			for range 4 {
				s.holder.stay(h, between(s.r, 0, s.plan.TTL/3))
				s.hold(pick(s.r, s.clients), call{method: byTry, names: rare[:1]}, func(*hold) {})
			}
		}
		s.pass(time.Second, s.plan.TTL)
		repair := n.misname(other, []*link{s.holder.links[n.index], s.rival.links[n.index], s.third.links[n.index]})
		work()
		repair()
		// The other server crashes within its wait: a second voting server for one name would make
		// two lists.
		s.nodes[s.plan.Nodes].crash()
		if s.r.IntN(2) == 0 { // its pod has moved
			n.crash()
			n.start(nothing)
		}
		for range 30 {
			s.holder.stay(h, s.plan.NodeTimeout)
			s.hold(s.rival, call{method: byTry, names: rare[:1]}, func(*hold) {})
		}
		s.holder.stay(h, s.plan.wait())
		s.nodes[order[2]].crash()
		s.check.troubled(s.nodes[order[2]], s.plan.Time)
		work()
	})
}

// movingName lets a holder reach one server only, under each name in turn. That must not keep its
// lock alive.
func movingName(s *stage) {
	nowhere := s.nodes[s.plan.Nodes]
	nowhere.crash()
	k := s.anyKind()
	k.lease = pick(s.r, []time.Duration{0, time.Hour})
	s.hold(s.holder, k, func(h *hold) {
		for turn := 0; turn < 12 && s.holder.stay(h, between(s.r, 2*time.Second, s.plan.TTL/3)); turn++ {
			for i, n := range s.nodes[:s.plan.Nodes] {
				to := nowhere
				if i == turn%s.plan.Nodes {
					to = s.nodes[0]
				}
				s.check.troubled(n, s.plan.Time)
				n.misname(to, s.holder.links[i:i+1])
			}
		}
		s.holder.kill()
	})
}
