package bench

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// BenchmarkFleetPair measures the processor time of a pair that is not batched. Calls arrive at
// random, and each goes to the next pool. The pools are few, so that their upkeep hardly counts.
func BenchmarkFleetPair(b *testing.B) {
	t := newTable("set-up", "each server's CPU", "vs redsync", "client's CPU", "vs redsync")
	defer t.print()
	for _, s := range []setUp{{nodes: 3}, {nodes: 3, tls: true}, {nodes: 1, bestEffort: true}} {
		b.Run(s.String(), func(b *testing.B) {
			costs := measurePairs(b, s)
			if own, ok := costs[redlockName]; ok {
				peer := costs[redsyncName]
				t.add(s, micros(own.server), versus(own.server, peer.server),
					micros(own.client), versus(own.client, peer.client))
			}
		})
	}
}

// pairCost is the processor time of a pair, in microseconds.
type pairCost struct{ server, client float64 }

// measurePairs lets the libraries take turns, each on its own servers, and returns their means.
func measurePairs(b *testing.B, s setUp) map[string]pairCost {
	const pools, rate, each = 20, 1000, 500 * time.Millisecond
	var ls []locker
	sites := map[string]site{}
	for _, library := range fleetLibraries(b) {
		sites[library] = s.start(b)
		f := sites[library].open(b, library, pools)
		f.connect(b, 0)
		ls = append(ls, locker{library, f.inTurns()})
	}
	sleepUntil, rounds := newAlarm(b), roundsOr(b, 8)
	all := alternate(ls, rounds, func(l locker, round int) pairCost {
		masters := sites[l.name].masters
		server, client := workOf(b, masters...), cpu()
		r := offer(l, poisson(rate, each, round), sleepUntil)
		require.Zero(b, r.failed, "failed calls of %s", l.name)
		pairs, used := float64(len(r.pairs)), float64((cpu() - client).Microseconds())
		return pairCost{workOf(b, masters...).each(server, pairs).micros, used / pairs}
	})
	means := map[string]pairCost{}
	for i, costs := range all {
		var mean pairCost
		for _, c := range costs {
			mean.server += c.server / float64(rounds)
			mean.client += c.client / float64(rounds)
		}
		means[ls[i].name] = mean
	}
	return means
}

// inTurns gives each call to the next pool.
func (f fleet) inTurns() lockFunc {
	var calls atomic.Int64
	return func(ctx context.Context, resource string) (func() error, error) {
		return f[int(calls.Add(1))%len(f)].wait.lock(ctx, resource)
	}
}
