package sim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redlock/redlock/internal/protocol"
)

// waiting is a call that waits.
type waiting struct {
	ctx       context.Context
	c         *client
	resources []string
	fair      bool
	reads     bool
	began     time.Duration
	limit     time.Duration // of the wait; 0: none
	aside     bool          // a job with so short a wait tries first, and may pause outside the queue
	linesUp   bool          // its pool orders it among its other calls for the one resource
	hungUp    moment        // its ctx has ended
	free      time.Duration // since when nothing is in its way on any node; 0: something is
	// detours is the most calls for several resources that have competed with it since the time in
	// free.
	detours int
	blur    time.Duration // calls that come so much later may overtake it, ticks aside
	backoff time.Duration // how much later than usual it may ask, see longest
	polls   bool          // the last in its way was a dead owner whose expiry only a poll shows
}

func (w *waiting) String() string {
	return fmt.Sprintf("%s for %v (asked %v, reads %v, fair %v)", w.c.name, w.resources, w.began, w.reads, w.fair)
}

// asks notes that a call begins. Call answered when it has its lock, or with nil when it has given
// up; only the first time counts.
func (k *checker) asks(ctx context.Context, c *client, what call) (answered func(got *hold)) {
	k.mu.Lock()
	defer k.mu.Unlock()
	c.calls.Add(1)
	w := &waiting{ctx: ctx, c: c, resources: slices.Compact(slices.Sorted(slices.Values(what.names))), fair: what.fair, reads: what.reads,
		began: k.w.now(), limit: what.waitLimit()}
	w.aside = w.limit > 0 && w.limit <= what.endingTime()
	w.linesUp = len(w.resources) == 1 && !what.reads && what.permits == 0 && !w.aside && !c.polls()
	if k.w.plan.Class == calm {
		w.blur = c.blur()
	}
	if what.permits > 1 {
		w.backoff = k.searchTime()
	}
	shares := what.outer != nil && what.outer.valid(time.Now())
	if what.waitsForHolder() && !shares && !c.isStranger() {
		k.calls[w] = true
	}
	var once sync.Once
	stop := context.AfterFunc(ctx, func() { w.hungUp.in(0) })
	return func(got *hold) {
		k.mu.Lock()
		defer k.mu.Unlock()
		once.Do(func() {
			stop()
			c.calls.Add(-1)
			c.pool.Load().answered.in(0)
			k.brief(what, w)
			if got != nil {
				k.stillWanted(w, got)
			}
		})
		waited := k.calls[w]
		if delete(k.calls, w); waited && got != nil {
			k.inOrder(w)
			k.inLine(w, got)
		}
	}
}

// campaigns notes a call of Lead. After a lost term it waits to write again, and nothing shows from
// when on.
func (k *checker) campaigns(resource string) (returned func()) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.led = append(k.led, resource)
	return func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		i := slices.Index(k.led, resource)
		k.led = slices.Delete(k.led, i, i+1)
	}
}

// taken notes that somebody has a lock, even if only for a moment between two looks. k.mu must be
// held.
func (k *checker) taken(resources []string) {
	rivals := map[*waiting]bool{}
	for w := range k.calls {
		if slices.ContainsFunc(w.resources, func(r string) bool { return slices.Contains(resources, r) }) {
			rivals[w] = true
		}
	}
	for w := range k.withFollowers(rivals) {
		w.free = 0
	}
}

// patient checks that no call waits for a free resource. k.mu must be held.
func (k *checker) patient() {
	now, limit := k.w.now(), k.longest()
	if limit == 0 || now < k.w.warmUp() {
		return
	}
	blocked := k.blocked()
	for w := range k.calls {
		if w.detours = max(w.detours, k.multiRivals(w)); w.detours > 0 {
			w.backoff = protocol.OfferLasts / 2
		}
		if blocked[w] {
			w.polls = slices.ContainsFunc(w.resources, func(r string) bool { return k.hasDeadReader(r) || k.hasUnseenDeadOwner(r, w) })
		}
		limit := limit
		if w.polls || slices.ContainsFunc(w.resources, k.expiresUnannounced) {
			limit += time.Second // between two polls
		}
		if w.c.polls() {
			limit += 3 * k.w.plan.pollPause() // it may split the vote twice
		}
		switch {
		case blocked[w] || w.aside || now < k.unwell(w.c) || w.limit > 0 && now-w.began >= w.limit:
			// Once its limit is over, the call asks as TryLock does.
			w.free = 0
		case w.free == 0:
			w.free, w.detours = now, k.multiRivals(w)
		case now-w.free > limit+w.backoff+time.Duration(w.detours)*detourTrips*2*k.w.plan.Delay:
			k.violate(ruleWaits, "%v, free since %v", w, w.free)
		}
	}
}

