package survey

import (
	"iter"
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

// ScanPermits is FindPermits for all semaphores that match a pattern, by their names.
func (s *Survey) ScanPermits(pattern string) map[string][]string {
	found := map[string][]string{}
	for i := range s.Nodes {
		for resources := range s.Scan(i, permit.Pattern(pattern)) {
			for _, r := range resources {
				if semaphore, number := permit.Parse(r); number > 0 {
					found[semaphore] = append(found[semaphore], r)
				}
			}
		}
	}
	for semaphore, resources := range found {
		found[semaphore] = union(resources)
	}
	return found
}

// Batch is how many permits or semaphores to Look at in one go.
const Batch = 128

// Resources returns the given semaphores, and then the other resources that match a pattern and
// have a key on any node. Each comes once.
func (s *Survey) Resources(pattern string, semaphores []string) iter.Seq[[]string] {
	return func(yield func([]string) bool) {
		sources := []iter.Seq[[]string]{slices.Chunk(semaphores, Batch)}
		for i := range s.Nodes {
			sources = append(sources, s.Scan(i, pattern))
		}
		seen := map[string]bool{}
		isKnown := func(name string) bool {
			_, number := permit.Parse(name)
			known := seen[name] || number > 0
			seen[name] = true
			return known
		}
		for _, source := range sources {
			for names := range source {
				if names = slices.DeleteFunc(names, isKnown); len(names) > 0 && !yield(names) {
					return
				}
			}
		}
	}
}

func union(names []string) []string {
	slices.Sort(names)
	return slices.Compact(names)
}
