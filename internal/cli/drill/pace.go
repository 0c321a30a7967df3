package drill

import (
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
}

// noteFault must be called before a server is stopped or failed over.
func (p *pace) noteFault() { p.disturbed, p.recovering = true, true }

// pause returns about how long the drill waits between two faults.
func (p *pace) pause() time.Duration { return max(p.settle, p.recoveryTime()) }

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
// services, and --settle has passed since the last fault. That includes a restart before the drill.
func (s *scenarioRun) beforeFault() error {
	if err := s.checkReachable(s.ctx); err != nil {
		return err
	}
	settled := s.pace.lastFault.Add(s.pace.settle)
	if o, real := s.nodes.(*userNodes); real && s.pace.settle > 0 {
		if at := o.lastStart(s.ctx).Add(noticeTime + s.pace.settle); at.After(settled) {
			settled = at
		}
	}
	if err := s.awaitServices(); err != nil || !time.Now().Before(settled) { // it starts their delay
		return err
	}
	left := time.Until(settled)
	s.timeline.row(time.Now(), dim, "wait", fmt.Sprintf("for %v, so that other locks have had --settle %v since the last restart or failover",
		cli.WholeSeconds(left), s.pace.settle))
	s.showFor("--settle to pass", left)
	return s.awaitServices()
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