// expiresUnannounced returns whether a resource's last owner, or one of its last readers, has left
// a minimum hold or a lock delay behind, and ended its pool. Then no release wakes the waiting
// calls, and the hold has shortened the expiry that their denials showed. k.mu must be held.
func (k *checker) expiresUnannounced(resource string) bool {
	writer := k.wrote[resource]
	return slices.ContainsFunc(k.staying, func(h *hold) bool {
		isLast := h == k.last[resource] || h.reads && slices.Contains(h.resources, resource) && (writer == nil || writer.got <= h.got)
		return isLast && h.pool.isClosed() && k.w.now()-h.pool.closes.ago() < h.freeAt+k.w.plan.NodeTimeout
	})
}

// hasDeadReader returns whether a killed process is among the readers of a resource. The release of
// the last other reader then shortens the expiry that denials have shown, and wakes nobody. k.mu
// must be held.
func (k *checker) hasDeadReader(resource string) bool {
	isDead := func(token string) bool {
		return strings.HasPrefix(token, protocol.ReaderMark) && k.poolOf(token).c.gone()
	}
	return slices.ContainsFunc(k.w.nodes, func(n *node) bool { return slices.ContainsFunc(n.Tokens(keyOf(resource)), isDead) })
}

// hasUnseenDeadOwner returns whether a killed process took a resource after w began to wait, and
// less than a poll ago. w was denied for that process's offer, which shows no expiry, so a TTL
// below a second can end before w has heard of it. k.mu must be held.
func (k *checker) hasUnseenDeadOwner(resource string, w *waiting) bool {
	h := k.last[resource]
	return h != nil && h.c.gone() && h.got > w.began && k.w.now()-h.got < time.Second
}

// detourTrips is how many round trips a call for several resources may add to a wait. It may be
// offered a resource first, and takes up to four to be denied another one and pass the offer on. If
// that vote was split, it insists for four more: see internal/waiting/insist.go.
const detourTrips = 4 + 4

// multiRivals counts the calls for several resources that want one of w's. That may be w itself,
// which insists only after a split vote. k.mu must be held.
func (k *checker) multiRivals(w *waiting) (n int) {
	for other := range k.calls {
		if len(other.resources) > 1 && other.meets(w) {
			n++
		}
	}
	return n
}

// longest returns how long a call may wait for a free resource; 0: without a limit.
//
// A key that is given back is offered at once to the first call in its queue. If fewer than K nodes
// agree on that call, the calls with an offer ask after 20 ms. If they were in each other's way,
// they ask again after 40 ms more. By then all nodes know all waiting calls, and agree. The rest of
// the limit is for the ways to the nodes and back.
//
// These pauses double once more if calls for several resources are offered the key on some of the
// nodes.
//
// A process that stands still is dropped from the head of a queue when it has not answered a
// wake-up in time. Polls send that, and find out.
func (k *checker) longest() time.Duration {
	limit := 20*time.Millisecond + 40*time.Millisecond + 10*k.w.plan.Delay
	switch k.w.plan.Class {
	case calm, minority, paced:
		return limit
	case isolation:
		return limit + 2*time.Second + 2*k.w.plan.NodeTimeout + protocol.OfferLasts
	}
	return 0
}

// unwell returns until when a client may be unable to take a free resource. After it stood still it
// may have to distrust its clock. Then it takes no new lock for a guard and F, from when it notices
// that: later, if it is cut off. k.mu must be held.
func (k *checker) unwell(c *client) time.Duration {
	until := c.trouble
	if c.gone() {
		until = k.w.plan.Time
	} else if disturbed, _ := c.machine.since(); disturbed > 0 {
		if ago := c.pool.Load().sawClock.ago(); ago >= 0 {
			disturbed = max(disturbed, k.w.now()-ago)
		}
		until = max(until, disturbed+(k.w.plan.TTL+k.w.plan.Failover)*11/10+time.Second)
	}
	return until
}

