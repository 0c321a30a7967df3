package voters

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/roster"
)

// A new pool does not know yet which nodes vote, and an acquire that went ahead would fail for no
// good reason. The gate makes acquires wait for as long as the answer is only moments away. It
// gives no votes: every answer is judged by the same rules, whenever its acquire has passed. Only
// in one case does it keep a quorum that votes from granting, see mayOpenLocked.
//
// The gate also stays shut for recovery. A node is recovering while it can come nearer to its vote
// without waiting for time to pass: while its nonce, its stamp, its claim to a seat or its vote is
// being written. That happens in the background, and a process that ends after its first answer
// would never finish it. So an acquire that has no quorum waits for recovery, and so does Close.

// Gate holds acquires back while it is not known whether enough nodes vote, but will be in a
// moment. Any goroutine may use it.
type Gate struct {
	// Set by newGate, then read-only.
	cfg      *config
	table    *nodeTable
	settings *settingsCheck
	roster   *roster.SeatTable // nil if the nodes have no seats
	// announce is called before the gate opens, to tell the operator of a restart delay.
	announce func()
	updated  chan struct{} // gets a signal after each update, for awaitRecovery

	started   atomic.Bool      // an acquire has waited for the nodes
	startedAt clock.AtomicMono // when the first one began to

	opening sync.Mutex    // held from announce until the gate is open
	isOpen  atomic.Bool   // written under table.mu, and read without it
	opened  chan struct{} // closed while the gate is open; guarded by table.mu
}

// recoveryExchanges is how many round trips in a row may lie between the last connection and a
// quorum. One node needs ten at most:
//
//   - three for its nonce: to write it, to read the other nodes' clocks, and to stamp it;
//   - five for its seat: the claim, its copy to the witnesses, their second reading, and again the
//     clocks and a stamp;
//   - two for its vote: to copy the fence counters, and to write it.
//
// That is doubled for nodes that can only begin once others have got so far.
const recoveryExchanges = 20

// newGate returns a gate that is shut.
func newGate(cfg *config, t *nodeTable, sc *settingsCheck, seats *roster.SeatTable, announce func()) *Gate {
	return &Gate{cfg: cfg, table: t, settings: sc, roster: seats, announce: announce,
		updated: make(chan struct{}, 1), opened: make(chan struct{})}
}

// Start says that an acquire waits for the nodes.
func (g *Gate) Start() {
	if !g.started.Swap(true) {
		g.startedAt.Store(g.cfg.Clock.Mono())
	}
}

// Started returns whether an acquire has ever waited for the nodes. From then on they connect by
// themselves.
func (g *Gate) Started() bool { return g.started.Load() }

// IsOpen returns whether acquires need not wait. It takes no mutex.
func (g *Gate) IsOpen() bool { return g.isOpen.Load() }

// Opened returns a channel that is closed once acquires need not wait: enough nodes vote, or no
// more will in a moment.
func (g *Gate) Opened() <-chan struct{} {
	g.table.mu.Lock()
	defer g.table.mu.Unlock()
	return g.opened
}

// Open lets acquires go on. The gate calls it once the nodes' states allow that, and an acquire
// calls it when it has waited long enough. If the pool begins with a restart delay, the operator
// learns that first, so that the notice comes before the first failed acquire.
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

// QuorumIsPossible returns whether more waiting could still bring a quorum: enough nodes vote, or
// would if all did whose state will be known in a moment, or some are recovering.
func (g *Gate) QuorumIsPossible() bool {
	g.table.mu.Lock()
	defer g.table.mu.Unlock()
	vote, _, open := g.table.countLocked()
	return vote+open >= g.cfg.Need || g.isRecoveringLocked()
}

// IsSettled returns whether this pool has done what it can for now: each node votes, is unfit or
// out of reach, or only waits for time to pass.
func (g *Gate) IsSettled() bool {
	g.table.mu.Lock()
	defer g.table.mu.Unlock()
	const exceptNone = -1
	return g.table.allHeardLocked(exceptNone) && !g.isRecoveringLocked()
}

// RecoveryTimeout returns for how long an acquire should still wait for nodes that are recovering;
// 0 if none is.
func (g *Gate) RecoveryTimeout() time.Duration {
	if !g.isRecovering() {
		return 0
	}
	return recoveryExchanges * g.cfg.BaseTimeout
}

