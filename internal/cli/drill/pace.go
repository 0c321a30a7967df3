package drill

import (
	"context"
	"fmt"
	"time"

	"github.com/redlock/redlock/internal/cli"
)

// noticeTime is how long services may take to see that a server is back, and so to begin its
// restart delay.
const noticeTime = 5 * time.Second

// pace keeps the faults of a drill's servers so far apart that services can bear each one. All
// scenarios of a drill share it.
type pace struct {
	settle      time.Duration // the least pause between two faults
	services    *services     // nil with embedded nodes
	allowOutage bool          // go on without the services' votes

	disturbed  bool      // a server has been stopped or failed over
	recovering bool      // the services' votes have not been seen since
	lastFault  time.Time // when the last step with such a fault was over
	noVotes    error     // why the votes have not come back; the drill waits for them only once
	unplanned  error     // names a server that has restarted or failed over outside the plan
}

// noteFault must be called before a server is stopped or failed over.
func (p *pace) noteFault() { p.disturbed, p.recovering = true, true }

// pause returns the least time between two faults. The services' stored restart delay counts also
// if the drill cannot see their votes.
func (p *pace) pause() time.Duration {
	if p.services != nil && p.services.hasStoredSettings() {
		return max(p.settle, p.services.restartDelay())
	}
	return p.settle
}

// blindPause is pause without the time for which the drill watches the services' votes.
func (p *pace) blindPause() time.Duration {
	if p.services.areGuarded() {
		return p.settle
	}
	return p.pause()
}

// recoveryTime returns about how long the drill waits for the services after a fault.
func (p *pace) recoveryTime() time.Duration {
	if !p.services.areGuarded() {
		return 0
	}
	return p.services.restartDelay()
}

// refusal returns why the services cannot bear a scenario; "" if they can. If they use only some of
// the drill's nodes, any stopped node may be theirs.
func (p *pace) refusal(sc scenario) string {
	v := p.services
	if v == nil || !v.hasStoredSettings() || p.allowOutage || sc.maxStopped == nil || sc.maxStopped(v.nodes.Len()) <= v.spareNodes() {
		return ""
	}
	return fmt.Sprintf("your services need %d of %d nodes, so they could be left without locks: give --allow-outage if they may fail",
		v.agreed.Need, v.agreed.Nodes)
}

// beforeFault returns nil once a server may be stopped or failed over: all nodes vote for the
// services, and the pause has passed since the last fault. That includes a restart before the drill.
func (s *scenarioRun) beforeFault() error {
	if err := s.checkReachable(s.ctx); err != nil {
		return err
	}
	if err := s.checkNothingUnplanned(); err != nil {
		return err
	}
	pause := s.pace.blindPause()
	settled := s.pace.lastFault.Add(pause)
	if o, real := s.nodes.(*userNodes); real && pause > 0 {
		if at := o.lastStart(s.ctx).Add(noticeTime + pause); at.After(settled) {
			settled = at
		}
	}
	if err := s.awaitServices(); err != nil || !time.Now().Before(settled) { // it starts their delay
		return err
	}
	left := time.Until(settled)
	s.timeline.row(time.Now(), dim, "wait", fmt.Sprintf("for %v, so that other locks have had %v since the last restart or failover",
		cli.WholeSeconds(left), pause))
	s.showFor("the pause between two faults", left)
	return s.awaitServices()
}

// checkNothingUnplanned returns an error once a server has restarted or failed over outside the
// plan. If the user's commands did that, the next fault may be an outage.
func (s *scenarioRun) checkNothingUnplanned() error {
	if s.lookAtServers(s.stopped); s.pace.unplanned == nil || s.pace.allowOutage {
		return nil
	}
	return fmt.Errorf("%w: the drill causes no further fault without --allow-outage", s.pace.unplanned)
}

// lookAtServers notes which of the user's servers have changed, also after an interrupt.
func (s *scenarioRun) lookAtServers(skipped map[int]bool) {
	o, real := s.nodes.(*userNodes)
	if !real {
		return
	}
	o.log.look(context.WithoutCancel(s.ctx), skipped)
	for _, c := range o.log.changes {
		if !c.planned && s.pace.unplanned == nil {
			s.pace.unplanned = fmt.Errorf("node %d has %s, which the drill had not planned", c.node+1, c.kind)
		}
	}
}

// afterFault returns nil once the servers that a step has disturbed vote for the services again.
func (s *scenarioRun) afterFault() error {
	s.pace.lastFault = time.Now()
	return s.awaitServices()
}

// awaitServices does what redlock ready does, if the services are guarded.
func (s *scenarioRun) awaitServices() error {
	p, v := s.pace, s.pace.services
	if s.ctx.Err() != nil || !v.areGuarded() || p.noVotes != nil {
		return s.ctx.Err()
	}
	if err := s.checkReachable(s.ctx); err != nil || len(s.stopped) > 0 { // no wait would help
		return err
	}
	const votes = "the services' votes"
	done := make(chan error, 1)
	go func() { done <- v.awaitVotes(s.ctx) }() // ends within v.patience, or with s.ctx
	isDone := func() bool { return len(done) > 0 }
	slow := !s.waitFor(votes, time.Second, isDone)
	if slow && s.ctx.Err() == nil {
		s.timeline.row(time.Now(), dim, "wait", fmt.Sprintf("until all nodes vote for your services, whose restart delay is %v", v.restartDelay()))
		s.waitFor(votes, v.patience(), isDone)
	}
	switch err := <-done; {
	case s.ctx.Err() != nil:
		return s.ctx.Err()
	case err != nil:
		p.noVotes = fmt.Errorf("not all nodes vote for your services: %s", cli.Explain(err))
		s.timeline.event(time.Now(), red, "NO VOTES", "%v", p.noVotes)
		if p.allowOutage {
			return nil
		}
		return p.noVotes
	case slow || p.recovering:
		s.timeline.event(time.Now(), green, "services", "all nodes vote for them")
	}
	p.recovering = false
	return nil
}
