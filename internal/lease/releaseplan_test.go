package lease

import (
	"testing"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

func TestThePlanOfARelease(t *testing.T) {
	place := protocol.NewPlace(1, "@me")
	fair := protocol.Place(protocol.Fair) + place
	queued, denied := Ticket{Place: place, Queued: true}, Denial{Held: true, Key: 1}
	for name, c := range map[string]struct {
		bid
		kind Kind
		keys int
		want ReleasePlan
	}{
		"an owner that never queued": {bid{Ticket: Ticket{place, false, true}}, Exclusive, 1, ReleasePlan{Sequel: WakeLocalWaiter}},
		"an owner that had queued": {bid{Ticket: Ticket{place, true, true}}, Exclusive, 1,
			ReleasePlan{Next: protocol.Leave(place), AllNodes: true, Sequel: WakeLocalWaiter}},
		"a TryLock that one node denied": {bid{Ticket: Ticket{Queued: true, served: true}}, Exclusive, 1, ReleasePlan{Sequel: WakeLocalWaiter}},
		"a second release":               {},
		"a failed TryLock":               {bid{Ticket: Ticket{Queued: true}, denial: denied}, Exclusive, 1, ReleasePlan{}},
		"a failed adoption":              {bid{predecessor: "old", denial: denied}, Exclusive, 1, ReleasePlan{Next: protocol.GiveBack("old")}},
		"a failed handoff":               {bid{predecessor: "old", denial: denied}, InTransit, 1, ReleasePlan{}},
		"a new waiter without a quorum":  {bid{Ticket: Ticket{Place: place}}, Exclusive, 1, ReleasePlan{}},
		"an old waiter without a quorum": {bid{Ticket: queued}, Exclusive, 1, ReleasePlan{Next: protocol.Leave(place), AllNodes: true}},
		"a denied waiter":                {bid{Ticket: queued, denial: denied}, Exclusive, 1, ReleasePlan{Next: protocol.Join(place)}},
		"a denied MultiLock":             {bid{Ticket: queued, denial: denied}, Exclusive, 2, ReleasePlan{protocol.Stay(place), true, AwaitBlockingKey, place, 1}},
		"a denied fair MultiLock": {bid{Ticket: Ticket{Place: fair, Queued: true}, denial: denied}, Exclusive, 2,
			ReleasePlan{protocol.Stay(fair), false, AwaitBlockingKey, fair, 1}},
	} {
		require.Equal(t, c.want, c.plan(c.kind, c.keys), name)
	}
}

func TestAPlaceIsKeptWhileAQueueMayHaveIt(t *testing.T) {
	place := protocol.NewPlace(1, "@me")
	for name, c := range map[string]struct {
		bid
		inDoubt, kept bool
	}{
		"all nodes granted":      {bid: bid{Ticket: Ticket{Place: place}}},
		"a node denied":          {bid: bid{Ticket: Ticket{Place: place, Queued: true}}, kept: true},
		"a node may still deny":  {bid: bid{Ticket: Ticket{Place: place}, pending: 1}, kept: true},
		"an answer was lost":     {bid: bid{Ticket: Ticket{Place: place}}, inDoubt: true, kept: true},
		"the call does not wait": {bid: bid{Ticket: Ticket{Queued: true}, pending: 1}},
	} {
		t.Run(name, func(t *testing.T) {
			c.served = true
			require.Equal(t, c.kept, !c.isSpent([]grant{{inDoubt: c.inDoubt}}))
		})
	}
}