// blocked returns the calls that have to wait. Some want a resource that somebody holds on at least
// one node. Others stand behind a fair call for several, which has to wait itself; multiYields
// checks that this ends. k.mu must be held.
func (k *checker) blocked() map[*waiting]bool {
	all := map[*waiting]bool{}
	for w := range k.calls {
		for _, r := range w.resources {
			for _, n := range k.w.nodes {
				all[w] = all[w] || k.isHeld(n, r, n.value(keyOf(r)), w)
			}
			all[w] = all[w] || k.w.plan.Class == calm && k.isWon(r, w)
		}
	}
	return k.withFollowers(all)
}

// withFollowers adds the calls that stand behind a fair or starving call for several resources
// among these. k.mu must be held.
func (k *checker) withFollowers(calls map[*waiting]bool) map[*waiting]bool {
	for again := true; again; {
		again = false
		for ahead := range k.calls {
			if !calls[ahead] || len(ahead.resources) == 1 {
				continue
			}
			for w := range k.calls {
				if !calls[w] && (ahead.fair && ahead.meets(w) || k.bars(ahead, w)) {
					calls[w], again = true, true
				}
			}
		}
	}
	return calls
}

// multiStarves is how long an unfair call for several resources waits at least before it keeps free
// ones from others.
const multiStarves = time.Second

// bars returns whether such a call may be doing that to w.
func (k *checker) bars(multi, w *waiting) bool {
	return k.w.now()-multi.began > multiStarves &&
		slices.ContainsFunc(w.resources, func(r string) bool { return slices.Contains(multi.resources, r) && k.isOffered(r) })
}

// isOffered returns whether some node keeps a resource for a waiter.
func (k *checker) isOffered(resource string) bool {
	return slices.ContainsFunc(k.w.nodes, func(n *node) bool { return protocol.IsOffer(n.value(keyOf(resource))) })
}

// isWon returns whether a quorum of the nodes has one lock that is in the way of a call. It need
// not have a handle yet: the TryLock that wins a split vote returns some round trips later. k.mu
// must be held.
func (k *checker) isWon(resource string, w *waiting) bool {
	grants := map[string]int{}
	for _, n := range k.w.nodes {
		for _, token := range n.Tokens(keyOf(resource)) {
			if w.reads && strings.HasPrefix(token, protocol.ReaderMark) {
				continue
			}
			if grants[token]++; grants[token] == k.w.plan.Need {
				return true
			}
		}
	}
	return false
}

// isHeld returns whether a key's value is a lock that is in the way of a call. In class calm all
// requests are answered, so keys of refused calls do not count there: a call that keeps others out
// without getting the lock itself must not do so for long. k.mu must be held.
func (k *checker) isHeld(n *node, resource, value string, w *waiting) bool {
	if value == protocol.SharedValue {
		if !w.reads {
			return k.w.plan.Class != calm || slices.ContainsFunc(n.Tokens(keyOf(resource)), func(token string) bool { return k.reads[token] })
		}
		for other := range k.calls {
			if !other.reads && slices.Contains(other.resources, resource) {
				return true // it waits to write, and may have come earlier
			}
		}
		if slices.Contains(k.led, resource) {
			return true // so may a former leader
		}
		// A round with a split vote waits for the last node, however slow. As for a writer, its own
		// grants show that.
		undecided := func(token string) bool { return !k.reads[token] && k.poolOf(token).c == w.c }
		return k.w.plan.Class != calm && slices.ContainsFunc(n.Tokens(keyOf(resource)), undecided)
	}
	if k.w.plan.Class != calm {
		return value != "" && !protocol.IsOffer(value)
	}
	return k.last[resource] != nil && value == k.last[resource].Token() || k.kepts[value] > 0
}

// value returns the value of a key; "" if there is none.
func (n *node) value(key string) (value string) {
	m := n.master()
	m.Do(func() {
		if v, ok := m.Get(n.slot.Tag + key); ok {
			value = v.S
		}
	})
	return value
}
