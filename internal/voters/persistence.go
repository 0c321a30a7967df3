package voters

import (
	"context"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/voters/serverinfo"
)

// A held lock survives restarts, because its pool renews it. The minimum hold of WithOnce outlives
// its pool, and lasts far longer than a restart delay, so only the servers can keep it. If they lose
// it, the job runs twice. So with a guard, WithOnce needs a majority that keeps its keys.
//
// That takes the AOF: a master that restarts before a failover is empty, and its replicas copy that.
// Only on a managed service, which has no AOF to offer, does a replica stand in. Such a service shows
// by its lack of the CONFIG command.

// persistence is what decides whether a server keeps minimum holds.
type persistence struct {
	noAOF bool // and the pool has a guard
	// replicated includes a successor that has no replica yet, or each failover would skip jobs.
	replicated bool
	config     configCommand
}

// configCommand says whether a server has CONFIG.
type configCommand uint8

const (
	configUnasked configCommand = iota
	configPresent
	configMissing
)

// persistenceOf returns the persistence of node i's server. known is its earlier answer, if any.
func (cfg *config) persistenceOf(i int, s serverinfo.Server, known configCommand) persistence {
	if i < len(cfg.UnderSentinel) && cfg.UnderSentinel[i] {
		known = configPresent // Sentinels need it, if only under another name
	}
	return persistence{noAOF: cfg.Mode() == Guarded && s.Fault == nil && s.NoAOF, replicated: s.Replicated, config: known}
}

// forgetsHolds returns whether one restart of the server would end its minimum holds. A replicated
// one that has not answered is given the benefit of the doubt.
func (p persistence) forgetsHolds() bool {
	return p.noAOF && (p.config == configPresent || !p.replicated)
}

// hasQuestion returns whether the server has yet to be asked for CONFIG.
func (p persistence) hasQuestion() bool { return p.noAOF && p.config == configUnasked }

// askForConfig returns configUnasked if the connection breaks. A server counts the arguments of a
// command before it checks the ACL, so a bare CONFIG needs no permission, and is not in ACL LOG.
// Any answer that does not deny the command itself shows that the server has it.
func askForConfig(c Exchanger) configCommand {
	bare := redis.NewCmd(context.Background(), "config")
	switch {
	case !c.ExchangeBlocking(0, bare):
		return configUnasked
	case reason.IsForbidden(bare.Err()):
		return configMissing
	}
	return configPresent
}

// cure says what gives servers the persistence that WithOnce needs.
func (c configCommand) cure() string {
	if c == configMissing {
		return "add a replica, or turn the AOF on in your provider's settings"
	}
	// This keeps the data: a server that gets the setting by a restart ignores its snapshot. CONFIG
	// REWRITE would fail without a file.
	return "replicas too, run CONFIG SET appendonly yes, then add that setting to their configuration"
}

// AwaitPersistence waits for the nodes on which the result of CheckOnce depends: a node timeout for
// one that is still connecting, and longer for an answer to CONFIG. It also ends with ctx or stop.
//
// Servers are only asked from the first call on, because they count that request as an error.
func (vs *Voters) AwaitPersistence(ctx context.Context, stop <-chan struct{}) {
	if !vs.table.expectsOnce.Swap(true) {
		vs.table.wake()
	}
	connecting, answering := time.After(vs.cfg.BaseTimeout), time.After(vs.cfg.ReplyTimeout)
	for {
		changed := vs.table.watchPersistence(connecting != nil)
		if changed == nil {
			return
		}
		select {
		case <-changed:
		case <-connecting:
			connecting = nil
		case <-answering:
			return
		case <-ctx.Done():
			return
		case <-stop:
			return
		}
	}
}

// watchPersistence returns a channel that the table's next update closes; nil if no outstanding
// answer could change the result of CheckOnce. withUnseen includes the nodes that are connecting.
func (t *nodeTable) watchPersistence(withUnseen bool) <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	isRefused := func(ifUnknown bool) bool {
		return t.cfg.forgetfulMajority(func(i int) bool {
			n := &t.nodes[i]
			if n.state != away && n.persistence.hasQuestion() || n.state == unseen && withUnseen {
				return ifUnknown
			}
			return n.persistence.forgetsHolds()
		}) != nil
	}
	if isRefused(true) == isRefused(false) {
		return nil
	}
	if t.changed == nil {
		t.changed = make(chan struct{})
	}
	return t.changed
}

// checkConfig is the step that asks the server for CONFIG, if that is due. It returns false if the
// connection broke.
func (v *Voter) checkConfig(c Conn) bool {
	if !v.table.expectsOnce.Load() || !v.persistence.hasQuestion() {
		return true
	}
	v.persistence.config = askForConfig(c)
	v.gate.update(v.node, func(n *nodeEntry) { n.persistence = v.persistence })
	return v.persistence.config != configUnasked
}

// forgetfulMajority returns the nodes that forget holds, if no majority is left without them;
// otherwise nil. A node that has not answered is given the benefit of the doubt.
func (cfg *config) forgetfulMajority(forgets func(i int) bool) (nodes []int) {
	for i := range cfg.Nodes {
		if forgets(i) {
			nodes = append(nodes, i)
		}
	}
	if len(cfg.Nodes)-len(nodes) >= cfg.majority {
		return nil
	}
	return nodes
}

// CheckOnce returns an error if the servers could not keep the minimum hold of WithOnce.
func (vs *Voters) CheckOnce() error {
	vs.table.mu.Lock()
	defer vs.table.mu.Unlock()
	var names []string
	config := configUnasked
	for _, i := range vs.cfg.forgetfulMajority(func(i int) bool { return vs.table.nodes[i].persistence.forgetsHolds() }) {
		names, config = append(names, vs.Nodes[i]), max(config, vs.table.nodes[i].persistence.config)
	}
	if names == nil {
		return nil
	}
	return reason.Format("WithOnce needs the AOF on a majority, or a restart would let the job run again: on the servers of %s, %s. "+
		"WithMinHold works without it, but promises less", reason.PlainNames(slices.Compact(names)), config.cure())
}

// adviseOnHolds tells an operator beforehand that CheckOnce would fail.
func (cfg *config) adviseOnHolds(findings []*Finding) {
	for _, i := range cfg.forgetfulMajority(func(i int) bool { return findings[i] != nil && findings[i].persistence.forgetsHolds() }) {
		findings[i].Advise(reason.Text("it has no AOF, so WithOnce is refused: to allow it, on its servers, " + findings[i].persistence.config.cure()))
	}
}
