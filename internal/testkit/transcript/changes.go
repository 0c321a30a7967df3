package transcript

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock/redlock/internal/protocol"
)

// newExpiry is by how much a TTL must differ to count as changed, and not just as having run down.
// Transcripts use multiples of 10 s.
const newExpiry = 4 * time.Second

const maxShown = 1000 // bytes of a value

// snapshot has the value and the TTL of each key, and of each field of a hash.
type snapshot map[string]string

func (s *Session) snapshot() snapshot {
	ctx, began, offered := s.t.Context(), time.Now(), false
	keys, err := s.c.Keys(ctx, "*").Result()
	require.NoError(s.t, err)
	all := snapshot{}
	for _, key := range keys {
		pipe := s.c.Pipeline()
		kind, ttl, now := pipe.Type(ctx, key), pipe.PTTL(ctx, key), pipe.Time(ctx)
		text, hash, set := pipe.GetRange(ctx, key, 0, maxShown), pipe.HGetAll(ctx, key), pipe.ZRangeWithScores(ctx, key, 0, -1)
		_, _ = pipe.Exec(ctx) // two of the last three have the wrong type
		require.NoError(s.t, kind.Err())
		expiry := ""
		if ttl.Val() >= 0 {
			expiry, offered = " "+formatDuration(ttl.Val()), offered || ttl.Val() < newExpiry
		}
		switch kind.Val() {
		case "string":
			all[key] = formatText(text.Val()) + expiry
		case "hash":
			// The guard is written only with counters, and nearly every case would repeat it.
			delete(hash.Val(), protocol.GuardField)
			for field, value := range hash.Val() {
				all[key+"["+field+"]"] = formatText(value) + expiry
			}
		case "zset":
			all[key] = formatSet(key, set.Val(), now.Val()) + expiry
		default:
			all[key] = kind.Val() + expiry
		}
	}
	s.stalled = s.stalled || time.Since(s.unoffered) > protocol.OfferLasts*9/10
	if !offered {
		s.unoffered = began
	}
	return all
}

// formatSet returns the places in a queue, or readers with the time that each has left.
func formatSet(key string, set []redis.Z, now time.Time) string {
	members := make([]string, len(set))
	for i, z := range set {
		members[i] = formatText(fmt.Sprintf("%.0f%s", z.Score, z.Member))
		if strings.HasPrefix(key, "redlock:readers:") {
			members[i] = fmt.Sprint(z.Member, " ", formatDuration(max(0, time.UnixMilli(int64(z.Score)).Sub(now))))
		}
	}
	return "{" + strings.Join(members, ", ") + "}"
}

// since returns how s differs from an earlier snapshot.
func (s snapshot) since(before snapshot) (changes []string) {
	both := maps.Clone(before)
	maps.Copy(both, s)
	for _, key := range slices.Sorted(maps.Keys(both)) {
		if s[key] == "" {
			changes = append(changes, key+" is gone")
		} else if s[key] != before[key] && !matches(before[key], s[key], newExpiry) {
			changes = append(changes, key+" = "+s[key])
		}
	}
	return changes
}

// messages returns what was published since the last call: that arrives before an empty message
// that is published now.
func (s *Session) messages() (all []string) {
	if s.sub == nil {
		return nil
	}
	require.NoError(s.t, s.c.Publish(s.t.Context(), s.channels[0], "").Err())
	for {
		m := s.receive().(*redis.Message)
		if m.Payload == "" {
			return all
		}
		all = append(all, fmt.Sprintf("%s hears %q", m.Channel, m.Payload))
	}
}

// awaitChannels waits until the server confirms that the session has n subscriptions.
func (s *Session) awaitChannels(n int) {
	for {
		if got, ok := s.receive().(*redis.Subscription); ok && got.Count == n {
			return
		}
	}
}

func (s *Session) receive() any {
	got, err := s.sub.ReceiveTimeout(s.t.Context(), time.Minute)
	require.NoError(s.t, err)
	return got
}
