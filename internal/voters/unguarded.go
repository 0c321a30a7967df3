package voters

import (
	"context"
	"slices"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// Clients without a restart guard write no marker, and the first nonce ends their locks and shuts them out. A pool that was given a guard
// writes that nonce, for this is how the guard is turned on. A pool that names none may just lack WithBestEffort. So it first asks the
// servers whether their clients have a guard, and writes nothing if most say no. Empty servers cannot tell, so there its nonce is tentative.

const (
	reasonUnguarded = reason.Text("best-effort clients use this keyspace: add WithBestEffort. To turn the guard on, stop them and set " +
		"WithRestartGuard(30s)")
	reasonGuardTurnedOn = reason.Text("this pool turns the restart guard on: best-effort clients have used this node, and are refused from now on")
)

// Assumption is embedded in an option that sets a restart guard which the user has not named.
type AssumedGuard struct{}

func (AssumedGuard) assumesGuard() {}

// AssumesGuard returns whether an option embeds Assumption.
func AssumesGuard(option any) bool {
	_, ok := option.(interface{ assumesGuard() })
	return ok
}

// unguarded returns whether the keyspace belongs to clients without a restart guard. They need a majority to hold a lock, so a stray one
// that has used fewer nodes does not make it so.
func (all markerAuthors) areUnguarded() bool {
	off := 0
	for _, author := range all {
		if author.guard == protocol.GuardOff {
			off++
		}
	}
	return off > len(all)/2
}

// known returns what an inspection of node i need not ask.
func (sc *settingsCheck) alreadyKnown(i int) alreadyKnown {
	sc.table.mu.Lock()
	defer sc.table.mu.Unlock()
	return alreadyKnown{runID: sc.table.nodes[i].process != "", guardOn: sc.authors[i].guard == protocol.GuardOn}
}

// isTentative returns whether a nonce for node i has to yield to clients without a restart guard: neither the user nor any node has said
// that the keyspace has one, and they have not used this server. To cancel a nonce deletes the fence counters, too.
func (sc *settingsCheck) isTentative(i int) bool {
	sc.table.mu.Lock()
	defer sc.table.mu.Unlock()
	hasGuard := func(author markerAuthor) bool { return author.guard == protocol.GuardOn }
	return sc.cfg.GuardAssumed && sc.authors[i].guard != protocol.GuardOff && !slices.ContainsFunc(sc.authors, hasGuard)
}

// needsRereadLocked returns whether node i may show clients without a guard by now, as another node has begun to since its last inspection.
// Without that, a service's first lock would be seen on one node after the other, and each time be taken for a stray one on a minority.
func (sc *settingsCheck) needsReinspectionLocked(i int) bool {
	use := sc.authors[i].guard
	return sc.findsAtInspection[i] < sc.unguardedFinds && sc.table.nodes[i].state == waiting && use != protocol.GuardOn && use != protocol.GuardOff
}

func (sc *settingsCheck) awaitsReinspectionsLocked() bool {
	for i := range sc.authors {
		if sc.needsReinspectionLocked(i) {
			return true
		}
	}
	return false
}

// needsReread is needsRereadLocked. Give sightings to wasReread after the inspection.
func (sc *settingsCheck) needsReinspection(i int) (sightings int, needed bool) {
	sc.table.mu.Lock()
	defer sc.table.mu.Unlock()
	return sc.unguardedFinds, sc.needsReinspectionLocked(i)
}

// wasReread notes an inspection of node i that has left after so many sightings.
func (sc *settingsCheck) noteInspection(i, sightings int) {
	sc.table.mu.Lock()
	news := sc.findsAtInspection[i] < sightings
	sc.findsAtInspection[i] = sightings
	sc.table.mu.Unlock()
	if news {
		sc.table.wake()
	}
}

// Unguarded returns whether the keyspace belongs to clients without a restart guard. Its arguments are those of InitSlots.
func Unguarded(ctx context.Context, clients []*redis.Client, slots []protocol.Slot, prefix string) bool {
	cfg := newConfig(Options{Slots: slots, Keys: protocol.Keyspace(prefix)})
	answers := make(chan protocol.GuardUse, len(clients))
	for i, c := range clients {
		go func() { answers <- cfg.askGuardUse(ctx, c, i) }() // ends with the client's timeouts, or when it is closed
	}
	alike := map[protocol.GuardUse]int{}
	for range clients {
		use := <-answers
		if alike[use]++; alike[use] > len(clients)/2 { // a node that hangs cannot change the result
			return use == protocol.GuardOff
		}
	}
	return false
}

func (cfg *config) askGuardUse(ctx context.Context, client *redis.Client, i int) protocol.GuardUse {
	cmds := protocol.ReadGuardUse(cfg.KeysOf(i).State())
	sendInTurn(ctx, client, cmds)
	use, _ := protocol.ParseGuardUse(cmds)
	return use
}
