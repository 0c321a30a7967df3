package main

import "math/bits"

// fenceModel checks the fences of a few acquisitions of the same resources.
//
// The promise is about two acquisitions that share a resource, at least one of them for writing, if
// both were reported to their callers. Each counted a majority, so at least one node carries both
// fences. On every such node the acquisition that was granted first has the smaller fence. No
// stronger promise is true, because any key may vanish at any moment, and then two clients may both
// believe that they own the resource. It follows:
//   - No two such acquisitions ever have the same fence.
//   - All their common nodes agree on their order, and it is the order of the fences.
//   - An acquisition has the smaller fence if it was reported before the first grant that the other
//     one counted. It also has the smaller fence if it ended before the other one began. A store
//     that checks fences relies on this.
//
// Why it holds: let a node carry fence m of an acquisition. Then the acquisition's key stayed there
// from its grant until the node was seen to carry m, because before the report nothing but this one
// grant can set the key. On a common node these two spans cannot overlap. So the later grant came
// after the earlier acquisition had raised its stripes to its fence. The later grant therefore
// answered more than that fence. It counts only if its answer was at most the later acquisition's
// own fence.
//
// The order of the reports is not promised. A key may vanish unseen between a grant that counts and
// the report. Then the other acquisition may be granted, reported and over before this report. The
// acquisition that is reported last then has the smaller fence. A store that checks fences refuses
// its writes, which is safe.
//
// These need no step of their own:
//   - Clients. An acquisition has its own token. It remembers nothing but its proposal, which can
//     be any small number here.
//   - Giving up, a lost reply, a lost raise. The acquisition takes no further step. Its requests
//     may still arrive.
//   - Expiry, eviction, release and undo. A grant may find any key gone, so it simply replaces the
//     key. If a key is gone and not replaced, the raise is not confirmed, and nothing else changes.
//     A raise that has not arrived has the same effect.
//   - A denial. It writes nothing and counts for nothing, like a request that has not arrived.
//   - The report. It may follow as soon as K nodes carry the fence. The model takes this earliest
//     moment; a real report can only be later.
type fenceModel struct {
	nodes    int
	wants    []uint8             // of each acquisition: its resources, one bit each
	reads    uint8               // acquisitions that only read, one bit each
	stripeOf [fenceResources]int // of each resource
	propose  uint8               // each acquisition proposes 0 (none) up to this
	losses   uint8               // how often nodes may lose their memory, in total
	// clocks means that the clocks agree to within a guard: an acquisition that begins a guard
	// later proposes more.
	clocks bool
	// blank means that a loss takes all data; otherwise the node may also keep its keys, or
	// everything.
	blank   bool
	resends uint8     // acquisitions whose acquire may reach a node twice, one bit each
	rule    fenceRule // the rules of the protocol that are broken
	unique  bool      // ask only whether two owners have one fence

	renamings []fenceRenaming // set by newFence
}

const (
	fenceResources = 2
	fenceStripes   = 2
	fenceNodes     = 5
	fenceTries     = 3  // acquisitions
	fenceMost      = 15 // a node refuses to answer more than this, before it writes anything
)

// fenceRule is a set of deviations from the protocol.
type fenceRule uint32

const (
	// fenceRaiseNotOurs: a raise is confirmed although our keys are not there.
	fenceRaiseNotOurs fenceRule = 1 << iota
	// fenceRaiseUncounted: a raise writes although our keys are not there, and is not confirmed.
	fenceRaiseUncounted
	fenceRaiseOneKey // a raise checks only the first of our keys
	// fenceRaiseThenCheck: a raise is two commands: it writes, and checks our keys later.
	fenceRaiseThenCheck
	// fenceCheckThenRaise: a raise is two commands: it checks our keys, and writes later.
	fenceCheckThenRaise
	fenceRaiseOneStripe // a raise raises the first of our stripes only
	fenceCountAbove     // a raise is also confirmed if the grant answered more than m
	fenceRefillEarly    // refills may be sent before the lock is reported
	fenceRefillCounts   // such an early refill counts as carrying
	fenceRefillSpends   // after such a refill the node's grant no longer counts
	fenceUnstored       // the answer may never be stored
	fenceStoredLater    // the answer is stored by a second command
	fenceNoRaise        // K grants that answered at most m are enough
	fenceSmallest       // the fence is the smallest of K answers
	fenceOnlyEqual      // no raise is ever sent: only K equal answers make a lock
	// fenceDieAfterSet: SET comes first, and the script may fail between it and the counter.
	fenceDieAfterSet
	fenceResendIncrements // a resend that finds its key there increments
	fenceSilentCopy       // the other copy of an acquire may arrive after one was counted
	fenceCopyNeedsM       // a node that was sent two copies is counted only if it answered m
	fenceResendOneKey     // a resend checks only the first of our keys
	fenceUnsteadyVotes    // nodes that forgot grant and confirm at once
	fenceUnsteadyWrites   // nodes that forgot write what they are asked, but have no vote
	fenceReadersShare     // a reader that finds another reader does not increment the counter
	fenceHealBefore       // the stripes may be read before the node forgot
	fenceHealFew          // the stripes are read on one node less than a majority
	fenceHealUnread       // nothing is read or raised
	fenceHealUnguarded    // the stripes are read without waiting for the guard
	fenceHealOtherRun     // the swap does not compare the nonce
	fenceHealFromUnsteady // the stripes are read on nodes that forgot, too
	// fenceHealAlone: without a steady majority nodes are healed even if clocks differ by more than
	// a guard.
	fenceHealAlone
)

