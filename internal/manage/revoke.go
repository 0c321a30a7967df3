package manage

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/protocol"
)

// Revoke takes a lock away from its holder, without giving it to anybody else: the holder learns it
// at its next renewal, and the keys expire when they would have expired without renewals. id is the
// token's ID, and left is how long the lock was seen to last. No mark lasts longer than most, the
// longest that a holder trusts a key: a minimum hold, a long lease or a clock that was set back
// would name hours. If Revoke was interrupted, call it again.
//
// It asks each node twice. First it puts a mark in the token's place. Then it makes all marks last
// as long as the longest: otherwise the holder could get the lock back where its mark ends first,
// and go on. integration/model/revoke.go has the proof.
//
// It returns on how many nodes the lock is revoked, and for how long the marks last. The holder
// loses the lock if they are a majority. errs is in the order of the clients: why a node did not
// answer.
func Revoke(ctx context.Context, clients []*redis.Client, key, readers, id string, left, most time.Duration) (nodes int, lasts time.Duration, errs []error) {
	return RevokeEach(ctx, clients, func(int) (string, string) { return key, readers }, id, left, most)
}

// RevokeEach is Revoke for nodes whose keys differ, as those of hash slots do.
func RevokeEach(ctx context.Context, clients []*redis.Client, keysOf func(node int) (key, readers string), id string, left, most time.Duration) (nodes int, lasts time.Duration, errs []error) {
	errs = make([]error, len(clients))
	marks := make([]time.Duration, len(clients))        // how long each one lasts; 0: there is none
	least := min(left, most).Truncate(time.Millisecond) // that a mark has to last
	// The script replies how long the mark lasts; 0 if there is neither the token nor a mark.
	ask := func(i int) {
		key, readers := keysOf(i)
		cmd := redis.NewDurationCmd(ctx, time.Millisecond,
			"evalsha", protocol.RevokeScript().Digest, 2, key, readers, id, least.Milliseconds(), most.Milliseconds())
		if errs[i] = clients[i].ScriptLoad(ctx, protocol.RevokeScript().Source).Err(); errs[i] == nil {
			errs[i] = clients[i].Process(ctx, cmd)
		}
		marks[i] = cmd.Val()
	}
	var all sync.WaitGroup
	for i := range clients {
		all.Go(func() { ask(i) })
	}
	all.Wait()
	id, least = "", max(least, slices.Max(marks)) // without an ID, the script only prolongs a mark
	for i := range clients {
		// Nodes without a mark do not count: the holder may have renewed the lock there since.
		if marks[i] > 0 {
			all.Go(func() { ask(i) })
		}
	}
	all.Wait()
	for _, mark := range marks {
		if mark > 0 {
			nodes++
		}
	}
	return nodes, least, errs
}
