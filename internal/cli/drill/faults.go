package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/diagnosis"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/redlocktest"
)

// These faults reach all clients of a server.
const (
	nodeStopped = "stopped"
	restarted   = "restarted"
	unreachable = "unreachable" // dead, frozen or cut off
	clockSet    = "clock set"
	// failedOver lasts until the new master votes: a lock may live on the old master for a while,
	// and be lost only then.
	failedOver = "failed over"
)

// stop stops nodes, and prints that. It stops none while another node does not answer, or after an
// interrupt.
func (s *scenarioRun) stop(nodes ...int) error {
	for _, i := range nodes {
		if err := s.checkReachable(s.ctx); err != nil {
			return fmt.Errorf("%w: repair it first, because the drill stops no other node meanwhile", err)
		}
		if err := cmp.Or(s.checkNothingUnplanned(), s.ctx.Err()); err != nil {
			return err
		}
		began := time.Now()
		if err := s.showWhile("the node to stop", func() error { return s.stopNode(i) }); err != nil {
			return err
		}
		left := fmt.Sprintf("%d of %d left", s.nodes.Len()-len(s.stopped), s.nodes.Len())
		s.timeline.row(time.Now(), bold, fmt.Sprintf("node %d is stopped", i+1), left+tookText(began))
	}
	return nil
}

// stopNode stops a node, and records that. It never stops more nodes than the scenario allows.
func (s *scenarioRun) stopNode(i int) error {
	if len(s.stopped)+1 > s.maxStopped {
		return fmt.Errorf("the scenario must not stop node %d: %d nodes are stopped, and it may stop %d at most", i+1, len(s.stopped), s.maxStopped)
	}
	s.pace.noteFault()
	s.stopped[i] = true // even if the command fails, because it may have stopped the node
	s.record(redlocktest.Fault, nodeStopped, i, nil)
	err := s.nodes.stop(i)
	s.unconfirmed = err != nil
	return err
}

// tookText says how long a command took, if that was noticeable.
func tookText(began time.Time) string {
	if took := time.Since(began); took > 100*time.Millisecond {
		return fmt.Sprintf(" (in %.1f s)", took.Seconds())
	}
	return ""
}

// checkReachable returns an error if one of the user's nodes does not answer, although the drill
// has not stopped it.
func (s *scenarioRun) checkReachable(ctx context.Context) error {
	o, real := s.nodes.(*userNodes)
	if !real {
		return nil
	}
	defer s.timeline.await("the nodes to answer", 0)()
	for i := range o.Len() {
		if s.stopped[i] {
			continue
		}
		if err := o.ping(ctx, i); err != nil && ctx.Err() == nil {
			why := s.explainPing(ctx, o, i, err)
			return fmt.Errorf("node %d (%s) does not answer, but the drill has not stopped it: %s", i+1, o.Addr(i), o.Redact(cli.Reason(why)))
		}
		if v := s.pace.services; v != nil {
			delete(v.silent, i)
		}
	}
	return nil
}

// explainPing returns why a ping of node i has failed.
func (s *scenarioRun) explainPing(ctx context.Context, o *userNodes, i int, failure error) error {
	timedOut := errors.Is(failure, os.ErrDeadlineExceeded) || errors.Is(failure, context.DeadlineExceeded)
	switch v := s.pace.services; {
	case s.connected: // a new pool would not know that its TLS settings fit
		return reason.OfKnownServer(failure)
	case v != nil && v.silent[i] != nil && timedOut:
		return v.silent[i] // a second Pool.Check would only wait for the node again
	}
	return diagnosis.Keyspace{Nodes: o.Targets, Prefix: o.List.Prefix}.Explain(ctx, i, failure)
}

