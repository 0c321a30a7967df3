package harness

import (
	"slices"
	"time"

	"github.com/redlock/redlock/integration/harness/judge"
)

// promise knows the steps that decide whether another fault is still within the library's promise.
type promise struct {
	world *World
	live  []Step // steps that may still matter
	wipes []Step // steps with FLUSHALL or SCRIPT FLUSH that may still matter; they do so for longer
}

// forget drops the steps that no longer matter.
func (p *promise) forget(now time.Duration) {
	p.live = slices.DeleteFunc(p.live, func(s Step) bool { return s.At+s.For+p.world.Recovery() < now })
	p.wipes = slices.DeleteFunc(p.wipes, func(s Step) bool { return s.At+p.wipeWindow() < now })
}

// add notes a step that is about to begin.
func (p *promise) add(s Step) {
	p.live = append(p.live, s)
	if wipes(s.Name) != "" {
		p.wipes = append(p.wipes, s)
	}
}

// wipes returns what a kind of fault deletes from a server that keeps running: "data", "scripts",
// or "" for neither.
func wipes(kind string) string {
	switch kind {
	case "flushall", "flush-majority":
		return "data"
	case "script-flush":
		return "scripts"
	}
	return ""
}

// wipeWindow returns how long wipes count together: if all servers are wiped within this time, they
// may look as if they had never been used. It is ten seconds, but at least a guard, plus the time
// that a command may take.
func (p *promise) wipeWindow() time.Duration {
	return max(10*time.Second, p.world.Recovery()) + commandTimeout
}

// unused returns whether, with s, all servers would look as if they had never been used: their data
// and their scripts gone. Then nothing is left that tells a loss from a first use.
func (p *promise) unused(s Step) bool {
	gone := map[string]map[int]bool{"data": {}, "scripts": {}}
	for _, o := range append(p.wipes[:len(p.wipes):len(p.wipes)], s) {
		if what := wipes(o.Name); what != "" {
			for _, n := range o.Nodes {
				gone[what][n] = true
			}
		}
	}
	all := len(p.world.Nodes)
	return wipes(s.Name) != "" && all > 0 && len(gone["data"]) == all && len(gone["scripts"]) == all
}

// allowed returns whether a step may begin now, beside all steps that are under way or not
// recovered from.
func (p *promise) allowed(s Step) bool {
	for _, o := range p.live {
		// 1. One fault at a time to each server, link and process.
		if s.At <= o.At+o.For && s.touches(o) {
			return false
		}
		// 2. A node that may forget without anybody noticing needs all others to be well.
		if (s.hides(o) || o.hides(s)) && !s.sameNode(o) {
			return false
		}
	}
	// 3. The promise does not cover servers that all look unused.
	if p.unused(s) {
		return false
	}
	// 4. Every client keeps a majority, unless the fault is meant to take it.
	return s.Effect.Has(judge.TakesMajority) || !s.Effect.Has(judge.TakesNode) || p.away(s) <= p.minority()
}

// minority returns how many nodes may be away at once. The only node of a site must have faults,
// too.
func (p *promise) minority() int { return max(1, (len(p.world.Nodes)-1)/2) }

// away returns the largest number of nodes that any client would be without.
func (p *promise) away(s Step) int {
	worst := 0
	for c := range max(1, len(p.world.links)) {
		n := 0
		for i := range p.world.Nodes {
			if s.takes(c, i) || slices.ContainsFunc(p.live, func(o Step) bool { return !o.Effect.Has(judge.TakesMajority) && o.takes(c, i) }) {
				n++
			}
		}
		worst = max(worst, n)
	}
	return worst
}

// takes returns whether this step makes node unreachable for client, or takes its vote.
func (s Step) takes(client, node int) bool {
	return s.Effect.Has(judge.TakesNode) && (slices.Contains(s.Nodes, node) || slices.Contains(s.Pairs, Pair{client, node}))
}

// hides returns whether s may lose keys unseen while o takes a node.
func (s Step) hides(o Step) bool {
	return s.Effect.Has(judge.ForgetsUnseen) && o.Effect.Has(judge.TakesNode)
}

// touches returns whether two steps have a server, a link or a process in common.
func (s Step) touches(o Step) bool {
	return overlap(s.Nodes, o.Nodes) || overlap(s.Pairs, o.Pairs) || overlap(s.Processes, o.Processes)
}

// sameNode returns whether both steps affect only one node, and the same one.
func (s Step) sameNode(o Step) bool {
	return len(s.Nodes) == 1 && len(o.Nodes) == 1 && s.Nodes[0] == o.Nodes[0]
}

func overlap[T comparable](a, b []T) bool {
	return slices.ContainsFunc(a, func(x T) bool { return slices.Contains(b, x) })
}
