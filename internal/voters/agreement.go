package voters

import (
	"context"
	"fmt"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/fence"
)

// Agreement is the settings that all clients of a keyspace must share.
type Agreement struct {
	Nodes, Need     int
	Guard, Failover time.Duration
	Legacy          bool // stored as redlock/1, which has no Failover
}

const (
	settingsLayout       = format + " n=%d k=%d guard=%d failover=%d stripes=%d"
	legacySettingsLayout = legacyFormat + " n=%d k=%d guard=%d stripes=%d"
)

// String returns the settings as a marker has them.
func (a Agreement) String() string {
	if a.Legacy {
		return fmt.Sprintf(legacySettingsLayout, a.Nodes, a.Need, a.Guard.Milliseconds(), fence.Stripes)
	}
	return fmt.Sprintf(settingsLayout, a.Nodes, a.Need, a.Guard.Milliseconds(), a.Failover.Milliseconds(), fence.Stripes)
}

// parseAgreement is the inverse of String. ok is false for any text that String does not return.
func parseAgreement(settings string) (a Agreement, ok bool) {
	var guard, failover, stripes int64
	if _, err := fmt.Sscanf(settings, settingsLayout, &a.Nodes, &a.Need, &guard, &failover, &stripes); err != nil {
		a.Legacy = true
		_, _ = fmt.Sscanf(settings, legacySettingsLayout, &a.Nodes, &a.Need, &guard, &stripes)
	}
	a.Guard, a.Failover = time.Duration(guard)*time.Millisecond, time.Duration(failover)*time.Millisecond
	return a, a.String() == settings && a.Need > 0 && guard >= 0 && failover >= 0
}

// wait returns how long its clients watch a nonce: guard + F, by the slowest clock.
func (a Agreement) wait(drift clock.Drift) time.Duration {
	return drift.Stretch(min(a.Guard, clock.Forever) + min(a.Failover, clock.Forever))
}

// succeeds returns whether old is a redlock/1 keyspace with the same quorums. It can be migrated if its guard is no longer than ours.
func (a Agreement) succeeds(old Agreement) bool {
	return old.Legacy && old.Nodes == a.Nodes && old.Need == a.Need
}

// Agreed returns the settings that most nodes vote under or, where none votes, wait under. ok is false if no marker has any.
func Agreed(ctx context.Context, clients []*redis.Client, prefix string) (most Agreement, ok bool) {
	weight, voting := map[Agreement]int{}, map[Agreement]int{}
	markers := make(chan marker, len(clients))
	for _, c := range clients {
		go func() { // ends with the client's timeouts, or when it is closed
			markers <- parseMarker(c.HGet(ctx, prefix+StateKey, markerField).Val())
		}()
	}
	for range clients {
		m := <-markers
		a, known := parseAgreement(m.settings)
		if !known {
			continue
		}
		if weight[a]++; m.votes() {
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
