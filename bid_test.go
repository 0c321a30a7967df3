package redlock

import (
	"testing"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

func TestAPlaceIsKeptWhileAQueueMayHaveIt(t *testing.T) {
	place := protocol.NewPlace(1, "@me")
	for name, c := range map[string]struct {
		bid
		inDoubt, kept bool
	}{
		"all nodes granted":      {bid: bid{ticket: ticket{place: place}}},
		"a node denied":          {bid: bid{ticket: ticket{place: place, queued: true}}, kept: true},
		"a node may still deny":  {bid: bid{ticket: ticket{place: place}, pending: 1}, kept: true},
		"an answer was lost":     {bid: bid{ticket: ticket{place: place}}, inDoubt: true, kept: true},
		"the call does not wait": {bid: bid{ticket: ticket{queued: true}, pending: 1}},
	} {
		t.Run(name, func(t *testing.T) {
			c.served = true
			a := &acquisition{lease: lease{grants: []grant{{inDoubt: c.inDoubt}}}, policy: new(policy), bid: &c.bid}
			a.dropBid()
			end := a.useTicket()
			require.Equal(t, c.kept, end.place == place)
			require.True(t, end.served)
			require.Zero(t, a.useTicket().ticket, "a second release")
		})
	}
}
