package harness

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/integration/harness/judge"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/assert"
)

const (
	keysEvery  = 500 * time.Millisecond
	lookingFor = 300 * time.Millisecond // how long reading a node's keys may take; it may be frozen

	// othersPrefix begins the keys on the nodes that are not the workload's, and that no check
	// looks at.
	othersPrefix = "_"
)

// watchKeys records the keys on the nodes until ctx ends, for the check "tidy". With a short TTL
// all expire before they could be too late.
func (w *World) watchKeys(ctx context.Context) {
	if w.TTL <= w.nodeTimeout()+judge.UndoAfter {
		return
	}
	file, err := os.Create(filepath.Join(w.Dir, judge.KeysFile))
	if !assert.NoError(w.T, err) {
		return
	}
	defer file.Close()
	for lines := json.NewEncoder(file); Sleep(ctx, keysEvery); {
		found := make([][]judge.SeenKey, len(w.Nodes))
		_ = concurrently(len(w.Nodes), func(i int) (err error) { // a node may be down
			found[i], err = w.keysOn(i, lookingFor)
			return err
		})
		for _, k := range slices.Concat(found...) {
			assert.NoError(w.T, lines.Encode(k))
		}
	}
}

// recordLeftovers waits for the nodes to be empty, and records the keys that stay. Those of killed
// clients expire by their TTL.
func (w *World) recordLeftovers() {
	end := time.Now().Add(max(w.nodeTimeout()+judge.UndoAfter, w.TTL+time.Second))
	for i, n := range w.Nodes {
		if server := n.Server(); server != nil && server.IsDead() {
			continue
		}
		for ; ; time.Sleep(100 * time.Millisecond) {
			over := time.Now().After(end)
			keys, err := w.keysOn(i, time.Minute)
			if err == nil && len(keys) == 0 {
				break
			}
			if over {
				assert.NoError(w.T, err, "looking at %s", judge.NodeName(i))
				for _, k := range keys {
					w.History.Add(redlocktest.Record{Kind: redlocktest.Leftover, Node: k.Node, Hold: k.Token, Text: k.Key})
				}
				break
			}
		}
	}
}

// keysOn returns a node's keys, except the library's own: its hash stays, and its queues expire. A
// read lock counts once for each reader.
func (w *World) keysOn(node int, limit time.Duration) (found []judge.SeenKey, err error) {
	server := w.Nodes[node].Server()
	if server == nil {
		return nil, errors.New("it has no master")
	}
	o, err := redis.ParseURL(server.URL())
	if err != nil {
		return nil, err
	}
	o.ContextTimeoutEnabled, o.MaxRetries, o.ReadTimeout = true, -1, limit
	c := redis.NewClient(o) // a new one, which remembers no earlier fault
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()

	// In a cluster, the server may have other nodes' keys, too.
	tag := strings.TrimSuffix(string(w.Keyspace(node)), keyPrefix)
	keys, err := c.Keys(ctx, tag+"[^"+othersPrefix+"]*").Result()
	keys = slices.DeleteFunc(keys, func(k string) bool { return strings.Contains(k, protocol.Reserved) })
	// Read the clock first: a key that exists after this moment also existed at it.
	at := w.History.Now()
	values, _ := c.Pipelined(ctx, func(p redis.Pipeliner) error {
		for _, k := range keys {
			p.Get(ctx, k)
		}
		return nil
	})
	for i, value := range values {
		if errors.Is(value.Err(), redis.Nil) {
			continue
		}
		if value.Err() != nil && !redis.HasErrorPrefix(value.Err(), "WRONGTYPE") {
			// The server is no master any more, or it is down.
			return nil, value.Err()
		}
		tokens := []string{value.(*redis.StringCmd).Val()}
		if tokens[0] == protocol.SharedValue {
			tokens = append(tokens, readersOn(ctx, c, w.Keyspace(node), keys[i])...)
		}
		for _, token := range tokens {
			found = append(found, judge.SeenKey{At: at, Node: judge.NodeName(node), Key: keys[i], Token: token})
		}
	}
	return found, err
}

// readersOn returns the readers of a key. Those that have died may still be in the list.
func readersOn(ctx context.Context, c *redis.Client, space protocol.Keyspace, key string) (tokens []string) {
	now, err := c.Time(ctx).Result()
	if err != nil {
		return nil
	}
	for _, z := range c.ZRangeWithScores(ctx, space.Readers(strings.TrimPrefix(key, string(space))), 0, -1).Val() {
		if int64(z.Score) > now.UnixMilli() {
			tokens = append(tokens, fmt.Sprint(z.Member))
		}
	}
	return tokens
}
