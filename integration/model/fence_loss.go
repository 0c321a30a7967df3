package main

import (
	"fmt"
	"math/bits"
)

// lose lets node n lose its memory by a restart, by a FLUSHALL, or when the old master of a
// failover is gone. Keys, counters or both may then be old or gone, and the marker shows it. Until
// an old master is gone it counts as the node, because the new master has no vote.
func (m *fenceModel) lose(s fenceState, n int, step fenceStep) {
	if s.losses == 0 {
		return
	}
	s.losses--
	at := s.node[n]
	at.unsteady = true
	at.pending = 0
	for i := range m.wants {
		if m.began(&s, i) && (m.clocks || !m.reported(&s, i)) {
			at.pending |= 1 << i
		}
	}
	if !m.breaks(fenceHealBefore | fenceHealOtherRun) {
		// A swap that relies on earlier reads fails, because the new run has another nonce.
		at.read, at.most = 0, [fenceStripes]uint8{}
	}
	if !m.blank {
		step(fmt.Sprintf("n%d restarts with all its data", n), s.with(n, at))
		at.count = [fenceStripes]uint8{}
		step(fmt.Sprintf("n%d restarts with old counters", n), s.with(n, at))
	}
	at.key, at.count = [fenceResources]uint8{}, [fenceStripes]uint8{}
	step(fmt.Sprintf("n%d forgets all", n), s.with(n, at))
}

// began returns whether acquisition i has reached any node. If it has not, it may as well have been
// sent later.
func (m *fenceModel) began(s *fenceState, i int) bool {
	for n := range m.nodes {
		if s.node[n].left[i] < m.copies(i) {
			return true
		}
	}
	return false
}

// survey reads the stripes of one steady node, in order to heal n. The guard is over before the
// first read. So every acquisition that had begun before n forgot has been reported or has run out.
// Any time may pass between the reads.
func (m *fenceModel) survey(s fenceState, n int, step fenceStep) {
	if m.losses == 0 || !s.node[n].unsteady && !(m.breaks(fenceHealBefore) && s.losses > 0) {
		return
	}
	for k := range m.nodes {
		at := s.node[n]
		if k == n || at.read&(1<<k) != 0 || s.node[k].unsteady && !m.breaks(fenceHealFromUnsteady) {
			continue
		}
		to := s
		if at.unsteady && !m.breaks(fenceHealUnguarded) {
			m.guard(&to, n)
			at.pending = 0
		}
		at.read |= 1 << k
		for x := range fenceStripes {
			at.most[x] = max(at.most[x], s.node[k].count[x])
		}
		step(fmt.Sprintf("n%d's stripes are read to heal n%d", k, n), to.with(n, at))
	}
}

// heal raises the stripes to the values that were read, and swaps the nonce for steady. It may come
// long after the survey, as long as the node has not forgotten again. Without a steady majority the
// counters of the steady nodes have to do, and there may be no such node. Then only clocks keep the
// order.
//
// An old survey does no harm. An acquisition that was reported before it is carried by one of the
// nodes read: these are K, and at most N-K others ever were steady without carrying it. An
// acquisition that is reported later does not count this node: it had no vote, and its grants from
// before it forgot died with the guard.
func (m *fenceModel) heal(s fenceState, n int, step fenceStep) {
	at := s.node[n]
	need := m.majority()
	if m.breaks(fenceHealFew) {
		need--
	}
	if m.breaks(fenceHealUnread) || m.steady(&s) < m.majority() && (m.clocks || m.breaks(fenceHealAlone)) {
		need = 0
	}
	if !at.unsteady || bits.OnesCount8(at.read) < need {
		return
	}
	if !m.breaks(fenceHealUnguarded | fenceHealOtherRun) {
		m.guard(&s, n)
	}
	for x := range fenceStripes {
		at.count[x] = max(at.count[x], at.most[x])
	}
	at.unsteady, at.pending = false, 0
	// With fenceHealOtherRun, another healer may have read the same, and come later.
	if !m.breaks(fenceHealOtherRun) {
		at.read, at.most = 0, [fenceStripes]uint8{}
	}
	step(fmt.Sprintf("n%d is healed", n), s.with(n, at))
}

// guard ends every acquisition that had begun before n forgot and was not reported since. If the
// clocks agree, every acquisition that begins from now on proposes more than the fences of those
// that had begun by then. So no other acquisition may be under way, and guard ends them, too. None
// would be under way for long: a request is refused after its latest second, and a younger one may
// as well begin now.
func (m *fenceModel) guard(s *fenceState, n int) {
	before, highest := s.node[n].pending, uint8(0)
	s.node[n].pending = 0
	for i := range m.wants {
		switch {
		case m.reported(s, i):
			if before&(1<<i) != 0 {
				highest = max(highest, s.fence[i])
			}
		case before&(1<<i) != 0, m.clocks && m.began(s, i):
			s.dead |= 1 << i
		}
	}
	for i := range m.wants {
		if m.clocks && !m.began(s, i) {
			s.proposal[i] = max(s.proposal[i], highest+1)
		}
	}
}

func (m *fenceModel) steady(s *fenceState) (count int) {
	for n := range m.nodes {
		if !s.node[n].unsteady {
			count++
		}
	}
	return count
}
