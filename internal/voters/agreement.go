package voters

import (
	"context"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/protocol"
)

// AgreedSlots is Agreed for nodes that may be hash slots, as in InitSlots.
func AgreedSettings(ctx context.Context, clients []*redis.Client, slots []protocol.Slot, prefix string) (most protocol.Agreement, ok bool) {
	cfg := newConfig(Options{Slots: slots, Keys: protocol.Keyspace(prefix)})
	weight, voting := map[protocol.Agreement]int{}, map[protocol.Agreement]int{}
	markers := make(chan protocol.Marker, len(clients))
	for i, c := range clients {
		go func() { // ends with the client's timeouts, or when it is closed
			markers <- protocol.Marker(c.HGet(ctx, cfg.KeysOf(i).State(), protocol.MarkerField).Val())
		}()
	}
	for range clients {
		m := <-markers
		a, known := m.Agreement()
		if !known {
			continue
		}
		if weight[a]++; m.IsVote() {
			voting[a]++
			weight[a] += len(clients)
		}
		if weight[a] > weight[most] || weight[a] == weight[most] && a.String() < most.String() {
			most, ok = a, true
		}
		if voting[a] > len(clients)/2 {
			break // a node that hangs cannot change the result
		}
	}
	return most, ok
}
