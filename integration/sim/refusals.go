package sim

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/permit"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/testkit/peer"
)

// A refusal is true: ErrHeld means that somebody else has the resource, or is taking it. These
// checks go by what the servers had stored when they ran the client's requests, and by the pool's
// other calls. What the pool itself has given up is nobody's.

// claim is a call from its start until it has failed or unlocked. The checker's mutex guards its
// maps.
type claim struct {
	call
	pool   *pool
	began  time.Duration
	wanted []string        // its resources as the nodes name them; of a semaphore, each permit
	ours   map[string]bool // those that another call or lock of its pool has had meanwhile
	// theirs are the resources on which its client has met another pool, or what counts as such.
	theirs map[string]bool
	// abandoned are those on which it has met what its pool has given up, and what that was.
	abandoned map[string]string
	offered   map[string]time.Duration // when it first met an offer to its own pool
}

// claims notes that a call begins. Call over once it has failed or unlocked.
func (k *checker) claims(p *pool, what call) (c *claim, over func()) {
	c = &claim{call: what, pool: p, began: k.w.now(), wanted: what.names,
		ours: map[string]bool{}, theirs: map[string]bool{}, abandoned: map[string]string{},
		offered: map[string]time.Duration{}}
	if what.permits > 0 {
		c.wanted = nil
		for i := range what.permits {
			c.wanted = append(c.wanted, permit.Name(what.names[0], i))
		}
	} else if what.outer != nil { // its handle keeps all of the outer lock
		c.wanted = slices.Concat(what.names, what.outer.root.names)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, other := range k.claimed[p.c] {
		for _, r := range c.wanted {
			if other.pool == p && slices.Contains(other.wanted, r) {
				c.ours[r], other.ours[r] = true, true
			}
		}
	}
	k.claimed[p.c] = append(k.claimed[p.c], c)
	return c, func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.claimed[p.c] = slices.DeleteFunc(k.claimed[p.c], func(other *claim) bool { return other == c })
	}
}

// meets notes what a server has in the way of a client's calls, as far as a command of that client
// names their keys. Call it before and after the command, which may make an offer to a waiter.
func (k *checker) meets(asker *client, n *node, s *peer.Server, command []string) {
	if command[0] != "evalsha" && command[0] != "getrange" { // a job may inspect the key, see findHold
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, c := range k.claimed[asker] {
		for _, r := range c.wanted {
			if slices.Contains(command, n.keyspace().Lock(r)) {
				k.sortOut(c, n, r, n.occupants(s, r))
			}
		}
	}
}

// sortOut notes whose tokens and waiters a call has met on a resource. k.mu must be held.
func (k *checker) sortOut(c *claim, n *node, resource string, o occupants) {
	for _, token := range o.tokens {
		switch {
		case isMark(token):
			c.theirs[resource] = true
		case c.reads && strings.HasPrefix(token, protocol.ReaderMark): // in no reader's way
		case k.poolOf(token) != c.pool:
			c.theirs[resource] = true
		case k.excused(n, token):
			c.ours[resource] = true
		default:
			c.abandoned[resource] = token
		}
	}
	for _, w := range o.queued {
		if k.poolOf(w.Label()) != c.pool {
			c.theirs[resource] = true
		}
	}
	switch {
	case o.offeredTo == "":
	case k.poolOf(o.offeredTo.Label()) != c.pool:
		c.theirs[resource] = true
	default:
		c.abandoned[resource] = string(o.offeredTo)
		c.offered[resource] = cmp.Or(c.offered[resource], k.w.now())
	}
}

// occupants is who is in the way of a resource on one server.
type occupants struct {
	tokens    []string
	offeredTo protocol.Waiter // empty if there is no offer
	queued    []protocol.Waiter
}

func (n *node) occupants(s *peer.Server, resource string) (o occupants) {
	key := n.keyspace().Lock(resource)
	s.Do(func() {
		o.tokens = s.TokensIn(s.Keys, key, s.Now())
		switch v, _ := s.Get(key); {
		case protocol.IsOffer(v.S):
			o.offeredTo = protocol.Place(v.S).Waiter()
		case v.S == protocol.SharedValue && len(o.tokens) == 0:
			// The key may outlast its last reader by a millisecond, as their ends are rounded down.
			o.tokens = s.TokensIn(s.Keys, key, s.Now().Add(-time.Millisecond))
		}
		queue, _ := s.Get(n.keyspace().Queue(resource))
		for _, place := range queue.Set {
			o.queued = append(o.queued, protocol.Waiter(place.Name))
		}
	})
	return o
}

// truthful checks the error of a call that has got no lock.
func (k *checker) truthful(c *claim, err error) {
	refusal, ok := errors.AsType[*redlock.QuorumError](err)
	if !ok || !errors.Is(err, redlock.ErrHeld) {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if !c.wasBlocked(k.w.now()) || c.namesItself(refusal.Holder) {
		k.violate(ruleFalse, "%s asked by %s at %v, and its pool had given up %q: %v", c.pool.label, c.method, c.began, c.abandoned, err)
	}
}

// wasBlocked returns whether somebody else was in the way of one of the call's resources, or of all
// its permits.
func (c *claim) wasBlocked(now time.Duration) bool {
	isTaken := func(r string) bool { return c.ours[r] || c.theirs[r] }
	if c.permits > 0 && slices.ContainsFunc(c.wanted, func(r string) bool { return !isTaken(r) && !c.justMissed(r, now) }) {
		return false
	}
	return slices.ContainsFunc(c.wanted, isTaken)
}

// justMissed returns whether a permit was offered only at the very end of a wait. A call asks for
// one permit at a time, so it may have lost the race for another one meanwhile.
func (c *claim) justMissed(r string, now time.Duration) bool {
	at, ok := c.offered[r]
	return ok && c.method != byTry && at-c.began > protocol.OfferLasts && now-at < protocol.OfferLasts
}

// namesItself returns whether the holder can only be an attempt that the call's own pool has given
// up. Of several readers, a node may name any.
func (c *claim) namesItself(h *redlock.Holder) bool {
	return h != nil && h.Label == c.pool.label && !h.Reads && !h.Revoked && len(c.ours) == 0
}

// someoneTold checks the results of simultaneous calls for a free resource, of which none has got
// it. Each may have met a key that another one had given up, and cannot tell that from a holder.
// But one of them must report a failure.
func (k *checker) someoneTold(names []string, errs []error) {
	isFailure := func(err error) bool { return !errors.Is(err, redlock.ErrHeld) || isCtxError(err) }
	if !slices.ContainsFunc(errs, isFailure) {
		k.report(ruleFalse, "nobody got %v, and nobody reports a failure: %v", names, errors.Join(errs...))
	}
}
