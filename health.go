package redlock

import (
	"context"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/node"
	"github.com/redlock/redlock/internal/survey"
	"github.com/redlock/redlock/internal/voters"
)

// Health is what Check has found.
type Health struct {
	Need  int           // how many nodes must grant a lock
	Nodes []*NodeHealth // in the pool's order
}

// Votes returns how many nodes vote. If they are fewer than Need, nobody gets a new lock.
func (h *Health) Votes() (n int) {
	for _, node := range h.Nodes {
		if node.Problem == "" {
			n++
		}
	}
	return n
}

// NodeHealth is what Check has found about one node.
type NodeHealth struct {
	Node    string   // address
	Problem string   // why it has no vote, and what to do; empty: it votes
	Advice  []string // what to change although it votes

	Disagrees bool // it belongs to clients with another list of nodes or other settings; Problem names both

	// With three or more nodes, each server has one of as many seats. A server that replaces another one takes its seat.
	Seat      int  // that it has or claims, counted from 1; 0 if there is none
	Contended bool // another server has claimed it, too: clients list different addresses, or did so within the last two waits

	// Zero if the node does not answer.
	RoundTrip time.Duration
	Clock     time.Duration // how far its clock is ahead of this machine's
	Version   string        // "redis 7.0.15"
	Role      string        // "master"
	Replicas  int
	Uptime    time.Duration
	Memory    int64 // bytes in use
	MaxMemory int64 // bytes that it may use; 0: no limit
}

// maxClockOffset is how far a node's clock may be from the others' without advice.
const maxClockOffset = 2 * time.Second

// Check returns for each node whether it votes, and if not, why and what to do. It waits for nodes that cannot be reached as long as their
// clients' DialTimeout (5 s by default), or until ctx ends. It asks on connections of its own, and starts nothing: the restart guard of a new
// node begins with the first call of Ready or for a lock. So use Check for diagnosis, and Ready for a readiness probe.
func (p *Pool) Check(ctx context.Context) (*Health, error) {
	q := p.quorum
	s, err := p.openSurvey(ctx, q.connectTimeout)
	if err != nil {
		return nil, err
	}
	defer s.Close()
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}

	// 1. Ask every node.
	h := &Health{Need: q.need, Nodes: make([]*NodeHealth, len(q.nodes))}
	findings := make([]*voters.Finding, len(q.nodes))
	for i, name := range q.voters.Nodes {
		h.Nodes[i] = &NodeHealth{Node: name}
	}
	s.Each(func(i int, c *node.Session) error {
		findings[i] = q.voters.Examine(i, c, c.Inspection, c.Location)
		return h.Nodes[i].ask(s, c, findings[i])
	})

	// 2. Judge them together.
	q.voters.Judge(findings)
	for i, f := range findings {
		n := h.Nodes[i]
		n.Disagrees = f != nil && f.Disagrees
		switch {
		case s.Silent[i] != nil:
			n.Problem = s.Silent[i].Error()
			continue
		case f.Why != nil:
			n.Problem = f.Why.Error()
		}
		n.Seat, n.Contended = f.Seat, f.Contended
		for _, advice := range f.Advice {
			n.Advice = append(n.Advice, advice.Error())
		}
		n.Version, n.Role, n.Replicas, n.Uptime, n.Memory, n.MaxMemory = f.Version, f.Role, f.Replicas, f.Uptime, f.Memory, f.MaxMemory
	}
	return h, nil
}

// ask measures the round trip and the clock, and tries the rights of our user.
func (n *NodeHealth) ask(s *survey.Survey, c *node.Session, f *voters.Finding) error {
	now := redis.NewTimeCmd(context.Background(), "time")
	asked := time.Now()
	if err := c.Do(now); err != nil {
		return err
	}
	n.RoundTrip = time.Since(asked)
	n.Clock = now.Val().Sub(asked.Add(n.RoundTrip / 2))
	if ahead := now.Val().Sub(s.Time()).Round(time.Second / 10); ahead.Abs() > maxClockOffset {
		side := " ahead of"
		if ahead < 0 {
			side = " behind"
		}
		n.Advice = append(n.Advice, "its clock is "+ahead.Abs().String()+side+" most nodes' clocks: repair its time synchronisation, or fences may fall if a majority loses its data")
	}
	locks, queues := s.TryCommands(c)
	f.Refused(locks)
	if queues != nil {
		n.Advice = append(n.Advice, queues.Error()+"; without them, waiting calls ask again and again")
	}
	return nil
}
