package voters

import (
	"context"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/protocol"
)

// Agreed returns the settings that most nodes vote under or, where none votes, wait under. ok is false if no marker has any.
func Agreed(ctx context.Context, clients []*redis.Client, prefix string) (most protocol.Agreement, ok bool) {
	return AgreedSlots(ctx, clients, nil, prefix)
}

// AgreedSlots is Agreed for nodes that may be hash slots, as in InitSlots.
func AgreedSlots(ctx context.Context, clients []*redis.Client, slots []protocol.Slot, prefix string) (most protocol.Agreement, ok bool) {
	r := newRules(Options{Slots: slots, Keys: protocol.Keyspace(prefix)})
	weight, voting := map[protocol.Agreement]int{}, map[protocol.Agreement]int{}
	markers := make(chan protocol.Marker, len(clients))
	for i, c := range clients {
		go func() { // ends with the client's timeouts, or when it is closed
			markers <- protocol.Marker(c.HGet(ctx, r.KeysOf(i).State(), protocol.MarkerField).Val())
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
