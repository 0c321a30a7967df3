package sim

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/clock"
)

// handoff is a string from Handoff, and what has become of it.
type handoff struct {
	text    string
	from    *hold
	expires moment // by its limit, or by that of the lock
	adopted moment
	spent   moment // Adopt has first returned ErrHandoffSpent
}

// passOn hands a lock off. One client adopts it, or several try to, or none.
func (c *client) passOn(r *rand.Rand, h *hold) {
	p := c.w.plan
	o := c.handOff(h, between(r, p.TTL/4, 2*p.TTL))
	if o == nil {
		return
	}
	for range r.IntN(5) {
		other, r := pick(r, c.w.clients), fork(r)
		c.w.callers.Go(func() {
			if sleep(c.w.ctx, between(r, 0, pick(r, []time.Duration{time.Millisecond, 2 * p.TTL}))) && !other.gone() {
				other.machine.thaw()
				other.adopt(r, o, func(h *hold) { other.useFully(r, h) })
			}
		})
	}
}

// handOff calls Handoff. It returns nil if that fails.
func (c *client) handOff(h *hold, limit time.Duration) *handoff {
	k, o := c.w.check, &handoff{from: h}
	life := clock.Forever
	switch {
	case h.lease > 0:
		life = max(time.Until(h.ValidUntil()), h.leaseLeft()) // an Extend may be under way
	case h.maxHold > 0:
		life = h.got + h.maxHold - c.w.now()
	}
	began, wasOpen := c.w.now(), !h.pool.isClosed()
	k.gave(h)
	k.mu.Lock()
	h.keepUntil, h.handsOff, h.root.passedOn = 0, true, true
	k.mu.Unlock()
	var err error
	o.text, err = h.Handoff(always, limit)
	k.mu.Lock()
	h.handsOff = false
	k.mu.Unlock()
	if err != nil {
		c.w.logf("%s did not hand off %v: %v", c.name, h.resources, err)
		switch {
		case !h.pool.isClosed():
			k.result(h, fmt.Errorf("handoff: %w", err))
		case wasOpen && !errors.Is(err, redlock.ErrLost):
			// Close has ended the handoff's wait for the answers, so no later Unlock knows them.
			k.mu.Lock()
			if h.owesLoss == wasRevoked || h.owesLoss == wasDeleted {
				h.owesLoss = ""
			}
			k.mu.Unlock()
		}
		return nil
	}
	k.result(h, errors.New("a handoff string"))
	o.expires.in(min(limit, life-(c.w.now()-began)))
	c.w.logf("%s handed off %v for %v, token %.6s", c.name, h.resources, -o.expires.ago(), tokenOf(o.text))
	k.keeps(tokenOf(o.text), c.w.now()+limit+2*c.w.plan.TTL)
	return o
}

// adopt calls Adopt with any options, runs body if it gets the lock, and checks the verdict.
func (c *client) adopt(r *rand.Rand, o *handoff, body func(*hold)) {
	p, check := c.w.plan, c.w.check
	k := p.drawCall(r, o.from.Resources())
	k.method, k.reads, k.handoff, k.permits = byAdopt, false, o, o.from.permits
	spent, used, expired := o.spent.ago(), o.adopted.ago(), o.expires.ago() // before the call
	pool := c.pool.Load()
	err := c.with(always, k, func(h *hold) {
		switch {
		case o.adopted.ago() >= 0:
			check.report(ruleTwice, "%v", h)
		case spent >= 0:
			check.report(ruleSpent, "%v, %v after ErrHandoffSpent", h, spent)
		case p.gentle() && p.Class != alone && expired > p.NodeTimeout+p.TTL/50:
			// The limit allows for the way to the nodes, and the drift.
			check.report(ruleLimit, "%v, %v too late, from %v", h, expired, o.from)
		}
		o.adopted.in(0)
		body(h)
	})
	if err == nil {
		return
	}
	switch isSpent := errors.Is(err, redlock.ErrHandoffSpent); {
	case isSpent && o.spent.ago() < 0:
		o.spent.in(0)
	case !isSpent && p.steady() && used > p.TTL && pool.refuses.ago() < 0:
		check.report(ruleUsed, "%s, %v after its adoption: %v", c.name, used, err)
	}
}

// tokenOf returns the token in a string from Handoff. It comes after a checksum of 4 bytes and a
// keyspace of 4.
func tokenOf(text string) string {
	all, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil {
		panic(err)
	}
	size, n := binary.Uvarint(all[8:])
	return string(all[8+n : 8+n+int(size)])
}

// keeps notes until when nodes may have the token of a lock that was handed over.
func (k *checker) keeps(token string, until time.Duration) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.kepts[token] = until
}
