package voters

import (
	"slices"

	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/voters/serverinfo"
)

// A held lock survives restarts, because its pool renews it. The minimum hold of WithOnce outlives
// its pool, and lasts far longer than a restart delay, so only the servers can keep it. If they lose
// it, the job runs twice. So with a guard, WithOnce needs a majority that keeps its keys.

// turnOnAOF keeps the data: a server that gets the setting by a restart ignores its snapshot. CONFIG
// REWRITE would fail without a file.
const turnOnAOF = "replicas too, run CONFIG SET appendonly yes, then add that setting to their configuration"

// forgetsHolds returns whether one restart of node i's server would end its minimum holds.
//
// Managed services have no AOF, but promote a replica when a master fails. Sentinel does so only
// after down-after-milliseconds: a master that restarts sooner is empty, and its replicas copy that.
// A successor passes although it has no replica yet, or each failover would skip jobs.
func (cfg *config) forgetsHolds(i int, s serverinfo.Server) bool {
	underSentinel := i < len(cfg.UnderSentinel) && cfg.UnderSentinel[i]
	return cfg.Mode() == Guarded && s.Fault == nil && s.NoAOF && (underSentinel || !s.Replicated)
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
	for _, i := range vs.cfg.forgetfulMajority(func(i int) bool { return vs.table.nodes[i].forgetsHolds }) {
		names = append(names, vs.Nodes[i])
	}
	if names == nil {
		return nil
	}
	return reason.Format("WithOnce needs the AOF on a majority, or a restart would let the job run again: on the servers of %s, "+
		turnOnAOF+". WithMinHold works without it, but promises less", reason.PlainNames(slices.Compact(names)))
}

// adviseOnHolds tells an operator beforehand that CheckOnce would fail.
func (cfg *config) adviseOnHolds(findings []*Finding) {
	for _, i := range cfg.forgetfulMajority(func(i int) bool { return findings[i] != nil && cfg.forgetsHolds(i, findings[i].server) }) {
		findings[i].Advise(reason.Text("it has no AOF, so WithOnce is refused: to allow it, on its servers, " + turnOnAOF))
	}
}
