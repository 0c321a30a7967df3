package harness

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redlock/redlock/integration/harness/judge"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/redlocktest"
)

// Fault is a kind of fault.
type Fault struct {
	Name     string
	Scope    Scope
	Effect   judge.Effect
	Needs    func(Node) bool // nil: it suits any node
	Min, Max time.Duration   // how long Random lets it last
	Inject   Injector
}

// Injector causes a fault. It returns the function that heals it, or nil if there is nothing to
// heal. That is called after an error, too.
type Injector func(w *World, s Step) (heal func() error, err error)

// Scope is the targets that Random draws for a fault.
type Scope int

// The scopes of faults.
const (
	OnNode            Scope = iota // a minority of the nodes, for everybody
	OnMajority                     // a majority, for everybody
	OnLinks                        // a minority, for one client
	OnMajorityOfLinks              // a majority, for one client
	OnAllLinks                     // another minority for each client
	OnProcess                      // a client process
)

// Step is one fault with its targets. One without targets counts as a fault of all nodes.
type Step struct {
	*Fault
	Nodes     []int
	Pairs     []Pair
	Processes []int
	For       time.Duration // between injecting and healing
	Chance    uint64        // seeds the fault's own random choices

	ID int           // this group is set in a plan
	At time.Duration // since the plan began

	Servers []*servers.Server // set for the Injector: the masters of Nodes when the step began
}

// Pair is a link: a client, in the order of the calls of [World.Connect], and a node.
type Pair struct{ Client, Node int }

// String describes the fault and its targets.
func (s Step) String() string {
	return fmt.Sprintf("%v %s nodes %v links %v processes %v for %v", s.At.Round(time.Millisecond), s.Name, s.Nodes, s.Pairs, s.Processes,
		s.For.Round(time.Millisecond))
}

// Catalogue returns the faults for which the world has all that they need.
func (w *World) Catalogue() []*Fault {
	return slices.DeleteFunc(slices.Concat(w.Faults, LinkFaults, ProcessFaults), func(f *Fault) bool { return !w.offers(f) })
}

func (w *World) offers(f *Fault) bool {
	suitable := len(slices.DeleteFunc(slices.Clone(w.Nodes), func(n Node) bool { return !f.suits(n) }))
	switch f.Scope {
	case OnNode:
		return suitable > 0
	case OnMajority:
		return suitable > len(w.Nodes)/2
	case OnProcess:
		return len(w.Processes) > 0
	}
	return len(w.links) > 0
}

func (f *Fault) suits(n Node) bool { return f.Needs == nil || f.Needs(n) }

// Inject causes a fault, lets it last and heals it. See Begin.
func (w *World) Inject(s Step) error { return w.inject(w.T.Context(), s) }

func (w *World) inject(ctx context.Context, s Step) error {
	heal, err := w.Begin(s)
	if err != nil {
		return err
	}
	Sleep(ctx, s.For)
	return heal()
}

// Begin causes a fault and records it. heal ends it, and returns once its nodes are whole. A fault
// that cannot be caused is undone at once, and not recorded: it excuses nothing. All errors are
// also noted for the check "felt".
//
// A fault that is aborted halfway has failed the test, and may have left servers dead. So it is
// recorded, and never counts as healed.
func (w *World) Begin(s Step) (heal func() error, err error) {
	if len(s.Nodes)+len(s.Pairs)+len(s.Processes) == 0 {
		for i := range w.Nodes {
			s.Nodes = append(s.Nodes, i)
		}
	}
	for _, i := range s.Nodes {
		s.Servers = append(s.Servers, w.Nodes[i].Server())
	}
	began := w.History.Now() // none of its effects may seem to come first
	undo, err := s.Inject(w, s)
	if err != nil && !errors.Is(err, errAborted) {
		w.note(func(n *judge.Notes) { n.NotDone = append(n.NotDone, fmt.Sprintf("%v: %v", s, err)) })
		return nil, errors.Join(err, w.mend(s, undo))
	}
	w.note(func(n *judge.Notes) { n.Effects[s.Name] = s.Effect })
	id := w.steps.Add(1)
	w.record(s, redlocktest.Record{Kind: redlocktest.Fault, Value: id, At: began, Deadline: w.History.Now()})
	if err != nil {
		return nil, w.noteAborted(s, errors.Join(err, w.mend(s, undo)))
	}
	return func() error {
		began := w.History.Now()
		err := w.mend(s, undo)
		if errors.Is(err, errAborted) {
			return w.noteAborted(s, err)
		}
		w.record(s, redlocktest.Record{Kind: redlocktest.Healed, Value: id, Began: began, At: w.History.Now()})
		return err
	}, nil
}

// noteAborted notes a step that has ended with errAborted, and returns err. If the step has skipped
// the test for a second try, noteAborted ends the calling goroutine instead, because the caller's
// check of err would fail the test for good.
func (w *World) noteAborted(s Step, err error) error {
	w.note(func(n *judge.Notes) { n.Aborted = s.String() })
	if w.T.Skipped() {
		w.T.SkipNow()
	}
	return err
}

// mend undoes a step, and waits until its nodes have their replicas again. Until then they may
// refuse writes.
func (w *World) mend(s Step, undo func() error) (err error) {
	if undo != nil {
		err = undo()
	}
	if err = errors.Join(err, concurrently(len(s.Nodes), func(i int) error { return w.Nodes[s.Nodes[i]].AwaitWhole() })); err != nil {
		w.note(func(n *judge.Notes) { n.NotMended = append(n.NotMended, fmt.Sprintf("%v: %v", s, err)) })
	}
	return err
}

// record adds a record for each target of a step. The fault was surely in place from the Deadline
// of its Fault record until the Began of its Healed record.
func (w *World) record(s Step, rec redlocktest.Record) {
	add := func(client, node string) {
		rec.Text, rec.Client, rec.Node = s.Name, client, node
		w.History.Add(rec)
	}
	for _, i := range s.Nodes {
		add("", judge.NodeName(i))
	}
	for _, p := range s.Pairs {
		add(w.links[p.Client].client, judge.NodeName(p.Node))
	}
	for _, i := range s.Processes {
		add(w.Processes[i].Name, "")
	}
}
