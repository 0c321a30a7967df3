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
type Gate struct {
	cfg      *config // set by newGate, then read-only, like the others of this group
	table    *nodeTable
	settings *settingsCheck
	roster   *roster.SeatTable // may be nil
	announce func()            // is called before the gate opens
	updated  chan struct{}     // gets a signal after each update

	started   atomic.Bool      // an acquire has waited for the nodes
	startedAt clock.AtomicMono // when the first one began to

	opening sync.Mutex    // held from announce until the gate is open
	isOpen  atomic.Bool   // written under table.mu
	opened  chan struct{} // closed while the gate is open; guarded by table.mu
}

// healingExchanges is how many exchanges in a row may lie between the last connection and a quorum: for nonce, clocks and stamp; for
// claim, witnesses, their second reading, clocks and stamp; for counters and vote; and again for nodes that need those before them.
const recoveryExchanges = 20

func newGate(cfg *config, t *nodeTable, sc *settingsCheck, seats *roster.SeatTable, announce func()) *Gate {
	return &Gate{cfg: cfg, table: t, settings: sc, roster: seats, announce: announce, updated: make(chan struct{}, 1), opened: make(chan struct{})}
}

func (g *Gate) Start() {
	if !g.started.Swap(true) {
		g.startedAt.Store(g.cfg.Clock.Mono())
	}
}

// whenOpen returns a channel that is closed when the gate is open.
func (g *Gate) Opened() <-chan struct{} {
	g.table.mu.Lock()
	defer g.table.mu.Unlock()
	return g.opened
}

// update changes node i's status under table.mu. Then it opens the gate if it may, and wakes the other nodes if the change concerns them.
func (g *Gate) update(i int, change func(*nodeEntry)) {
	g.table.mu.Lock()
	n := &g.table.nodes[i]
	before := *n
	change(n)
	concernsOthers := before.state != n.state || before.run != n.run || before.reconnecting && !n.reconnecting
	if concernsOthers {
		g.table.version.Add(1)
	}
	opens := !g.isOpen.Load() && g.mayOpenLocked()
	g.table.mu.Unlock()
	if opens {
		g.Open()
	}
	if concernsOthers {
		g.cfg.Pool.Wake()
	}
	select {
	case g.updated <- struct{}{}:
	default:
	}
}

// review is update for progress of node i that its status does not show.
func (g *Gate) recheck(i int) { g.update(i, func(*nodeEntry) {}) }

// open lets acquires go on.
func (g *Gate) Open() {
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
func (g *Gate) shutIfUnsure() {
	g.table.mu.Lock()
	defer g.table.mu.Unlock()
	if g.isOpen.Load() && !g.mayOpenLocked() {
		g.isOpen.Store(false)
		g.opened = make(chan struct{})
	}
}

// mayOpenLocked returns whether an acquire need not wait: enough nodes vote, or enough have to wait for their vote, or every node is decided.
// One that would fail waits while nodes are healing.
func (g *Gate) mayOpenLocked() bool {
	for i, author := range g.settings.authorsLocked() {
		if n := &g.table.nodes[i]; author.kind == clearedForUs && n.state == waiting && !n.reconnecting && n.votesAt <= g.cfg.Clock.Mono() {
			return false // our vote is on its way there, and may come after a foreign one
		}
	}
	vote, wait, open := g.table.countLocked()
	if (vote < g.cfg.Need || g.settings.quarantine() > 0) && g.isRecoveringLocked() {
		return false
	}
	return vote >= g.cfg.Need || wait >= g.cfg.Need || open == 0
}

func (g *Gate) QuorumIsPossible() bool {
	g.table.mu.Lock()
	defer g.table.mu.Unlock()
	vote, _, open := g.table.countLocked()
	return vote+open >= g.cfg.Need || g.isRecoveringLocked()
}

func (g *Gate) IsSettled() bool {
	g.table.mu.Lock()
	defer g.table.mu.Unlock()
	const exceptNone = -1
	return g.table.allHeardLocked(exceptNone) && !g.isRecoveringLocked()
}

// awaitHealing returns when no node is healing, or when enough is closed. A node that is further away than the quorum may not have been
// seen yet: it has until a node timeout after start.
func (g *Gate) awaitRecovery(enough <-chan struct{}) {
	timer := time.NewTimer(min(g.cfg.BaseTimeout, g.startedAt.Load().Add(g.cfg.BaseTimeout).Sub(g.cfg.Clock.Mono())))
	defer timer.Stop()
	for early := true; early && g.table.hasUnseen() || g.isRecovering(); {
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
func (g *Gate) isRecovering() bool {
	g.table.mu.Lock()
	defer g.table.mu.Unlock()
	return g.isRecoveringLocked()
}

// isHealingLocked is isHealing. Each step that enables another one raises the generation, so nothing is left to do when all nodes in reach have
// handled the last one.
func (g *Gate) isRecoveringLocked() bool {
	needed, busy, connecting, inReach := false, false, false, len(g.table.nodes)
	for i := range g.table.nodes {
		n, author := &g.table.nodes[i], g.settings.authorsLocked()[i]
		needed = needed || n.state == waiting || n.state != away && (author.kind == ownNonce || author.isForeign())
		needed = needed || n.state == voting && g.hasVacantSeatLocked(i)
		switch {
		case n.state == unseen, n.reconnecting:
			connecting = true
		case n.state == away:
			inReach--
		case n.step.running, n.step.version != g.table.version.Load():
			busy = true
		}
	}
	return needed && inReach >= g.cfg.majority && (busy || connecting && g.recoveryNeedsAllLocked())
}

// needsAllLocked returns whether healing depends on the nodes that are still connecting. A quorum that votes has the clocks and counters
// that it takes, unless a node belongs to other clients.
func (g *Gate) recoveryNeedsAllLocked() bool {
	vote, _, _ := g.table.countLocked()
	all := g.settings.authorsLocked()
	return all.firstBlocker() < 0 && (vote < g.cfg.Need || g.settings.quarantine() > 0 || slices.ContainsFunc(all, markerAuthor.isForeign))
}

// hasVacantSeatLocked returns whether node i has yet to take its vacant seat.
func (g *Gate) hasVacantSeatLocked(i int) bool {
	return g.roster != nil && g.roster.Status(i, roster.IDOf(g.table.nodes[i].run)).Stage == roster.TakingVacant
}

// Started returns whether an acquire has ever waited for the nodes.
func (g *Gate) Started() bool { return g.started.Load() }

// IsOpen returns whether acquires need not wait.
func (g *Gate) IsOpen() bool { return g.isOpen.Load() }

// RecoveryTimeout returns for how long acquires should still wait for nodes that recover.
func (g *Gate) RecoveryTimeout() time.Duration {
	if !g.isRecovering() {
		return 0
	}
	return recoveryExchanges * g.cfg.BaseTimeout
}

// ReplicaTimeout returns for how long acquires should still wait for replicas.
func (g *Gate) ReplicaTimeout() (longest time.Duration) {
	g.table.mu.Lock()
	defer g.table.mu.Unlock()
	for i := range g.table.nodes {
		if n := &g.table.nodes[i]; n.reconnecting {
			longest = max(longest, n.acksDue.Sub(g.cfg.Clock.Mono()))
		}
	}
	return longest
}
