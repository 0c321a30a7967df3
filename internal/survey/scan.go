package survey

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/node"
	"github.com/redlock/redlock/internal/permit"
	"github.com/redlock/redlock/internal/reason"
)

// Page is how many keys a node searches for one request, and how many resources to Look at in one
// go.
const Page = 500

// Resources returns the resources that match a pattern and have a key on any node, each once. For
// the semaphores among them, it also returns the permits from 1 on that have a key.
func (s *Survey) Resources(pattern string) (names []string, permits map[string][]string) {
	patterns := []string{pattern}
	if pattern != "*" { // which matches all permits, too
		patterns = append(patterns, permit.Pattern(pattern))
	}
	// The nodes have mostly the same keys, so they share one set.
	var mu sync.Mutex
	found, numbered := map[string]bool{}, map[string]bool{}
	s.Each(func(_ int, c *node.Session) error {
		return s.scan(c, patterns, func(matched int, name string) {
			mu.Lock()
			defer mu.Unlock()
			switch semaphore, number := permit.Parse(name); {
			case number == 0 && matched == 0:
				found[name] = true
			case number > 0 && matched == len(patterns)-1:
				found[semaphore], numbered[name] = true, true
			}
		})
	})
	permits = map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(numbered)) {
		semaphore, _ := permit.Parse(name)
		permits[semaphore] = append(permits[semaphore], name)
	}
	return slices.Collect(maps.Keys(found)), permits
}

// scan calls visit with each resource that has a key on a node and matches a pattern, and with the
// index of that pattern. A resource may come twice. The scans for all patterns share their round
// trips.
func (s *Survey) scan(c *node.Session, patterns []string, visit func(matched int, name string)) error {
	cursors := map[int]uint64{} // of the unfinished scans, by pattern
	for i := range patterns {
		cursors[i] = 0
	}
	for len(cursors) > 0 {
		unfinished, pages := slices.Sorted(maps.Keys(cursors)), []redis.Cmder(nil)
		for _, i := range unfinished {
			pages = append(pages, redis.NewScanCmd(s.ctx, nil, "scan", cursors[i], "match", c.Keys.Pattern(patterns[i]), "count", Page))
		}
		if err := c.Do(pages...); err != nil {
			return err
		}
		for j, i := range unfinished {
			keys, next, err := pages[j].(*redis.ScanCmd).Result()
			if err != nil {
				return scanError(err)
			}
			for _, key := range keys {
				if name, ok := strings.CutPrefix(key, string(c.Keys)); ok && c.Keys.MayLock(key) {
					visit(i, name)
				}
			}
			if cursors[i] = next; next == 0 {
				delete(cursors, i)
			}
		}
	}
	return nil
}

func scanError(err error) error {
	why := "it cannot be searched for locks: " + err.Error()
	if strings.HasPrefix(err.Error(), "NOPERM") { // as the user of our documents
		why += ": grant its user +scan, or inspect a single key"
	}
	return reason.Text(why)
}
