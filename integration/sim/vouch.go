package sim

import (
	"cmp"
	"strconv"
	"sync"
	"time"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/testkit/peer"
)

// These checks compare the nodes' answers with the results that callers got. They find a broken
// rule before two owners happen to meet: most of the time nobody is there to take a resource that
// has become free.

// record holds the answers of all processes of one node. An old master's are among them, because
// together they are one vote.
type record struct {
	mu  sync.Mutex        // guards the field below and every votes
	all map[string]*votes // by token
}

// votes are one node's answers for a token.
type votes struct {
	until  time.Duration // when the last vote that counts runs out
	first  time.Duration // when it first voted
	answer uint64        // lowest fence that it granted with
	// carries is the highest fence that all counters of its keys had reached while it was there.
	carries uint64
	left    *peer.Server // the last one that has confirmed its release
	// endsIn is where its last request has stored a minimum hold, whose expiry takes the place of a
	// release; "" if it has not.
	endsIn  protocol.Run
	back    bool          // a failover has undone its release
	barred  bool          // after a failover an earlier owner may be in its place
	deleted time.Duration // when an operator has deleted its key on all nodes; 0 if none has
	escaped bool          // its acquire, or a renewal that was under way, arrived here after that
}

func newRecord() record { return record{all: map[string]*votes{}} }

func (r *record) change(token string, f func(*votes)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	v := r.all[token]
	if v == nil {
		v = &votes{}
		r.all[token] = v
	}
	f(v)
}

// said returns the node's answers for a token.
func (r *record) said(token string) votes {
	r.mu.Lock()
	defer r.mu.Unlock()
	if v := r.all[token]; v != nil {
		return *v
	}
	return votes{}
}

// listen records the answers of a process. A vote vouches for nothing if the process may have
// forgotten keys less than a guard and F earlier, whatever the node's marker said, or if it was
// replaced more than F earlier. It lasts for a guard at most, however long the key does. Without a
// guard every vote counts, for as long as its key.
func (n *node) listen(p *process) {
	n.w.listen(p.server(), p.server() != n.Server, func() (*node, *process) { return n, p })
}

// listen is node.listen for a server that may have several nodes. answering returns the one that
// the present call is for.
func (w *world) listen(s *peer.Server, isOld bool, answering func() (*node, *process)) {
	p := w.plan
	s.Do(func() {
		s.Voted = func(token string, stripes []string, ttl time.Duration, fence uint64) {
			n, process := answering()
			lowest := n.counter(s, stripes[0])
			for _, stripe := range stripes[1:] {
				lowest = min(lowest, n.counter(s, stripe))
			}
			n.votes.change(token, func(v *votes) {
				if now := n.w.now(); p.BestEffort {
					v.until = max(v.until, now+ttl)
				} else if now-time.Duration(process.lapsed.Load()) >= p.TTL+p.Failover && process.replaced.ago() <= p.Failover {
					v.until = max(v.until, now+min(ttl, p.TTL))
				}
				v.first = cmp.Or(v.first, n.w.now())
				if fence > 0 && (v.answer == 0 || fence < v.answer) {
					v.answer = fence
				}
				v.carries = max(v.carries, lowest)
				v.escaped = v.escaped || v.deleted > 0 && (fence > 0 || n.w.now()-v.deleted <= p.Delay)
				// The new master does not know that the previous owner gave the lock back.
				v.barred = v.barred || isOld && fence > 0
			})
		}
		s.Asked = func(token string, op protocol.Op) {
			n, _ := answering()
			n.votes.change(token, func(v *votes) {
				switch {
				case op.Releases():
					// A master that has restarted empty confirms the release, while its replica
					// still has the key.
					v.left = s
				case op == protocol.Hold:
					v.endsIn = protocol.NewRun(s.Run, s.Promoted)
				default:
					v.endsIn = ""
				}
			})
		}
		s.Released = func(token string) {
			n, _ := answering()
			n.votes.change(token, func(v *votes) { v.until, v.left, v.back = 0, s, v.back || isOld })
		}
		s.Renewed = func(token string, ttl time.Duration) {
			// A waiting node prolongs its own vote, if that outlives an old master.
			n, _ := answering()
			for _, n := range n.successorOf(s) {
				n.votes.change(token, func(v *votes) {
					if now := n.w.now(); v.until-now > p.Failover {
						v.until = max(v.until, now+min(ttl, p.TTL))
					}
				})
			}
		}
	})
}

// counter returns the fence that a counter has reached. The server's mutex must be held.
func (n *node) counter(s *peer.Server, stripe string) uint64 {
	c, _ := strconv.ParseUint(n.state(s)[stripe], 10, 64)
	return c
}

// vouched checks that a majority vouches for a valid lock. Each of these nodes must have granted
// the lock within the TTL, or found it still there. It must not have forgotten a lock that had not
// run out. A node that only set the missing key again does not vouch.
func (k *checker) vouched(h *hold, now time.Time) {
	if !h.valid(now) {
		return
	}
	vouch := 0
	for _, n := range k.w.nodes {
		if n.votes.said(h.Token()).until > k.w.now() {
			vouch++
		}
	}
	if vouch < h.c.majority() {
		k.violate(ruleVouched, "%v, by %d nodes", h, vouch)
	}
}

// carried checks that K nodes carry the fence of a lock that is handed out. Each granted the lock
// with no higher fence, and its counters had at least reached this fence while it held the keys.
// Every later owner needs a vote from one of these nodes.
func (k *checker) carried(h *hold) {
	carry := 0
	for _, n := range k.w.nodes {
		if v := n.votes.said(h.Token()); v.answer > 0 && v.answer <= h.fence && v.carries >= h.fence {
			carry++
		}
	}
	need := h.c.need
	if h.method == byAdopt { // a majority meets every later owner, too
		need = h.c.majority()
	}
	if carry < need {
		k.violate(ruleCarried, "%v, carried by %d nodes", h, carry)
	}
}

// kept checks that the next owner gets a higher fence than the last one: of the nodes that would
// vote, less than a majority have lower counters. If many nodes may be away, the others can only
// ask each other, and the clocks have to keep the order. k.mu must be held.
func (k *checker) kept() {
	if k.loose {
		return
	}
	lower := map[string]int{}
	for _, n := range k.w.nodes {
		s := n.voter()
		if s == nil || k.w.plan.Unused > 0 && n.lacksSeat(s) {
			// More servers than seats may have a marker that votes.
			continue
		}
		s.Do(func() {
			for r, h := range k.last {
				if n.counter(s, strconv.Itoa(int(stripe(r)))) < h.fence {
					lower[r]++
				}
			}
		})
	}
	for r, nodes := range lower {
		switch {
		case nodes < k.w.plan.Nodes/2+1:
		case k.w.plan.Class == alone, k.w.plan.Class == rollout:
			// The node's clock, or the advance of its counters, makes the next fence higher.
		case k.w.plan.gentle() && k.w.deadNodes() == 0:
			// This holds only without dead nodes: the last node with the counters may die before
			// another has copied them.
			k.violate(ruleKept, "%q: %d nodes have lower counters than %v", r, nodes, k.last[r])
		case !k.w.clocksAgree():
			k.loose = true
			k.w.stats.Loose++
			return
		}
	}
}
