package sim

import (
	"math/rand/v2"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/protocol"
)

// A node that may have forgotten a lock has no vote for a guard and F of true time, whatever its
// stamp and the clocks say.

// guardFaults try to shorten a node's wait.
var guardFaults = []fault{
	{"short-lived client", 2, func(x *nemesis) bool {
		k := x.w.plan.drawCall(x.rng, []string{pick(x.rng, shared)})
		k.method = byTry
		x.w.callers.Go(func() { _ = x.w.guest().job(k) })
		return true
	}},
	{"stamp damaged", 1, func(x *nemesis) bool { return x.node().damageStamp(x.rng) }},
	{"nonce replaced without a stamp", 1, func(x *nemesis) bool {
		n := x.node()
		if n.isDown() || !n.isWaiting() || x.rng.IntN(4) > 0 {
			return false
		}
		n.writeNonce()
		return true
	}},
}

// remarked checks a change of a process's marker.
func (k *checker) remarked(l *link, n *node, p *process, before protocol.Marker) {
	if !n.hasVote(p.server()) {
		p.marked.in(0)
		return
	}
	waited := k.w.now() - time.Duration(p.lapsed.Load())
	if !before.IsCleared() {
		waited = min(waited, p.marked.ago())
	}
	k.w.logf("%s gives %s its vote", l.c.name, l.h.name)
	if waited < k.w.plan.TTL+k.w.plan.Failover {
		k.report(ruleEarly, "%s gave it to %s after %v", l.c.name, l.h.name, waited)
	}
	if k.w.cluster != nil {
		n.elect(p)
	} else if p.replaced.ago() >= 0 {
		n.restored.Store(p)
	}
	k.look()
}

// writeNonce begins the node's wait as a client does that knows no stamps: it leaves the stamp of
// an earlier wait in place.
func (n *node) writeNonce() {
	p := n.w.plan
	n.w.logf("  ! %s gets a nonce without a stamp", n.name)
	agreed, old := protocol.Agreement{Nodes: p.Nodes, Need: p.Need, Guard: p.TTL, Failover: p.Failover}, n.marker(n.Server)
	n.Do(func() { n.Fields[protocol.MarkerField] = string(agreed.Nonce(protocol.NewRun(n.Run, n.Promoted), old)) })
	n.now().marked.in(0)
}

// damageStamp returns false if the node has no stamp.
func (n *node) damageStamp(r *rand.Rand) (done bool) {
	n.Do(func() {
		stamp := n.Fields[protocol.SinceField]
		words := strings.Fields(stamp)
		if done = len(words) > 1; !done {
			return
		}
		for i, word := range words[1:] { // most of these make a time earlier
			words[1+i] = pick(r, []string{word, "0", "-" + word, word[1:], word + "0000", strings.Repeat("0", len(word))})
		}
		n.Fields[protocol.SinceField] = pick(r, []string{"\x00\xff", stamp[:r.IntN(len(stamp))], strings.Join(words, " "), strings.Join(words, " ")})
		n.w.logf("  ! %s has the stamp %q", n.name, n.Fields[protocol.SinceField])
	})
	return done
}

// isWaiting returns whether the node has a nonce of its present run.
func (n *node) isWaiting() (yes bool) {
	m := n.marker(n.Server)
	n.Do(func() { yes = m.Run() == protocol.NewRun(n.Run, n.Promoted) && !m.IsVote() && !m.IsByInit() })
	return yes
}
