package lease

import (
	"testing"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

func TestWhatAReleaseDoesToTheQueues(t *testing.T) {
	keys := []string{"a", "b"}
	place := protocol.NewPlace(1, "@me")
	fair := protocol.Place(protocol.Fair) + place
	queued, denied := Ticket{Place: place, Queued: true}, Denial{Held: true, Key: 1}
	for name, c := range map[string]struct {
		bid
		mode Mode
		keys int
		want QueueUpdate
	}{
		"an owner that never queued": {bid{Ticket: Ticket{place, false, true}}, Exclusive, 1, QueueUpdate{WasHeld: true}},
		"an owner that had queued": {bid{Ticket: Ticket{place, true, true}}, Exclusive, 1,
			QueueUpdate{Action: protocol.Leave(place), AllNodes: true, WasHeld: true}},
		"a TryLock that one node denied": {bid{Ticket: Ticket{Queued: true, served: true}}, Exclusive, 1, QueueUpdate{WasHeld: true}},
		"a second release":               {},
		"a failed TryLock":               {bid{Ticket: Ticket{Queued: true}, denial: denied}, Exclusive, 1, QueueUpdate{}},
		"a failed adoption":              {bid{predecessor: "old", denial: denied}, Exclusive, 1, QueueUpdate{Action: protocol.GiveBack("old")}},
		"a failed handoff":               {bid{predecessor: "old", denial: denied}, InTransit, 1, QueueUpdate{}},
		"a new waiter without a quorum":  {bid{Ticket: Ticket{Place: place}}, Exclusive, 1, QueueUpdate{}},
		"an old waiter without a quorum": {bid{Ticket: queued}, Exclusive, 1, QueueUpdate{Action: protocol.Leave(place), AllNodes: true}},
		"a denied waiter":                {bid{Ticket: queued, denial: denied}, Exclusive, 1, QueueUpdate{Action: protocol.Join(place)}},
		"a denied MultiLock": {bid{Ticket: queued, denial: denied}, Exclusive, 2,
			QueueUpdate{Action: protocol.Stay(place), AllNodes: true, WaitsFor: keys[1:], Place: place}},
		"a denied fair MultiLock": {bid{Ticket: Ticket{Place: fair, Queued: true}, denial: denied}, Exclusive, 2,
			QueueUpdate{Action: protocol.Stay(fair), WaitsFor: keys, Place: fair}},
	} {
		require.Equal(t, c.want, c.queueUpdate(c.mode, keys[:c.keys]), name)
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
