package drill

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/report"
	"github.com/redlock/redlock/redlocktest"
)

// account says what has failed in a scenario, and what that did to the user's services. It comes
// from what the servers and the clients have shown, whereas a scenario's name and text only say
// what was planned.
type account struct {
	Faults   []playedFault `json:"faults,omitempty"`
	Services *impact       `json:"services,omitempty"` // nil on embedded nodes
}

// playedFault is one kind of fault, with all the nodes that had it.
type playedFault struct {
	Kind   string     `json:"kind"` // as in the history
	Scope  faultScope `json:"scope"`
	Nodes  []int      `json:"nodes,omitempty"`   // from 1; none for a fault of a client
	AtOnce int        `json:"at_once,omitempty"` // the most nodes that had it at one time
	// Unconfirmed says that the user's command has failed or was interrupted, so the node may not
	// have had the fault.
	Unconfirmed bool `json:"unconfirmed,omitempty"`
	Unplanned   bool `json:"unplanned,omitempty"` // the servers or the clients have shown it
	*masters         // of a failover of one of the user's nodes
}

// masters are the servers of a failover, by their addresses.
type masters struct {
	Old     string     `json:"old_master"`
	New     string     `json:"new_master"`
	OldFate masterFate `json:"old_master_state"` // at the end of the scenario
}

// faultScope says whom a fault reaches. --json writes these values.
type faultScope string

const (
	serverScope faultScope = "server" // all clients of the server
	drillScope  faultScope = "drill"  // only the drill's own processes, connections or keys
)

// impact is what a scenario has done to the drill's stand-in for the services. Its times are nil
// unless they were measured.
type impact struct {
	Locking     locking  `json:"locking"`
	Refusal     string   `json:"refusal,omitempty"`              // a node and its reason, if a quorum was refused
	LongestWait *seconds `json:"longest_wait_seconds,omitempty"` // for a quorum
	Recovery    *seconds `json:"recovery_seconds,omitempty"`     // until all nodes voted again

	hasStandIn bool // without one, nothing is measured
}

// locking says whether the stand-in could take new locks. --json writes these values.
type locking string

const (
	lockingUntouched locking = "untouched" // no fault has reached a server
	lockingContinued locking = "continued"
	lockingStalled   locking = "stalled"
	lockingUnknown   locking = "unknown"
)

type seconds float64

func secondsOf(d time.Duration) *seconds {
	s := seconds(d.Round(time.Millisecond).Seconds())
	return &s
}

func (s seconds) String() string { return fmt.Sprintf("%.1f s", float64(s)) }

// account ends the scenario's watch, and returns its account. h may be nil.
func (s *scenarioRun) account(h *redlocktest.History, addresses []string) account {
	var records []redlocktest.Record
	if h != nil {
		records = h.Records()
	}
	o, real := s.nodes.(*userNodes)
	if real && o.log.hasLooked() {
		s.lookAtServers(nil)
	}
	var attempted []playedFault
	for i := len(records) - 1; s.unconfirmed && i >= 0; i-- { // no fault follows an unconfirmed one
		if records[i].Kind != redlocktest.Fault {
			continue
		}
		node := slices.Index(addresses, records[i].Node)
		if confirmed := real && (o.log.confirms(node) || s.stopped[node] && o.log.silent[node]); !confirmed {
			attempted = faultsIn(records[i:i+1], addresses)
			attempted[0].Unconfirmed = true
			records = slices.Concat(records[:i], records[i+1:])
		}
		break
	}
	faults := append(faultsIn(records, addresses), attempted...)
	if real {
		faults = addUnreachable(o.addChanges(context.WithoutCancel(s.ctx), faults, s.stopped), records, addresses)
	}
	return account{faults, s.impactOnServices(faults)}
}

