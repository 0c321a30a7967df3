package manage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/roster"
	"github.com/redlock/redlock/internal/token"
	"github.com/redlock/redlock/internal/voters"
)

// A new server has no marker, and so looks like one that has lost its data: the first lock would
// have to wait for a restart delay (rule 4 of docs/safety.md). With redlock init, an operator
// declares that the servers hold no lock. This file writes that declaration, the cleared marker,
// through plain clients and without a pool. It is safe only under assumption 2, so it refuses
// wherever it can see a sign of earlier use.

// Init lets the nodes of a new keyspace vote at once. It writes into each marker that no lock is
// held there. That must be true. Otherwise two clients can own one lock, and no server can notice
// it: a server that lost its data looks like a new one. So Init changes nothing if one of the nodes
// does not answer, must not vote, was used before, or has the key of a lock. After Init, the first
// client gives each node its vote without a restart delay. A client with fewer nodes than Init was
// given is refused.
//
// Init also refuses a keyspace that belongs to best-effort clients. They ignore its markers, and
// would go on taking locks.
//
// A repeated call changes nothing. It returns a *UsedError once a client has taken the markers
// over, or a server has restarted with one.
func Init(ctx context.Context, clients []*redis.Client, prefix string) error {
	return InitSlots(ctx, clients, nil, prefix)
}

// UsedError says that the keyspace exists already, with as many nodes as Init was given.
type UsedError struct {
	Waits []bool // by node: it may have forgotten a lock, so it has to sit out a restart delay
}

func (*UsedError) Error() string {
	return "redlock: the nodes were used before: each has its vote, or gets it back by itself after its restart delay; no node was changed"
}

// SilentError says that a node has not answered Init, or has refused its first command. Pool.Check
// explains that better than a plain client can.
type SilentError struct {
	Node int
	Why  error
	name string
}

func (e *SilentError) Error() string { return initRefusal(e.name, e.Why).Error() }

func initRefusal(node string, why error) error {
	return fmt.Errorf("redlock: node %s: %w; no node was changed", node, why)
}

// InitSlots is Init for nodes that may be hash slots. Each client leads to the master of its slot.
// slots may be nil.
func InitSlots(ctx context.Context, clients []*redis.Client, slots []protocol.Slot, prefix string) error {
	return initNodes(ctx, clients, voters.Options{Slots: slots, Keys: protocol.Keyspace(prefix)}, true)
}

// InitAfterBestEffort is InitSlots for a caller who knows that any best-effort clients have ended.
func InitAfterBestEffort(ctx context.Context, clients []*redis.Client, slots []protocol.Slot, prefix string) error {
	return initNodes(ctx, clients, voters.Options{Slots: slots, Keys: protocol.Keyspace(prefix)}, false)
}

