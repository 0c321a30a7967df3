package sim

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/token"
)

// operatorFaults end locks and pools under running work. They cost no safety, whatever else goes
// wrong.
var operatorFaults = []fault{
	{"lock revoked", 3, func(x *nemesis) bool { return x.revoke(x.shuffled()) }},
	{"revocation interrupted", 1, func(x *nemesis) bool { return x.revoke(x.shuffled()[:x.rng.IntN(x.w.plan.Nodes)]) }},
	{"pool closed", 1, func(x *nemesis) bool { return x.client().redeploy(0) }},
	{"pool shut down", 1, func(x *nemesis) bool { return x.client().redeploy(1 + x.spell()) }},
}

// deletion lets a rival in, so the lock is no owner from then on. But its holder must learn of the
// loss.
var deletion = fault{"key deleted on all nodes", 3, func(x *nemesis) bool {
	h := x.w.check.anyValid(x.rng)
	if h == nil {
		return false
	}
	key := keyOf(pick(x.rng, h.resources))
	x.logf("%s of %.6s is deleted", key, h.Token())
	for _, n := range x.w.nodes {
		n.votes.change(h.Token(), func(v *votes) { v.deleted = x.w.now() })
		if n.has(key, h.Token()) {
			x.w.check.tamper(shaken, n.dependents(n.Tokens(key)...)...)
			n.delete(key)
		}
	}
	x.w.check.tamper(deleted, h.Token())
	return true
}}

// tampering is what an operator has done to a token, from the least to the worst.
type tampering int

const (
	untouched tampering = iota
	marked              // revoked on some nodes: it may be lost
	revoked             // on all that had it: it is lost, but still keeps others out
	shaken              // deleted on some nodes: it may be lost, and others may get in
	deleted             // on all
)

// tamper notes what has happened to tokens.
func (k *checker) tamper(how tampering, tokens ...string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, t := range tokens {
		k.tampered[t] = max(k.tampered[t], how)
		if follower := k.w.succession.follower(t); follower != "" { // it ends with that token's loss
			k.tampered[follower] = max(k.tampered[follower], marked)
		}
	}
}

// revoke does to one key of a held lock what manage.Revoke does: it marks the nodes one by one, and
// then makes all marks last equally long.
func (x *nemesis) revoke(nodes []*node) bool {
	h := x.w.check.anyValid(x.rng)
	if h == nil || len(nodes) == 0 {
		return false
	}
	resource := pick(x.rng, h.resources)
	key := keyOf(resource)
	x.logf("%s of %.6s is revoked on %d nodes", key, h.Token(), len(nodes))
	var longest time.Duration
	for _, n := range x.w.nodes {
		longest = max(longest, n.keepsOut(key, h.Token()))
	}
	var done []*node
	for _, n := range nodes {
		time.Sleep(between(x.rng, 0, x.w.plan.Delay))
		if owners := n.Tokens(key); !n.master().isDown() && slices.Contains(owners, h.Token()) {
			x.w.check.tamper(marked, owners...)
			if lasts, ok := n.mark(resource, token.ID(h.Token()), longest); ok {
				longest, done = max(longest, lasts), append(done, n)
			}
		}
	}
	if len(nodes) < x.w.plan.Nodes {
		return true
	}
	for _, n := range done {
		n.mark(resource, "", longest)
	}
	if len(done) > x.w.plan.Nodes/2 {
		x.w.check.tamper(revoked, h.Token())
	}
	return true
}

// mark runs the revoke script, and returns how long the mark lasts: no longer than the guard, if
// there is one. A cluster that is down refuses it.
func (n *node) mark(resource, id string, least time.Duration) (_ time.Duration, ok bool) {
	millis := func(d time.Duration) string { return strconv.FormatInt(d.Milliseconds(), 10) }
	keys := []string{n.keyspace().Lock(resource), n.keyspace().Readers(resource)}
	most := n.w.plan.TTL
	if n.w.plan.BestEffort {
		most = 365 * 24 * time.Hour // as "redlock release" has it: a holder trusts its whole lease
	}
	reply := n.master().Eval(protocol.RevokeScript().Source, keys, id, millis(least), millis(most))
	lasts, err := time.ParseDuration(reply.Text + "ms")
	if err != nil && !strings.HasSuffix(reply.Text, "the cluster is down") {
		n.w.check.report(ruleRefused, "revoking %q on %s: %s", resource, n.name, reply.Text)
	}
	return lasts, err == nil
}

func isMark(value string) bool { return strings.HasPrefix(value, protocol.RevokedPrefix) }
