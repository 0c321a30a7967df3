package survey

import (
	"slices"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/node"
	"github.com/redlock/redlock/internal/permit"
	"github.com/redlock/redlock/internal/protocol"
)

// slowStart is the extra time for asking about all permits at once: a new connection needs several
// round trips for so many bytes.
const slowStart = time.Second

// FindPermits returns the permits from 1 on for which any node has a key, as resources. The nodes
// do not know how many a semaphore has, and our user may not SCAN, so it asks about each of the
// most that there can be.
func (s *Survey) FindPermits(semaphore string, most int) []string {
	if most < 2 || len(semaphore) > permit.LongestName {
		return nil
	}
	found := make([][]string, len(s.Nodes))
	s.Each(func(i int, c *node.Session) error {
		cmds := make([]redis.Cmder, most-1)
		for j := range cmds {
			cmds[j] = redis.NewIntCmd(s.ctx, "pttl", c.Keys.Lock(permit.Name(semaphore, j+1)))
		}
		if !c.ExchangeBlocking(slowStart, cmds...) {
			return c.Do() // it tells why the connection is broken
		}
		for j, cmd := range cmds {
			if cmd.Err() == nil && cmd.(*redis.IntCmd).Val() != protocol.TTLMissing {
				found[i] = append(found[i], permit.Name(semaphore, j+1))
			}
		}
		return nil
	})
	return union(slices.Concat(found...))
}

// Batch is how many permits to Look at in one go. Each repeats its semaphore's waiters.
const Batch = 128

func union(names []string) []string {
	slices.Sort(names)
	return slices.Compact(names)
}