// initNodes is InitSlots for the slots and the keys of o.
func initNodes(ctx context.Context, clients []*redis.Client, o voters.Options, yieldToBestEffort bool) error {
	// 1. Inspect all nodes, as the most lenient pool would that reads markers and names no guard.
	o.Guard, o.GuardAssumed, o.EvictionAllowed = clock.Forever, true, true
	var names []string
	var found []server
	for i, client := range clients {
		var silence error
		got := server(voters.Inspect(o, i, func(inspection []redis.Cmder) {
			sendInTurn(ctx, client, inspection)
			silence = inspection[0].Err()
		}))
		login := client.Options()
		if silence != nil {
			return &SilentError{Node: i, Why: reason.WithoutSecrets(silence, login.Username, login.Password), name: login.Addr}
		}
		names, found = append(names, login.Addr), append(found, got)
		duplicate := voters.DuplicateError(names, i, func(j int) string { return found[j].Server.Process })
		if err := cmp.Or(got.obstacle(len(clients)), duplicate); err != nil {
			return initRefusal(names[i], err)
		}
	}
	o.Nodes = names

	// 2. Leave a keyspace alone that exists, or may have locks. A deploy script may repeat Init for
	// best-effort clients that list all these nodes. That grows nothing, and so is no mistake.
	wasUsed, isCleared := slices.ContainsFunc(found, server.wasUsed), areClearedTogether(&o, found)
	bestEffort := voters.BestEffortUseOf(len(found), func(i int) protocol.GuardUse { return found[i].Guard })
	switch {
	case yieldToBestEffort && bestEffort != nil && !(bestEffort.OnMost && (wasUsed || isCleared)):
		return initRefusal(names[bestEffort.Node], voters.UsedByBestEffort)
	case wasUsed:
		used := new(UsedError)
		for _, got := range found {
			used.Waits = append(used.Waits, got.lacksVote())
		}
		return used
	case isCleared: // a repeated call; clients without a guard leave the markers so
		return nil
	}
	for i, client := range clients {
		if err := searchLocks(ctx, client, o.KeysOf(i), o.Keys == ""); err != nil {
			return initRefusal(names[i], err)
		}
	}

	// 3. Mark each, unless it has changed meanwhile. That takes two writes. A missing marker may go
	// missing again, in a flush after the server was used, and a late write would then clear it
	// wrongly. So a unique marker comes first, and only that is replaced by the cleared one.
	rosters := firstRosters(&o, found)
	for i, client := range clients {
		run, keys := found[i].Server.Run, o.KeysOf(i)
		nonce, done := protocol.State{Marker: protocol.Clearing(run)}, protocol.Cleared(run).With(protocol.Note{Nodes: len(clients)})
		nonce, err := markDirectly(ctx, client, protocol.Mark{Key: keys.State(), From: found[i].Stored, To: nonce})
		if err == nil {
			mark := protocol.Mark{Key: keys.State(), From: nonce, To: done}
			if len(clients) == 1 && voters.IsFollowed(found[i].Server, nil) { // no pool may come before a partition
				mark.Counters = protocol.Following{Run: run}.Fields()
			}
			if rosters != nil {
				mark.Roster = protocol.Swap{From: nonce.Roster, To: rosters[i].String()}
			}
			_, err = markDirectly(ctx, client, mark)
		}
		if err != nil {
			return fmt.Errorf("redlock: node %s: %w; %d of %d nodes are marked", names[i], reason.Explain(err), i, len(clients))
		}
	}
	return nil
}

// firstRosters returns, by node, the rosters that seat these servers together; nil if they have no
// seats. A roster names just these runs, so an Init of some servers ends no restart delay in
// another list of nodes.
func firstRosters(o *voters.Options, found []server) []roster.Roster {
	if !o.HasRoster() {
		return nil
	}
	var runs []roster.ID
	var stored []string
	for _, got := range found {
		runs, stored = append(runs, roster.IDOf(got.Server.Run)), append(stored, got.Stored.Roster)
	}
	return roster.Bootstrap(o.Nodes, runs, stored, time.Now())
}

// server is what Init has found on a node.
type server voters.Inspected

// obstacle returns an error if the server must not vote, or has a marker of a keyspace with another
// number of nodes than n, or an unknown one. A marker that an earlier Init has left unused is no
// obstacle.
func (got server) obstacle(n int) error {
	// A keyspace of n nodes is no error here. InitSlots reports it once it has seen them all.
	switch m := got.Stored.Marker; {
	case got.Fault != nil:
		return got.Fault
	case m == "", got.writersNodeCount() == n, m.IsByInit() && !got.wasUsed():
		return nil
	case got.writersNodeCount() == 0:
		return reason.Text("it was used before: redlock doctor says what it needs to vote")
	}
	return reason.Format("it was used before, as one of %d nodes and not of %d: name all of them, for the others may vote and hold locks",
		got.writersNodeCount(), n)
}

// writersNodeCount returns how many nodes the writer of the marker had; 0 if that is unknown.
func (got server) writersNodeCount() int {
	if got.Stored.Marker.IsByInit() {
		return got.Stored.Note().Nodes
	}
	terms, _ := got.Stored.Marker.Agreement()
	return terms.Nodes
}

// wasUsed returns whether the marker shows that the server may have had a vote. Any marker does,
// except two of the present run: that of Init, and a nonce that was the server's first marker.
func (got server) wasUsed() bool {
	m := got.Stored.Marker
	return m != "" && (m.IsLegacy() || m.Run() != got.Server.Run || !m.IsCleared() && !m.IsNew())
}

