package voters

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/roster"
)

// Init lets the nodes of a new keyspace vote at once. It writes into each marker that no lock is held there. That must be true. Otherwise
// two clients can own one lock, and no server can notice it: a server that lost its data looks like a new one. So Init changes nothing if
// one of the nodes does not answer, must not vote, was used before, or has the key of a lock. After Init, the first client gives each node
// its vote without a wait. A client with fewer nodes than Init was given is refused.
func Init(ctx context.Context, clients []*redis.Client, prefix string) error {
	return InitSlots(ctx, clients, nil, prefix)
}

// InitSlots is Init for nodes that may be hash slots. Each client leads to the master of its slot. slots may be nil.
func InitSlots(ctx context.Context, clients []*redis.Client, slots []protocol.Slot, prefix string) error {
	// 1. Look at all nodes.
	r := newRules(Options{Slots: slots, Keys: protocol.Keyspace(prefix), Guard: clock.Forever, EvictionAllowed: true}) // the most lenient pool that reads markers
	var names []string
	var found []view
	for i, client := range clients {
		got, err := r.lookAlone(ctx, client, i, len(clients))
		names, found = append(names, client.Options().Addr), append(found, got)
		if err = cmp.Or(err, twinError(names, i, func(j int) string { return found[j].server.process })); err != nil {
			return fmt.Errorf("redlock: node %s: %w; no node was changed", names[i], err)
		}
	}

	// 2. Mark each, unless it has changed meanwhile. A missing marker may go missing again, so a unique one comes first: then a
	// write that is late finds something else.
	r.Nodes = names
	rosters := r.firstRosters(found)
	for i, client := range clients {
		run, keys := found[i].server.run, r.KeysOf(i)
		nonce, done := protocol.State{Marker: protocol.Clearing(run)}, protocol.Cleared(run).With(protocol.Note{Nodes: len(clients)})
		nonce, err := replaceAlone(ctx, client, protocol.Mark{Key: keys.State(), From: found[i].stored, To: nonce})
		if err == nil {
			mark := protocol.Mark{Key: keys.State(), From: nonce, To: done}
			if rosters != nil {
				mark.Roster = protocol.Swap{From: nonce.Roster, To: rosters[i].String()}
			}
			_, err = replaceAlone(ctx, client, mark)
		}
		if err != nil {
			return fmt.Errorf("redlock: node %s: %w; %d of %d nodes are marked", names[i], err, i, len(clients))
		}
	}
	return nil
}

// firstRosters seats these servers together; it returns nil if they have no seats. So Init ends no wait in another list of nodes.
func (r *rules) firstRosters(found []view) []roster.Roster {
	if !r.hasRoster() {
		return nil
	}
	var runs []roster.ID
	var stored []string
	for _, got := range found {
		runs, stored = append(runs, roster.IDOf(got.server.run)), append(stored, got.stored.Roster)
	}
	return roster.Found(r.Nodes, runs, stored, time.Now())
}

// lookAlone inspects node i of n. It returns an error if that cannot get a new keyspace.
func (r *rules) lookAlone(ctx context.Context, client *redis.Client, i, n int) (view, error) {
	inspection, keys := r.Inspection(i), r.KeysOf(i)
	sendInTurn(ctx, client, inspection)
	if err := inspection[0].Err(); err != nil {
		return view{}, reason.WithoutSecrets(err, client.Options().Username, client.Options().Password)
	}
	got := r.read(i, inspection)
	m := got.stored.Marker
	terms, _ := m.Agreement()
	switch s := r.standingOf(m, got.server.run); {
	case got.fault != nil:
		return got, got.fault
	case s == unmarked, s == cleared:
	case s != watched || !m.IsNew():
		return got, reason.Text("it was used before: it has its vote, or gets it back by itself when its wait is over")
	case !m.IsByInit() && terms.Nodes != n:
		return got, reason.Format("its clients have another number of nodes than %d (%s): name all of them, for the others may vote and hold locks", n, reason.Quote(m.Settings()))
	}
	got.stored.Guard = r.askGuardUse(ctx, client, i) // for Mark, which keeps it
	scan := client.Scan(ctx, 0, keys.Pattern("*"), 1000).Iterator()
	for scan.Next(ctx) {
		if keys.MayLock(scan.Val()) {
			return got, reason.Text("it has the key " + reason.Quote(scan.Val()) + ", which may be a lock: wait until it has run out")
		}
	}
	if reason.IsForbidden(scan.Err()) {
		return got, reason.Format("it cannot be searched for locks (%v): grant its user +scan, and run this again", scan.Err())
	}
	return got, scan.Err()
}

// replaceAlone returns the state that mark has written.
func replaceAlone(ctx context.Context, client *redis.Client, mark protocol.Mark) (protocol.State, error) {
	if err := client.ScriptLoad(ctx, protocol.MarkScript.Source).Err(); err != nil {
		return protocol.State{}, err
	}
	for range maxRosterWrites { // a waiting pool may write the roster meanwhile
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
	return protocol.State{}, reason.Text("its marker has just been changed: a client is at work")
}

// sendInTurn sends commands until one fails. The error stays with that command.
func sendInTurn(ctx context.Context, client *redis.Client, cmds []redis.Cmder) {
	for _, cmd := range cmds {
		if err := client.Process(ctx, cmd); err != nil && !errors.Is(err, redis.Nil) && slotError(err) == nil {
			return
		}
	}
}