// faultsIn returns the faults of a history on the nodes with these addresses, in the order in which
// they began.
func faultsIn(records []redlocktest.Record, addresses []string) (faults []playedFault) {
	active := map[string]map[int]bool{} // by kind: the nodes that have the fault
	for _, r := range records {
		node := slices.Index(addresses, r.Node) + 1
		if r.Kind == redlocktest.Healed {
			delete(active[r.Text], node)
		}
		if r.Kind != redlocktest.Fault {
			continue
		}
		if active[r.Text] == nil {
			active[r.Text] = map[int]bool{}
			faults = append(faults, playedFault{Kind: r.Text, Scope: scopeOf(r.Text)})
		}
		if node == 0 {
			continue
		}
		active[r.Text][node] = true
		f := &faults[slices.IndexFunc(faults, func(f playedFault) bool { return f.Kind == r.Text })]
		f.AtOnce = max(f.AtOnce, len(active[r.Text]))
		f.Nodes = append(f.Nodes, node)
		slices.Sort(f.Nodes)
		f.Nodes = slices.Compact(f.Nodes)
	}
	return faults
}

func scopeOf(kind string) faultScope {
	if kind == nodeStopped || kind == failedOver || kind == clockSet {
		return serverScope
	}
	return drillScope
}

func reachServers(faults []playedFault) bool {
	return slices.ContainsFunc(faults, func(f playedFault) bool { return f.Scope == serverScope && !f.Unconfirmed })
}

// findings returns the account for people.
func (a account) findings() []report.Fact {
	var texts []string
	for _, f := range a.Faults {
		text := f.String()
		if a.Services != nil && f.Scope == drillScope && f.Nodes != nil {
			text += ", only for the drill"
		}
		if f.Unconfirmed {
			text += ", attempted but not confirmed"
		}
		if f.Unplanned {
			text += ", NOT PLANNED"
		}
		if f.masters != nil {
			text += ", " + f.masters.describe()
		}
		texts = append(texts, text)
	}
	if texts == nil {
		texts = []string{"nothing"}
	}
	facts := []report.Fact{{Name: "what failed", Value: strings.Join(texts, "; ")}}
	if a.Services == nil {
		return facts
	}
	who := "services"
	if a.Services.hasStandIn {
		who = "stand-in"
	}
	return append(facts, report.Fact{Name: who + " could lock", Value: a.Services.lockingText()},
		report.Fact{Name: who + " recovered", Value: a.Services.recoveryText()})
}

func (f playedFault) String() string {
	numbers := strings.ReplaceAll(strings.Trim(fmt.Sprint(f.Nodes), "[]"), " ", ", ")
	switch {
	case len(f.Nodes) == 0:
		return f.Kind + ": a client of the drill"
	case len(f.Nodes) == 1:
		return f.Kind + ": node " + numbers
	case f.AtOnce == 0: // not known
		return f.Kind + ": nodes " + numbers
	case f.AtOnce < len(f.Nodes):
		return fmt.Sprintf("%s: nodes %s (%d at a time)", f.Kind, numbers, f.AtOnce)
	}
	return f.Kind + ": nodes " + numbers + " together"
}

func (m *masters) describe() string {
	if m.OldFate == masterHidden {
		return "to another process at the same address " + m.New
	}
	fate := map[masterFate]string{masterRunning: "still running", masterRestarted: "restarted", masterSilent: "not answering"}
	return fmt.Sprintf("from %s (%s) to %s", m.Old, fate[m.OldFate], m.New)
}

func (i *impact) lockingText() string {
	switch i.Locking {
	case lockingUntouched:
		return "not tested: no server failed"
	case lockingContinued:
		return fmt.Sprintf("yes, with waits of at most %.0f ms", 1000*float64(*i.LongestWait))
	case lockingStalled:
		return "NO, it waited for " + i.stallText()
	}
	if i.LongestWait != nil { // an outage may have been beginning
		return fmt.Sprintf("not known; while the drill watched, it waited at most %.0f ms", 1000*float64(*i.LongestWait))
	}
	return "not measured"
}

// stallText says how long the stand-in has stalled, and why. That may go on after an unfinished
// drill.
func (i *impact) stallText() string {
	text := i.LongestWait.String()
	if i.Recovery == nil {
		text = "at least " + text
	}
	if i.Refusal != "" {
		text += ", and was refused by " + i.Refusal
	}
	return text
}

func (i *impact) recoveryText() string {
	switch {
	case i.Locking == lockingUntouched:
		return "no need"
	case i.Recovery != nil:
		return fmt.Sprintf("all nodes voted for it again after %v", *i.Recovery)
	case i.LongestWait != nil:
		return "NOT while the drill watched"
	}
	return "not measured"
}
