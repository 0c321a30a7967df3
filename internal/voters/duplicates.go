package voters

import "github.com/redlock/redlock/internal/reason"

// Rule 1 (docs/safety.md): a server with two names counts once. If two of three names lead to one
// server, its grant alone looks like a quorum, and once it has lost its data nothing is left of the
// lock. So servers are told apart by their run_id, and a node that has the same server as another
// one is unfit. Names can also move while a pool runs, so what a server has shown under one name is
// forgotten when it turns up under another.

// duplicateFault returns an error if node i is the same server as another node. A node that is away
// does not count as the other one: its server may have passed to node i since it last answered.
func (t *nodeTable) duplicateFault(i int) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return DuplicateError(t.cfg.Nodes, i, func(j int) string {
		if j != i && t.nodes[j].state == away {
			return ""
		}
		return t.nodes[j].process
	})
}

// DuplicateError returns an error if node i is the same server as another node. process returns a
// node's run_id; "" if it is unknown.
func DuplicateError(nodes []string, i int, process func(i int) string) error {
	var same []string
	for j, name := range nodes {
		if j != i && process(j) != "" && process(j) == process(i) {
			same = append(same, name)
		}
	}
	if len(same) == 0 {
		return nil
	}
	return reason.Text("it is the same server as " + reason.Names(same) + ": one server must not vote twice")
}

// AssignServer says that the server with this run_id is node i's from now on. What it has shown
// under another node's name, its fence counters and its marker, must not count a second time.
func (vs *Voters) AssignServer(i int, runID string) {
	t := vs.table
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.nodes[i].process == runID {
		return
	}
	vs.counters.resetLocked() // they are collected by node, so this server could contribute twice
	for j := range t.nodes {
		if n := &t.nodes[j]; runID != "" && n.process == runID {
			n.process = ""
			vs.settings.forgetLocked(j)
		}
	}
}