// start starts nodes again, and prints that.
func (s *scenarioRun) start(nodes ...int) error {
	for _, i := range nodes {
		began := time.Now()
		if err := s.showWhile("the node to start", func() error { return s.startNode(i) }); err != nil {
			return err
		}
		s.timeline.row(time.Now(), bold, fmt.Sprintf("node %d is started", i+1), "the drill's clients give it no vote for a TTL: it may have forgotten locks"+tookText(began))
	}
	return nil
}

// startNode starts a stopped node, and records that.
func (s *scenarioRun) startNode(i int) error {
	s.watch.noteRepair()
	if err := s.nodes.start(i); err != nil {
		return err
	}
	delete(s.stopped, i)
	s.record(redlocktest.Healed, nodeStopped, i, nil)
	return nil
}

// startStopped starts all stopped nodes, even if the drill was interrupted. It returns an error for
// each node that stays away.
func (s *scenarioRun) startStopped() error {
	if s.maxStopped == 0 {
		return nil
	}
	ctx := context.WithoutCancel(s.ctx)
	o, real := s.nodes.(*userNodes)
	defer s.timeline.await("the stopped nodes to start", 0)()
	var errs []error
	for i := range s.nodes.Len() {
		if !s.stopped[i] {
			continue
		}
		switch err := s.startNode(i); {
		case err == nil:
			s.timeline.event(time.Now(), bold, fmt.Sprintf("node %d is started", i+1), "at the end of the drill")
		case real && o.ping(ctx, i) == nil: // both commands may have failed for one reason
			delete(s.stopped, i)
			errs = append(errs, fmt.Errorf("node %d (%s) answers, despite %w", i+1, s.nodes.Addr(i), err))
		default:
			s.timeline.event(time.Now(), red, "NOT STARTED", "node %d is still stopped: start it by hand", i+1)
			errs = append(errs, fmt.Errorf("node %d (%s) is still stopped: %w", i+1, s.nodes.Addr(i), err))
		}
	}
	if err := s.checkReachable(ctx); err != nil {
		s.timeline.event(time.Now(), red, "NOT REACHABLE", "%v: if --stop-cmd has stopped it by mistake, start it by hand", err)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// linkFault is a fault of the connection between a client and a node.
type linkFault struct {
	name       string // in the history
	begin, end func(*link)
}

type link = redlocktest.Proxy

var (
	frozen         = linkFault{"frozen", (*link).Freeze, (*link).Thaw}
	cutOff         = linkFault{"cut off", func(l *link) { l.BlackHole(true) }, func(l *link) { l.BlackHole(false) }}
	nextReplyLost  = linkFault{"reply lost", func(l *link) { l.DropReplies(1) }, func(l *link) { l.DropReplies(0) }}
	allRepliesLost = linkFault{"reply lost", func(l *link) { l.BlackHoleReplies(true) }, func(l *link) { l.BlackHoleReplies(false) }}
)

func delayed(d time.Duration) linkFault {
	return linkFault{"slow", func(l *link) { l.Delay(d) }, func(l *link) { l.Delay(0) }}
}

// breakLinks injects a fault between these nodes and clients, until repair is called.
func (s *scenarioRun) breakLinks(f linkFault, nodes []int, clients ...*client) (repair func()) {
	for _, i := range nodes {
		for _, c := range clients {
			s.record(redlocktest.Fault, f.name, i, c)
			f.begin(c.links[i])
		}
	}
	return func() {
		for _, i := range nodes {
			for _, c := range clients {
				f.end(c.links[i])
				s.record(redlocktest.Healed, f.name, i, c)
			}
		}
	}
}

// record adds a fault or its end to the history. If i is negative, it is one of the client; if c is
// nil, one of the node; else one of their connection.
func (s *scenarioRun) record(kind redlocktest.Kind, what string, i int, c *client) {
	r := redlocktest.Record{Kind: kind, Text: what}
	if i >= 0 {
		r.Node = s.nodes.Addr(i)
	}
	if c != nil {
		r.Client = c.name
	}
	s.history.Add(r)
}
