// Package survey looks at all nodes for an operator. It has connections of its own, takes no part
// in locks, and works while no node has a vote.
package survey

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/fence"
	"github.com/redlock/redlock/internal/node"
	"github.com/redlock/redlock/internal/overtime"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// Survey is one look at all nodes. Close it.
type Survey struct {
	Nodes  []*node.Session // nil: there is no connection
	Silent []error         // why a node does not answer; nil if it does

	clock  clock.Clock
	clocks fence.Proposer
	ctx    context.Context
	cancel context.CancelFunc
}

// Open connects to all nodes. Once a majority is connected, the others have only patience left.
// ctx, or closing, ends the survey.
func Open(ctx context.Context, nodes []*node.Node, c clock.Clock, patience time.Duration, closing <-chan struct{}) *Survey {
	s := &Survey{Nodes: make([]*node.Session, len(nodes)), Silent: make([]error, len(nodes)), clock: c}
	s.ctx, s.cancel = context.WithCancel(ctx)
	go func() { // ends with s.ctx
		select {
		case <-closing:
			s.cancel()
		case <-s.ctx.Done():
		}
	}()
	connecting, stop := context.WithCancel(s.ctx)
	if at, ok := ctx.Deadline(); ok { // half of the time is for the questions
		time.AfterFunc(time.Until(at)/2, stop)
	}
	defer stop()
	var mu sync.Mutex
	s.Each(func(i int, _ *node.Session) error {
		c, err := nodes[i].Connect(connecting)
		if err != nil {
			return err
		}
		context.AfterFunc(s.ctx, c.Abort)
		mu.Lock()
		defer mu.Unlock()
		twin := s.firstOf(c.Server) >= 0
		if s.Nodes[i] = c; twin || c.Forbidden != nil {
			return reason.Explain(c.Forbidden)
		}
		if s.clocks.Clocks = append(s.clocks.Clocks, c); len(s.clocks.Clocks) == len(nodes)/2+1 {
			late, cancel := overtime.WithTimeout(connecting, patience, overtime.ForAnswer)
			context.AfterFunc(late, func() { cancel(); stop() })
		}
		return nil
	})
	s.silenceTwins(nodes)
	return s
}

// silenceTwins leaves each server one name: the one under which the pool uses it, or else the
// first.
func (s *Survey) silenceTwins(nodes []*node.Node) {
	used := make([]protocol.ServerID, len(nodes))
	for i, n := range nodes {
		used[i] = n.Server()
	}
	for i, c := range s.Nodes {
		if c == nil || c.Server == protocol.UnknownServer {
			continue
		}
		kept := s.firstOf(c.Server)
		for j, other := range s.Nodes {
			if other != nil && other.Server == c.Server && used[j] == c.Server {
				kept = j
			}
		}
		if kept != i {
			s.Silent[i] = nodes[kept].TwinError()
		}
	}
}

// firstOf returns the first node that is connected to a server; -1 if there is none.
func (s *Survey) firstOf(id protocol.ServerID) int {
	return slices.IndexFunc(s.Nodes, func(c *node.Session) bool { return c != nil && c.Server == id && id != protocol.UnknownServer })
}

// Close ends all connections.
func (s *Survey) Close() {
	s.cancel()
	for _, c := range s.Nodes {
		if c != nil {
			c.Close()
		}
	}
}

// Time returns the nodes' time.
func (s *Survey) Time() time.Time { return s.clocks.Time(s.clock.Mono()) }

// Each calls f for all nodes that answer, at once, and waits. A node for which f fails is silent
// from then on.
func (s *Survey) Each(f func(i int, c *node.Session) error) {
	var all sync.WaitGroup
	for i, c := range s.Nodes {
		if s.Silent[i] == nil {
			all.Go(func() { s.Silent[i] = f(i, c) })
		}
	}
	all.Wait()
}

// IncludeForbidden makes Each call f also for the nodes whose ACL refuses what a connection needs.
// Their sessions have no clock.
func (s *Survey) IncludeForbidden() {
	for i, c := range s.Nodes {
		if c != nil && c.Forbidden != nil {
			s.Silent[i] = nil
		}
	}
}

// Key is what one node says about one resource.
type Key struct {
	Exists bool
	Value  string        // its beginning; empty if it is no string
	Left   time.Duration // until it expires; negative: never
	// Readers has, if readers share it, their tokens, with the milliseconds in which they end.
	Readers []redis.Z
	Queue   []redis.Z // places of the processes that wait, with the microseconds since when
}

// mostWaiting is how many waiting processes are read.
const mostWaiting = 100

// Look asks all nodes about resources. The result has the nodes first, and nil for those that do
// not answer.
func (s *Survey) Look(resources []string) [][]Key {
	all := make([][]Key, len(s.Nodes))
	s.Each(func(i int, c *node.Session) error {
		var cmds []redis.Cmder
		for _, name := range resources {
			key := c.Keys.Lock(name)
			cmds = append(cmds, redis.NewStringCmd(s.ctx, "getrange", key, 0, protocol.MaxToken), redis.NewIntCmd(s.ctx, "pttl", key),
				redis.NewZSliceCmd(s.ctx, "zrange", c.Keys.Readers(name), 0, 999, "withscores"),
				redis.NewZSliceCmd(s.ctx, "zrange", c.Keys.Queue(name), 0, mostWaiting-1, "withscores"))
		}
		if err := c.Do(cmds...); err != nil {
			return err
		}
		keys := make([]Key, len(resources))
		for j := range keys {
			value, ms := cmds[4*j].(*redis.StringCmd), cmds[4*j+1].(*redis.IntCmd)
			if ms.Err() != nil {
				return reason.Of(ms.Err())
			}
			k := Key{Exists: ms.Val() != protocol.TTLMissing, Value: value.Val(), Left: time.Duration(ms.Val()) * time.Millisecond,
				Queue: cmds[4*j+3].(*redis.ZSliceCmd).Val()}
			if k.Value == protocol.SharedValue {
				k.Readers = cmds[4*j+2].(*redis.ZSliceCmd).Val()
			}
			keys[j] = k
		}
		all[i] = keys
		return nil
	})
	return all
}
