package redlock

import (
	"testing"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

func TestThePlanOfARelease(t *testing.T) {
	const place = protocol.Place("place")
	fresh, queued := ticket{place: place}, ticket{place: place, queued: true}
	denied, unanswered := &QuorumError{verdict: ErrHeld, key: 1}, &QuorumError{verdict: ErrNoQuorum}
	leaves := releasePlan{next: protocol.Leave(place), reach: allNodes}
	for name, c := range map[string]struct {
		ending
		want releasePlan
	}{
		"an owner that never queued": {ending{ticket: ticket{place: place, served: true}}, releasePlan{sequel: wakeLocalWaiter}},
		"an owner that had queued": {ending{ticket: ticket{place: place, queued: true, served: true}},
			releasePlan{next: protocol.Leave(place), reach: allNodes, sequel: wakeLocalWaiter}},
		"a TryLock that one node denied": {ending{ticket: ticket{queued: true, served: true}}, releasePlan{sequel: wakeLocalWaiter}},
		"a second release":               {ending{cause: ErrUnlocked}, releasePlan{}},
		"a failed TryLock":               {ending{ticket: ticket{queued: true}, keys: 1, cause: denied}, releasePlan{}},
		"a failed adoption":              {ending{predecessor: "old", cause: denied}, releasePlan{next: protocol.GiveBack("old")}},
		"a failed handoff":               {ending{kind: inTransit, predecessor: "old", cause: denied}, releasePlan{}},
		"a new waiter without a quorum":  {ending{ticket: fresh, keys: 1, cause: unanswered}, releasePlan{}},
		"an old waiter without a quorum": {ending{ticket: queued, keys: 1, cause: unanswered}, leaves},
		"a waiter of a closed pool":      {ending{ticket: queued, keys: 1, cause: ErrClosed}, leaves},
		"a denied waiter":                {ending{ticket: queued, keys: 1, cause: denied}, releasePlan{next: protocol.Join(place)}},
		"a denied MultiLock": {ending{ticket: queued, keys: 2, cause: denied},
			releasePlan{next: protocol.Stay(place), reach: allNodes, sequel: awaitBlockingKey, blocking: 1}},
		"a denied fair MultiLock": {ending{ticket: queued, keys: 2, fair: true, cause: denied},
			releasePlan{next: protocol.Stay(place), sequel: awaitBlockingKey, blocking: 1}},
	} {
		require.Equal(t, c.want, c.plan(), name)
	}
}
