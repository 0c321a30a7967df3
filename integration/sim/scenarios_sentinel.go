package sim

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/peer"
)

var sentinelScenarios = []*scenario{
	{"virtual-ip", amnesia, unboundedMaster, virtualIP},
	{"stale-sentinel", amnesia, unboundedMaster, staleSentinel},
	{"replaced-client", amnesia, unboundedMaster, replacedClient},
	{"stock-partition", amnesia, stockMaster, stockPartition},
}

// stockMaster is a single node with replicas, and without min-replicas-to-write.
func stockMaster(p *plan, _ *rand.Rand) { p.Nodes, p.Bounded, p.Stock = 1, true, true }

// stockPartition leaves the old master with the rival, whose process may begin only then. By the
// time its successor grants a lock, the old master may list no replica any more.
func stockPartition(s *stage) {
	n := s.nodes[0]
	s.visit(pick(s.r, s.clients))
	keys, fields := n.Snapshot()
	old := n.promote(replica{keys: keys, fields: fields})
	defer n.retire(old, false)
	s.rival.links[0].old.Store(old)
	s.hold(s.holder, exclusive(), func(*hold) {
		if server := old.server(); s.r.IntN(3) > 0 {
			server.Do(func() { server.Info = map[string]string{"connected_slaves": "0"} })
		}
		if s.r.IntN(2) == 0 {
			s.rival.begin()
		}
		s.challenge(s.rival)
	})
}

// unboundedMaster is a single node without min-replicas-to-write.
func unboundedMaster(p *plan, _ *rand.Rand) { p.Nodes, p.Bounded = 1, false }

// virtualIP moves an address that has no host name to a promoted replica.
func virtualIP(s *stage) {
	s.holder.via = func(l *link) *redis.Client {
		return redis.NewClient(&redis.Options{Addr: "10.9.9.9:6379", Dialer: l.dial, Protocol: 2, MaintNotificationsConfig: noMaintenance()})
	}
	s.neverDemote(func(*process) {})
}

// staleSentinel lets the holder's nearest Sentinel miss a failover.
func staleSentinel(s *stage) {
	const first, second = "first:6379", "second:6379"
	farther := between(s.r, 60*time.Millisecond, 200*time.Millisecond)
	toFirst := newLink(s.holder, s.nodes[0].host)
	s.holder.via = func(l *link) *redis.Client {
		dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
			state := peer.Sentinel{Master: first}
			switch {
			case addr == first:
				return toFirst.dial(ctx, network, addr)
			case addr == second:
				return l.dial(ctx, network, addr)
			case strings.HasPrefix(addr, "far") && toFirst.old.Load() != nil:
				state = peer.Sentinel{Master: second, Epoch: 1, Delay: farther}
			}
			return peer.DialSentinel(ctx, func() peer.Sentinel { return state })
		}
		return redlock.NewFailoverClient(&redis.FailoverOptions{MasterName: "locks", Dialer: dial,
			SentinelAddrs: []string{"near:26379", "far1:26379", "far2:26379"}})
	}
	s.neverDemote(toFirst.old.Store)
}

// replacedClient gives the holder a new Sentinel client for each connection. It reaches the new
// master only after that votes.
func replacedClient(s *stage) {
	const first, second = "first:6379", "second:6379"
	var promoted moment
	s.holder.rotates = true
	s.holder.via = func(l *link) *redis.Client {
		dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
			state := peer.Sentinel{Master: first}
			switch {
			case addr == second && promoted.ago() < s.plan.wait()*5/4:
				return nil, errors.New("no route to " + addr)
			case addr == first, addr == second:
				return l.dial(ctx, network, addr)
			case promoted.ago() >= 0:
				state = peer.Sentinel{Master: second, Epoch: 1}
			}
			return peer.DialSentinel(ctx, func() peer.Sentinel { return state })
		}
		return redlock.NewFailoverClient(&redis.FailoverOptions{MasterName: "locks", Dialer: dial, SentinelAddrs: []string{"sentinel:26379"}})
	}
	s.neverDemote(func(*process) { promoted.in(0) })
}

// neverDemote promotes a replica that lacks the holder's key. The old master keeps its connections
// and accepts writes, while a rival asks the new one until it votes.
func (s *stage) neverDemote(promoted func(old *process)) {
	n := s.nodes[0]
	s.holder.begin()
	s.visit(s.holder)
	keys, fields := n.Snapshot()
	s.hold(s.holder, exclusive(), func(*hold) {
		s.pass(0, s.plan.Failover)
		old := n.promote(replica{keys: keys, fields: fields})
		defer n.retire(old, false)
		promoted(old)
		ctx, cancel := context.WithTimeout(s.ctx, 2*s.plan.wait())
		defer cancel()
		_ = s.rival.with(ctx, exclusive(), func(*hold) {})
	})
	s.visit(s.holder)
}