// ReplicaTimeout returns for how long an acquire should still wait for the replicas of connected
// masters to acknowledge a probe; 0 if no master is waiting for that.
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

// update changes node i's entry under table.mu; this is how a Voter publishes its state. Then it
// opens the gate if it may, and wakes the other nodes if the change concerns them: the node has
// another state or run, or has ceased to reconnect.
func (g *Gate) update(i int, change func(*nodeEntry)) {
	g.table.mu.Lock()
	n := &g.table.nodes[i]
	before := *n
	change(n)
	concernsOthers := before.state != n.state || before.run != n.run || before.reconnecting && !n.reconnecting
	if concernsOthers {
		g.table.version.Add(1)
	}
	if g.table.changed != nil {
		close(g.table.changed)
		g.table.changed = nil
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
	default: // a signal is pending already
	}
}

// recheck opens the gate if it may open now, and wakes awaitRecovery. timeCollector calls it when
// node i begins or ceases to collect times for a stamp. That is a step of its recovery, but changes
// nothing in the node's entry, so no update would follow.
func (g *Gate) recheck(i int) { g.update(i, func(*nodeEntry) {}) }

// shutIfUnsure makes acquires wait again if their outcome depends on nodes that are being
// connected.
func (g *Gate) shutIfUnsure() {
	g.table.mu.Lock()
	defer g.table.mu.Unlock()
	if g.isOpen.Load() && !g.mayOpenLocked() {
		g.isOpen.Store(false)
		g.opened = make(chan struct{})
	}
}

// mayOpenLocked returns whether an acquire need not wait: a quorum votes, or a quorum has to sit
// out a restart delay, or the state of every node is known. But an acquire that would fail waits
// while nodes are recovering.
//
// So does any acquire while our vote is on its way to a node that redlock init has just cleared. A
// client with other settings may get there first, and have a quorum of its own list that need not
// overlap with ours. We learn of that client only when our write fails, so no lock is taken until
// that write is answered (rule 3, see settings_quarantine.go).
func (g *Gate) mayOpenLocked() bool {
	for i, author := range g.settings.authorsLocked() {
		if n := &g.table.nodes[i]; author.kind == clearedForUs && n.state == waiting && !n.reconnecting && n.votesAt <= g.cfg.Clock.Mono() {
			return false
		}
	}
	vote, wait, open := g.table.countLocked()
	if (vote < g.cfg.Need || g.settings.quarantine() > 0) && g.isRecoveringLocked() {
		return false
	}
	return vote >= g.cfg.Need || wait >= g.cfg.Need || open == 0
}

// awaitRecovery returns when no node is recovering, or when enough is closed. A node that is
// further away than the quorum may not have been seen yet, and may need recovery, too: it has until
// a node timeout after Start to show up.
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

// isRecovering returns whether a node may come nearer to its vote without waiting for time to pass.
func (g *Gate) isRecovering() bool {
	g.table.mu.Lock()
	defer g.table.mu.Unlock()
	return g.isRecoveringLocked()
}

// isRecoveringLocked is isRecovering for a caller that holds table.mu. Three things must be true.
// Some node needs recovery: it is waiting, has a nonce or a foreign marker, or has yet to take a
// vacant seat. A majority is in reach, as recovery takes its clocks and counters. And work is left:
// a node is busy, or one that recovery depends on is still connecting.
//
// Each step that enables another one raises the table's version. So no node is busy once all in
// reach have finished a step at the last version.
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

// recoveryNeedsAllLocked returns whether recovery depends on the nodes that are still connecting.
// It does not if a quorum votes, for that has the clocks and counters that it takes, unless clients
// with other settings are involved. Nor does it if only an operator can help.
func (g *Gate) recoveryNeedsAllLocked() bool {
	vote, _, _ := g.table.countLocked()
	all := g.settings.authorsLocked()
	return all.firstBlocker() < 0 && (vote < g.cfg.Need || g.settings.quarantine() > 0 || slices.ContainsFunc(all, markerAuthor.isForeign))
}

// hasVacantSeatLocked returns whether node i has yet to write its claim to a vacant seat of the
// roster.
func (g *Gate) hasVacantSeatLocked(i int) bool {
	return g.roster != nil && g.roster.Status(i, roster.IDOf(g.table.nodes[i].run)).Stage == roster.TakingVacant
}
