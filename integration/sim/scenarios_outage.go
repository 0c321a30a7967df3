package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/manage"
)

// In these scenarios a node stays dead, and the others must serve all the same.
var outageScenarios = []*scenario{
	{"restart-beside-dead", amnesia, threeOrFive, restartBesideDead},
	{"forgotten-job", amnesia, func(p *plan, _ *rand.Rand) { p.Unused, p.Time = 1, 20*time.Minute }, forgottenJob},
}

// restartBesideDead has "redlock init" name the servers by IP address, and the services by host. So
// the roster has both kinds of name once a server has restarted. Long after that, another one
// restarts while a minority is dead.
func restartBesideDead(s *stage) {
	s.initBy(spelling{byIP: slices.Repeat([]bool{true}, s.plan.Nodes)})
	nodes := s.shuffled(s.nodes)
	s.visit(s.holder)
	nodes[0].crash()
	nodes[0].start(nothing)
	s.mustHeal(service{client: s.holder})
	s.holder.pool.Load().end(0)
	for _, n := range nodes[2 : 2+s.plan.spare()] {
		n.die(s.r)
	}
	nodes[1].crash()
	nodes[1].start(nothing)
	s.rival.mustBeServed()
}

// initBy runs "redlock init" with this spelling of the list.
func (s *stage) initBy(how spelling) {
	operator := s.guestWho(how)
	defer operator.pool.Load().end(0)
	var clients []*redis.Client
	for _, l := range operator.links[:s.plan.Nodes] {
		c := l.redis()
		defer c.Close()
		clients = append(clients, c)
		l.h.Do(func() { l.h.Raw["scan"] = "*2\r\n$1\r\n0\r\n*0\r\n" }) // it has no keys yet
	}
	if err := manage.Init(s.ctx, clients, prefix); err != nil {
		s.check.report(ruleRefused, "init: %v", err)
	}
}

// forgottenJob runs a job with the old list once, long after a server was replaced, and while a
// shared one is dead. Then the replaced server is stopped. The service must go on without a pause.
func forgottenJob(s *stage) {
	before, after := s.lists()
	next := s.deploy(s.establish(before), after, s.overAWait())
	defer next.stop()
	s.pass(s.plan.wait(), 2*s.plan.wait())
	pick(s.r, slices.Concat(before.far, after.far)).die(s.r)
	s.pass(time.Second, s.plan.TTL)
	job := s.guestWith(before)
	s.challenge(job)
	job.pool.Load().end(0)
	before.own.die(s.r)
	s.pass(s.plan.Failover, s.plan.TTL)
	s.mustLockAtOnce(next.client, s.guestWith(after))
}
