package manage

import (
	"context"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/voters"
)

// Each server's marker names the settings of its clients: the node count, the quorum, the guard and
// F. An operator's command reads them from there, so that it can join a keyspace without being
// told.

// AgreedSettings returns the settings that most nodes vote under or, where none votes, wait under.
// A tie goes to the settings that sort first. ok is false if no marker has any. The arguments are
// those of InitSlots.
func AgreedSettings(ctx context.Context, clients []*redis.Client, slots []protocol.Slot, prefix string) (most protocol.Agreement, ok bool) {
	o := voters.Options{Slots: slots, Keys: protocol.Keyspace(prefix)}
	weight, voting := map[protocol.Agreement]int{}, map[protocol.Agreement]int{}
	markers := make(chan protocol.Marker, len(clients))
	for i, c := range clients {
		go func() { // ends with the client's timeouts, or when it is closed
			markers <- protocol.Marker(c.HGet(ctx, o.KeysOf(i).State(), protocol.MarkerField).Val())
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
			weight[a] += len(clients) // one vote outweighs any number of nonces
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

// FindBestEffort returns nil unless the keyspace belongs to clients without a restart guard, as a
// new pool would judge it. Its arguments are those of InitSlots.
func FindBestEffort(ctx context.Context, clients []*redis.Client, slots []protocol.Slot, prefix string) *voters.BestEffortUse {
	type answer struct {
		node int
		use  protocol.GuardUse
	}
	o := voters.Options{Slots: slots, Keys: protocol.Keyspace(prefix)}
	answers := make(chan answer, len(clients))
	for i, c := range clients {
		go func() { // ends with the client's timeouts, or when it is closed
			cmds := protocol.ReadGuardUse(o.KeysOf(i).State())
			sendInTurn(ctx, c, cmds)
			use, _ := protocol.ParseGuardUse(cmds) // GuardUnknown after an error
			answers <- answer{i, use}
		}()
	}
	uses, alike := make([]protocol.GuardUse, len(clients)), map[protocol.GuardUse]int{}
	for range clients {
		a := <-answers
		uses[a.node] = a.use
		alike[a.use]++
		if max(alike[protocol.GuardOn], alike[protocol.GuardOff]) > len(clients)/2 {
			break // a node that hangs cannot change the result
		}
	}
	return voters.BestEffortUseOf(len(uses), func(i int) protocol.GuardUse { return uses[i] })
}
