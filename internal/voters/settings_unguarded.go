package voters

import (
	"context"
	"slices"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// Best-effort clients, which have no restart guard, write no marker. The first nonce that a pool with a guard writes ends their locks and
// shuts them out. A pool whose user has named a guard writes that nonce, for this is how the guard is turned on. But a pool whose guard is
// only assumed, as the default, may just lack WithBestEffort by mistake. So it first asks the servers whether their clients have a guard,
// and writes nothing if most say no. Empty servers cannot tell, so there its nonce is tentative: a best-effort client may remove it.

const (
	reasonUnguarded = reason.Text("best-effort clients use this key prefix: add WithBestEffort. To turn the guard on, stop them and set " +
		"WithRestartGuard(30s)")
	reasonGuardTurnedOn = reason.Text("this pool turns the restart guard on: best-effort clients have used this node, and are refused from now on")
)

// AssumedGuard is embedded in an option that sets a restart guard which the user has not named, as the command's default does.
type AssumedGuard struct{}

func (AssumedGuard) assumesGuard() {}

// AssumesGuard returns whether an option embeds AssumedGuard.
func AssumesGuard(option any) bool {
	_, ok := option.(interface{ assumesGuard() })
	return ok
}

// areUnguarded returns whether the keyspace belongs to clients without a restart guard. They need a majority to hold a lock, so a stray one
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

// alreadyKnown returns what an inspection of node i need not ask again: that its server has a run_id, and that its clients have a guard.
func (sc *settingsCheck) alreadyKnown(i int) alreadyKnown {
	sc.table.mu.Lock()
	defer sc.table.mu.Unlock()
	return alreadyKnown{runID: sc.table.nodes[i].process != "", guardOn: sc.authors[i].guard == protocol.GuardOn}
}

// isTentative returns whether a nonce for node i has to yield to clients without a restart guard. That is so if neither the user nor any
// node has said that the keyspace has a guard. But on a server that such clients have used it is never so: to cancel a nonce deletes the
// fence counters, too, and their tokens would fall.
func (sc *settingsCheck) isTentative(i int) bool {
	sc.table.mu.Lock()
	defer sc.table.mu.Unlock()
	hasGuard := func(author markerAuthor) bool { return author.guard == protocol.GuardOn }
	return sc.cfg.GuardAssumed && sc.authors[i].guard != protocol.GuardOff && !slices.ContainsFunc(sc.authors, hasGuard)
}

// needsReinspectionLocked returns whether node i may show clients without a guard by now: it is waiting, has not shown which kind its
// clients are, and another node has begun to show such clients since its last inspection.
//
// Inspections are up to a second apart. Without another one, a best-effort service's first lock would be seen on one node after the other,
// and each time be taken for that of a stray client on a minority.
func (sc *settingsCheck) needsReinspectionLocked(i int) bool {
	use := sc.authors[i].guard
	unknown := use != protocol.GuardOn && use != protocol.GuardOff
	return sc.findsAtInspection[i] < sc.unguardedFinds && sc.table.nodes[i].state == waiting && unknown
}

// awaitsReinspectionsLocked returns whether some node has yet to be inspected again, so that it is too early to call best-effort clients
// strays.
func (sc *settingsCheck) awaitsReinspectionsLocked() bool {
	for i := range sc.authors {
		if sc.needsReinspectionLocked(i) {
			return true
		}
	}
	return false
}

// needsReinspection is needsReinspectionLocked for a caller without table.mu. It also returns how often nodes have begun to show clients
// without a guard so far; give that to noteInspection after the next inspection.
func (sc *settingsCheck) needsReinspection(i int) (finds int, needed bool) {
	sc.table.mu.Lock()
	defer sc.table.mu.Unlock()
	return sc.unguardedFinds, sc.needsReinspectionLocked(i)
}

// noteInspection notes an inspection of node i that left after so many finds of clients without a guard. If it is the first to cover them,
// it wakes the nodes, which may be waiting for it.
func (sc *settingsCheck) noteInspection(i, finds int) {
	sc.table.mu.Lock()
	news := sc.findsAtInspection[i] < finds
	sc.findsAtInspection[i] = finds
	sc.table.mu.Unlock()
	if news {
		sc.table.wake()
	}
}

// Unguarded returns whether the keyspace belongs to clients without a restart guard: a majority of the servers says so. It is for commands
// that have no pool, and its arguments are those of InitSlots.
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

// askGuardUse asks node i's server whether its clients have a restart guard. After an error it returns GuardUnknown.
func (cfg *config) askGuardUse(ctx context.Context, client *redis.Client, i int) protocol.GuardUse {
	cmds := protocol.ReadGuardUse(cfg.KeysOf(i).State())
	sendInTurn(ctx, client, cmds)
	use, _ := protocol.ParseGuardUse(cmds)
	return use
}