func (m *fenceModel) breaks(r fenceRule) bool { return m.rule&r != 0 }

// copies returns how often the acquire of i may reach a node.
func (m *fenceModel) copies(i int) uint8 { return 1 + m.resends>>i&1 }

// majority returns K.
func (m *fenceModel) majority() int { return m.nodes/2 + 1 }

// fenceState is everything that matters for what can happen next.
type fenceState struct {
	node     [fenceNodes]fenceNode
	fence    [fenceTries]uint8 // m of each acquisition, once it has decided
	proposal [fenceTries]uint8
	dead     uint8 // acquisitions whose time ran out before they were reported
	losses   uint8 // losses of memory still to come
}

// fenceNode is one node, with the progress of each acquisition on it.
type fenceNode struct {
	key   [fenceResources]uint8 // its owners: one acquisition, or several readers
	count [fenceStripes]uint8

	left    [fenceTries]uint8 // copies of the acquire that may still arrive
	answer  [fenceTries]uint8 // the answer of the grant that the client may count; 0: none
	store   [fenceTries]uint8 // the answer that has yet to be stored
	half    uint8             // acquisitions whose raise has done the first of its two commands
	earlier [fenceTries]uint8 // which acquisitions' counted grants came before this one's
	carries uint8             // acquisitions whose fence the node is known to carry

	unsteady bool
	// pending has the acquisitions not yet reported when the node forgot: they are dead when the
	// guard is over.
	pending uint8
	read    uint8               // nodes whose stripes were read to heal this one
	most    [fenceStripes]uint8 // the largest stripes read
}

func (m *fenceModel) initial() []fenceState {
	var s fenceState
	s.losses = m.losses
	for n := range m.nodes {
		for i := range m.wants {
			s.node[n].left[i] = m.copies(i)
		}
	}
	all := []fenceState{s}
	for i := range m.wants {
		for _, s := range all[:len(all):len(all)] {
			for s.proposal[i] = 1; s.proposal[i] <= m.propose; s.proposal[i]++ {
				all = append(all, s)
			}
		}
	}
	return all
}

// wrong compares every two acquisitions that share a resource and may both have been reported.
func (m *fenceModel) wrong(s fenceState) string {
	for i := range m.wants {
		for j := range i {
			if m.wants[i]&m.wants[j] == 0 || m.reader(i) && m.reader(j) || !m.reported(&s, i) || !m.reported(&s, j) {
				continue
			}
			if s.fence[i] == s.fence[j] {
				return "two owners have one fence"
			}
			for n := range m.nodes {
				at := &s.node[n]
				if m.unique || !at.has(i) || !at.has(j) || (at.earlier[i]|at.earlier[j])&(1<<i|1<<j) == 0 {
					continue
				}
				if (s.fence[i] < s.fence[j]) != (at.earlier[j]&(1<<i) != 0) {
					return "the fences are not in the order in which a node that both count granted them"
				}
			}
		}
	}
	return ""
}

// reported returns whether acquisition i may have been reported to its caller.
func (m *fenceModel) reported(s *fenceState, i int) bool {
	if s.fence[i] == 0 || s.dead&(1<<i) != 0 {
		return false
	}
	carriers := 0
	for n := range m.nodes {
		if s.node[n].has(i) {
			carriers++
		}
	}
	return carriers >= m.majority()
}

// has returns whether the node is known to carry the fence of acquisition i.
func (at *fenceNode) has(i int) bool { return at.carries&(1<<i) != 0 }

// reader returns whether acquisition i only reads, and so shares its resources with other readers.
func (m *fenceModel) reader(i int) bool { return m.reads&(1<<i) != 0 }

// found returns whether all keys of acquisition i are there. If firstOnly is set, it checks only
// the first key.
func (m *fenceModel) found(at *fenceNode, i int, firstOnly bool) bool {
	wants := m.wants[i]
	if firstOnly {
		wants = lowestBit(wants)
	}
	for r := range fenceResources {
		if wants&(1<<r) != 0 && at.key[r]&(1<<i) == 0 {
			return false
		}
	}
	return true
}

// take sets the keys of acquisition i. A reader joins other readers. In every other case the old
// key is gone, and take replaces it.
func (m *fenceModel) take(at *fenceNode, i int) {
	for r := range fenceResources {
		switch {
		case m.wants[i]&(1<<r) == 0:
		case m.reader(i) && at.key[r]&^m.reads == 0:
			at.key[r] |= 1 << i
		default:
			at.key[r] = 1 << i
		}
	}
}

// stripes returns the stripes that acquisition i uses, one bit each.
func (m *fenceModel) stripes(i int) (set uint8) {
	for r := range fenceResources {
		if m.wants[i]&(1<<r) != 0 {
			set |= 1 << m.stripeOf[r]
		}
	}
	return set
}

// raise makes the stripes in set at least v.
func (at *fenceNode) raise(set, v uint8) {
	for x := range fenceStripes {
		if set&(1<<x) != 0 {
			at.count[x] = max(at.count[x], v)
		}
	}
}

// highest returns the largest of the stripes in set.
func (at *fenceNode) highest(set uint8) (v uint8) {
	for x := range fenceStripes {
		if set&(1<<x) != 0 {
			v = max(v, at.count[x])
		}
	}
	return v
}

// lowestBit returns set with only its lowest bit.
func lowestBit(set uint8) uint8 { return 1 << bits.TrailingZeros8(set) }
