package voters

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/roster"
)

// gate holds acquires back while it is not known whether enough nodes vote, but will be in a moment.
//
// That includes healing: nodes get their nonces, stamps and votes in the background. A process that ends after its first answer would never
// finish that. So an acquire without a quorum waits for it, and so does Close.
type gate struct {
	rules    *rules // set by newGate, then read-only, like the others of this group
	table    *table
	founding *founding
	roster   *roster.Table // may be nil
	announce func()        // is called before the gate opens
	updated  chan struct{} // gets a signal after each update

	started   atomic.Bool      // an acquire has waited for the nodes
	startedAt clock.AtomicMono // when the first one began to

	opening sync.Mutex    // held from announce until the gate is open
	isOpen  atomic.Bool   // written under table.mu
	opened  chan struct{} // closed while the gate is open; guarded by table.mu
}

// healingExchanges is how many exchanges in a row may lie between the last connection and a quorum: for nonce, clocks and stamp; for
// claim, witnesses, their second reading, clocks and stamp; for counters and vote; and again for nodes that need those before them.
const healingExchanges = 20

func newGate(r *rules, t *table, f *founding, seats *roster.Table, announce func()) *gate {
	return &gate{rules: r, table: t, founding: f, roster: seats, announce: announce, updated: make(chan struct{}, 1), opened: make(chan struct{})}
}

func (g *gate) start() {
	if !g.started.Swap(true) {
		g.startedAt.Store(g.rules.Clock.Mono())
	}
}

// whenOpen returns a channel that is closed when the gate is open.
func (g *gate) whenOpen() <-chan struct{} {
	g.table.mu.Lock()
	defer g.table.mu.Unlock()
	return g.opened
}

// update changes node i's status under table.mu. Then it opens the gate if it may, and wakes the other nodes if the change concerns them.
func (g *gate) update(i int, change func(*status)) {
	g.table.mu.Lock()
	n := &g.table.nodes[i]
	before := *n
	change(n)
	concernsOthers := before.state != n.state || before.run != n.run || before.reconnecting && !n.reconnecting
	if concernsOthers {
		g.table.generation.Add(1)
	}
	opens := !g.isOpen.Load() && g.mayOpenLocked()
	g.table.mu.Unlock()
	if opens {
		g.open()
	}
	if concernsOthers {
		g.rules.Pool.Wake()
	}
	select {
	case g.updated <- struct{}{}:
	default:
	}
}

// review is update for progress of node i that its status does not show.
func (g *gate) review(i int) { g.update(i, func(*status) {}) }

// open lets acquires go on.
func (g *gate) open() {
	if g.isOpen.Load() {
		return
	}
	g.opening.Lock()
	defer g.opening.Unlock()
	if g.isOpen.Load() {
		return
	}
	g.announce()
	g.table.mu.Lock()
	defer g.table.mu.Unlock()
	g.isOpen.Store(true)
	close(g.opened)
}

// shutIfUnsure makes acquires wait again if their outcome depends on nodes that are being connected.
func (g *gate) shutIfUnsure() {
	g.table.mu.Lock()
	defer g.table.mu.Unlock()
	if g.isOpen.Load() && !g.mayOpenLocked() {
		g.isOpen.Store(false)
		g.opened = make(chan struct{})
	}
}

// mayOpenLocked returns whether an acquire need not wait: enough nodes vote, or enough have to wait for their vote, or every node is decided.
// One that would fail waits while nodes are healing.
func (g *gate) mayOpenLocked() bool {
	for i, o := range g.founding.ownersLocked() {
		if n := &g.table.nodes[i]; o.kind == clearedForUs && n.state == waiting && !n.reconnecting && n.until <= g.rules.Clock.Mono() {
			return false // our vote is on its way there, and may come after a foreign one
		}
	}
	vote, wait, open := g.table.countLocked()
	if (vote < g.rules.Need || g.founding.quarantine() > 0) && g.isHealingLocked() {
		return false
	}
	return vote >= g.rules.Need || wait >= g.rules.Need || open == 0
}

func (g *gate) maySuffice() bool {
	g.table.mu.Lock()
	defer g.table.mu.Unlock()
	vote, _, open := g.table.countLocked()
	return vote+open >= g.rules.Need || g.isHealingLocked()
}

func (g *gate) isSettled() bool {
	g.table.mu.Lock()
	defer g.table.mu.Unlock()
	const exceptNone = -1
	return g.table.allHeardLocked(exceptNone) && !g.isHealingLocked()
}

// awaitHealing returns when no node is healing, or when enough is closed. A node that is further away than the quorum may not have been
// seen yet: it has until a node timeout after start.
func (g *gate) awaitHealing(enough <-chan struct{}) {
	timer := time.NewTimer(min(g.rules.Timeout, g.startedAt.Load().Add(g.rules.Timeout).Sub(g.rules.Clock.Mono())))
	defer timer.Stop()
	for early := true; early && g.table.hasUnseen() || g.isHealing(); {
		select {
		case <-g.updated:
		case <-timer.C:
			early = false
		case <-enough:
			return
		}
	}
}

// isHealing returns whether a node may come nearer to its vote without waiting for time to pass.
func (g *gate) isHealing() bool {
	g.table.mu.Lock()
	defer g.table.mu.Unlock()
	return g.isHealingLocked()
}

// isHealingLocked is isHealing. Each step that enables another one raises the generation, so nothing is left to do when all nodes in reach have
// handled the last one.
func (g *gate) isHealingLocked() bool {
	needed, busy, connecting, inReach := false, false, false, len(g.table.nodes)
	for i := range g.table.nodes {
		n, o := &g.table.nodes[i], g.founding.ownersLocked()[i]
		needed = needed || n.state == waiting || n.state != away && (o.kind == ownNonce || o.isForeign())
		needed = needed || n.state == voting && g.hasVacantSeatLocked(i)
		switch {
		case n.state == unseen, n.reconnecting:
			connecting = true
		case n.state == away:
			inReach--
		case n.stepping, n.handled != g.table.generation.Load():
			busy = true
		}
	}
	return needed && inReach >= g.rules.majority && (busy || connecting && g.needsAllLocked())
}

// needsAllLocked returns whether healing depends on the nodes that are still connecting. A quorum that votes has the clocks and counters
// that it takes, unless a node belongs to other clients.
func (g *gate) needsAllLocked() bool {
	vote, _, _ := g.table.countLocked()
	all := g.founding.ownersLocked()
	return all.firstVeto() < 0 && (vote < g.rules.Need || g.founding.quarantine() > 0 || slices.ContainsFunc(all, owner.isForeign))
}

// hasVacantSeatLocked returns whether node i has yet to take its vacant seat.
func (g *gate) hasVacantSeatLocked(i int) bool {
	return g.roster != nil && g.roster.Status(i, roster.IDOf(g.table.nodes[i].run)).Stage == roster.Founding
}