// lacksVote returns whether the marker keeps the server from voting, under whichever settings: it
// is missing, of another run, or a nonce.
func (got server) lacksVote() bool {
	m := got.Stored.Marker
	return m.Run() != got.Server.Run || !m.IsVote() && !m.IsCleared()
}

// areClearedTogether returns whether one Init has marked exactly these servers: each is cleared for
// so many nodes and, if they have seats, has its own in the same roster as the others.
func areClearedTogether(o *voters.Options, found []server) bool {
	for _, got := range found {
		first, _ := roster.Parse(found[0].Stored.Roster, len(found))
		own, _ := roster.Parse(got.Stored.Roster, len(found))
		seated := own.Own.Run == roster.IDOf(got.Server.Run) && slices.Equal(own.Seats, first.Seats)
		if !got.Stored.Marker.IsCleared() || got.writersNodeCount() != len(found) || o.HasRoster() && !seated {
			return false
		}
	}
	return true
}

// searchLocks scans a server, and returns an error if it may have a lock, or cannot be scanned.
// Under a prefix, any key that could be a lock's counts. bare says that there is no prefix: the
// names are then shared with all other data, so only keys with a lock's value count.
func searchLocks(ctx context.Context, client *redis.Client, space protocol.Keyspace, bare bool) error {
	for cursor := uint64(0); ; {
		keys, next, err := client.Scan(ctx, cursor, space.Pattern("*"), 1000).Result()
		if reason.IsForbidden(err) {
			return reason.Format("it cannot be searched for locks (%v): grant its user +scan, and run this again", err)
		}
		keys = slices.DeleteFunc(keys, func(key string) bool { return !space.MayLock(key) })
		if err == nil && bare {
			keys, err = filterOurLocks(ctx, client, keys)
		}
		if len(keys) > 0 {
			return reason.Text("it has the key " + reason.Quote(keys[0]) + ", which may be a lock: wait until it has run out")
		}
		if cursor = next; err != nil || cursor == 0 {
			return err
		}
	}
}

// filterOurLocks returns the keys whose values are those of this library's locks. Keys of other
// types than strings are none.
func filterOurLocks(ctx context.Context, client *redis.Client, keys []string) (locks []string, _ error) {
	pipe := client.Pipeline()
	for _, key := range keys {
		pipe.GetRange(ctx, key, 0, protocol.MaxToken)
	}
	replies, _ := pipe.Exec(ctx) // each has its own error
	for i, reply := range replies {
		value, err := reply.(*redis.StringCmd).Result()
		if err != nil && !redis.HasErrorPrefix(err, "WRONGTYPE") {
			return nil, reason.Format("it cannot be searched for locks: %v", err)
		}
		if _, isToken := token.Read(value); isToken || value == protocol.SharedValue {
			locks = append(locks, keys[i])
		}
	}
	return locks, nil
}

// markDirectly runs a compare-and-set of the marker through a plain client, and returns the state
// that it has written. If only the roster has changed meanwhile, as a waiting pool may do, it tries
// again. If the marker has, it returns an error.
func markDirectly(ctx context.Context, client *redis.Client, mark protocol.Mark) (protocol.State, error) {
	if err := client.ScriptLoad(ctx, protocol.MarkScript().Source).Err(); err != nil {
		return protocol.State{}, err
	}
	for range voters.MaxRosterWrites {
		cmds := mark.Commands()
		sendInTurn(ctx, client, cmds)
		now, replaced, err := mark.Result(cmds)
		if err != nil || replaced {
			return now, err
		}
		if now.Marker != mark.From.Marker || mark.Roster.To == "" {
			break
		}
		mark.Roster.From = now.Roster
	}
	return protocol.State{}, reason.Text("a client has just begun to use it")
}

// sendInTurn sends commands one by one until one fails. The error stays with that command. A
// missing value is no failure, and neither is a refusal of the slot, which the later commands
// explain.
func sendInTurn(ctx context.Context, client *redis.Client, cmds []redis.Cmder) {
	for _, cmd := range cmds {
		if err := client.Process(ctx, cmd); err != nil && !errors.Is(err, redis.Nil) && voters.SlotError(err) == nil {
			return
		}
	}
}
