package voters

import (
	"context"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// Clients without a restart guard write no marker, and the first nonce ends their locks and shuts them out. A pool that was given a guard
// writes that nonce, for this is how the guard is turned on. A command without --guard only assumes one, so it first asks the servers
// whether their clients have one, and writes nothing if they do not. Empty servers cannot tell, so there its nonce is tentative.

const reasonUnguarded = reason.Text("the nodes' last clients had no restart guard, and turning it on would end their locks and refuse them " +
	"from then on: give --guard 0 or --best-effort to work as they do, although a restart or failover can then give a lock two owners. " +
	"To turn the guard on, stop them all and give --guard with a duration")

// turnedGuardOn is the advice for a pool that may merely lack an option. state is the key of the hash.
func turnedGuardOn(state string) error {
	return reason.Format("this pool turns the restart guard on, so the best-effort clients that have used this node are refused from now on. "+
		"If that is a mistake, restart it with WithBestEffort, and run HDEL %s %s on every node", state, protocol.MarkerField)
}

// Assumption is embedded in an option that sets a restart guard which the user has not chosen.
type Assumption struct{}

func (Assumption) assumesGuard() {}

// AssumesGuard returns whether an option embeds Assumption.
func AssumesGuard(option any) bool {
	_, ok := option.(interface{ assumesGuard() })
	return ok
}

// unguarded returns whether the keyspace belongs to clients without a restart guard. A stray one that has used a minority of the nodes
// after their restart does not make it so.
func (all owners) unguarded() bool {
	on, off := 0, 0
	for _, o := range all {
		switch o.guard {
		case protocol.GuardOn:
			on++
		case protocol.GuardOff:
			off++
		}
	}
	return off >= max(1, on)
}

// Unguarded returns whether the keyspace belongs to clients without a restart guard. Its arguments are those of InitSlots.
func Unguarded(ctx context.Context, clients []*redis.Client, slots []protocol.Slot, prefix string) bool {
	r := newRules(Options{Slots: slots, Keys: protocol.Keyspace(prefix)})
	answers := make(chan protocol.GuardUse, len(clients))
	for i, c := range clients {
		go func() { answers <- r.askGuardUse(ctx, c, i) }() // ends with the client's timeouts, or when it is closed
	}
	var heard owners
	alike := map[protocol.GuardUse]int{}
	for range clients {
		use := <-answers
		heard = append(heard, owner{guard: use})
		if alike[use]++; use != protocol.GuardUnknown && alike[use] > len(clients)/2 {
			break // a node that hangs cannot change the result
		}
	}
	return heard.unguarded()
}

func (r *rules) askGuardUse(ctx context.Context, client *redis.Client, i int) protocol.GuardUse {
	cmds := protocol.ReadGuardUse(r.KeysOf(i).State())
	sendInTurn(ctx, client, cmds)
	use, _ := protocol.ParseGuardUse(cmds)
	return use
}
