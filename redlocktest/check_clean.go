package redlocktest

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/permit"
	"github.com/redlock/redlock/internal/protocol"
)

// clean returns a violation for the first key that is left.
func (c *analysis) clean() *Violation {
	var left []Record
	for _, r := range c.records {
		if r.Kind == Leftover {
			left = append(left, r)
		}
	}
	if len(left) == 0 {
		return nil
	}
	return &Violation{Rule: ruleClean, Text: fmt.Sprintf("a key of %s is left on %s", quoted(left[0].Resources), left[0].Node),
		Records: c.recordsOfLeftover(left[0]), More: len(left) - 1}
}

// recordsOfLeftover returns the records of the lock whose key is left.
func (c *analysis) recordsOfLeftover(left Record) []Record {
	for _, s := range c.spans {
		if left.Hold == "" || s.acquired.Hold != left.Hold {
			continue
		}
		return append(append([]Record{s.acquired}, recordsOf(s.ending)...), left)
	}
	return []Record{left} // an acquire failed, and its keys were not removed
}

// FindLeftovers searches the servers for keys that begin with prefix ("lock:" by default). It
// records each as [Leftover], and returns their number. It does not count the library's own keys.
// Call it when no key may be left: a TTL after the end of the last fault and the last release. The
// error names the servers that did not answer.
func (h *History) FindLeftovers(ctx context.Context, prefix string, servers ...*redis.Client) (int, error) {
	var errs []error
	count := 0
	for _, server := range servers {
		n, err := h.findLeftoversOn(ctx, prefix, server)
		count += n
		if err != nil {
			errs = append(errs, fmt.Errorf("redlocktest: searching for keys on %s: %w", server.Options().Addr, err))
		}
	}
	return count, errors.Join(errs...)
}

func (h *History) findLeftoversOn(ctx context.Context, prefix string, server *redis.Client) (int, error) {
	seen := map[string]bool{} // SCAN may return a key twice
	keys := server.Scan(ctx, 0, escapeGlob(prefix)+"*", 1000).Iterator()
	count := 0
	for key := range keys.Vals(ctx) {
		resource, _ := permit.Parse(strings.TrimPrefix(key, prefix))
		if strings.HasPrefix(resource, protocol.Reserved) || seen[key] {
			continue
		}
		seen[key] = true
		token, err := server.Get(ctx, key).Result()
		if errors.Is(err, redis.Nil) {
			continue // it has expired meanwhile
		}
		r := Record{Kind: Leftover, Node: server.Options().Addr, Resources: []string{resource}, Hold: token}
		var refused redis.Error
		switch {
		case errors.As(err, &refused):
			r.Text = refused.Error() // not a string
		case err != nil:
			return count, err
		}
		h.Add(r)
		count++
	}
	return count, keys.Err()
}

// escapeGlob escapes the characters with a meaning in Redis' patterns.
func escapeGlob(s string) string {
	return strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`, `]`, `\]`).Replace(s)
}
