package worker

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/examples/fenced"
	"github.com/redlock/redlock/integration/harness/judge"
	"github.com/redlock/redlock/redlocktest"
)

// fencedStore is a counter for each resource. It follows the recipe of package fenced: claim the
// record and read it, add one, write it. These are two steps, so that an update would be lost if
// the fences did not prevent it.
type fencedStore struct{ c *redis.Client }

func (s fencedStore) Increment(ctx context.Context, resource string, fence uint64) (int64, error) {
	records := fenced.Records{Client: s.c}
	text, err := records.Claim(ctx, resource, fence)
	var value int64
	if err == nil && text != "" {
		value, err = strconv.ParseInt(text, 10, 64)
	}
	if err == nil {
		value++
		err = records.Write(ctx, resource, fence, strconv.FormatInt(value, 10))
	}
	if errors.Is(err, fenced.ErrStale) {
		err = fmt.Errorf("%w: %w", redlocktest.ErrStale, err)
	}
	return value, err
}

// plainStore is the same without fences: it reads, adds one and writes.
type plainStore struct{ c *redis.Client }

func (s plainStore) Increment(ctx context.Context, resource string, _ uint64) (int64, error) {
	value, err := s.c.HGet(ctx, resource, "value").Int64()
	if err != nil && !errors.Is(err, redis.Nil) {
		return 0, err
	}
	value++
	return value, s.c.HSet(ctx, resource, "value", value).Err()
}

// named makes nodes have the same names for all clients. Their addresses differ, because each
// client reaches them by its own proxies.
func named(o redlock.Observer, urls []string) redlock.Observer {
	names := map[string]string{}
	for i, u := range urls {
		names[strings.TrimPrefix(u, "redis://")] = judge.NodeName(i)
	}
	with := func(f func(redlock.Event)) func(redlock.Event) {
		return func(e redlock.Event) {
			if name, ok := names[e.Node]; ok {
				e.Node = name
			}
			f(e)
		}
	}
	o.NodeLost, o.NodeBack = with(o.NodeLost), with(o.NodeBack)
	o.VoteLost, o.VoteBack = with(o.VoteLost), with(o.VoteBack)
	o.ClockStepped = with(o.ClockStepped)
	return o
}
