package sim

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/protocol"
)

// troubled notes for how long from now on a fault of a node is felt. In a cluster, other nodes may
// have the same host.
func (k *checker) troubled(n *node, d time.Duration) {
	h := n.master()
	if c := k.w.cluster; c != nil {
		c.delayFounding(h, d)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	n.trouble, h.unwell = max(n.trouble, k.w.now()+d), max(h.unwell, k.w.now()+d)
}

// suspect is a key on a node for a token that nobody holds.
type suspect struct {
	node  *node
	token string
}

// replayed notes the tokens of requests that the network has sent again: their keys may come back,
// and die by their TTL.
func (k *checker) replayed(packet [][]string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, a := range slices.Concat(packet...) {
		k.orphans[suspect{nil, a}] = true
	}
}

// misled notes the tokens of releases that were meant for a node, but went to another server. Its
// answer is all that the client can know.
func (k *checker) misled(meant *node, packet [][]string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	args := slices.Concat(packet...)
	for i := 1; i < len(args); i++ {
		if op := args[i-1]; op == protocol.Release.String() || op == protocol.Unlock.String() {
			k.orphans[suspect{meant, args[i]}] = true
		}
	}
}

// suspects checks that no key of a token that nobody holds stays for long. The limit is a node
// timeout and three seconds in which its client can reach the node. k.mu must be held.
func (k *checker) suspects() {
	now := k.w.now()
	wanted := map[string]bool{}
	for _, h := range k.held {
		wanted[h.Token()] = true
	}
	there := map[suspect]time.Duration{}
	for _, n := range k.w.nodes {
		for _, e := range n.tokens() {
			key, token := e.key, e.token
			if wanted[token] || k.excused(n, token) {
				continue
			}
			s := suspect{n, token}
			since, ok := k.seen[s]
			if !ok {
				since = now
			}
			since = max(since, n.trouble, n.master().unwell, k.poolOf(token).c.trouble)
			if !ok && k.isAsking(e) { // the attempt may wait for a needed node, on two connections
				since = max(since, now+2*(k.w.plan.patience()-k.w.plan.NodeTimeout))
			}
			if there[s] = since; now-since > k.w.plan.NodeTimeout+3*time.Second {
				k.violate(ruleLeft, "%s on %s: %s, since %v", key, n.name, token, since)
			}
		}
	}
	k.seen = there
}

// isAsking returns whether the pool that has made an entry has a call for its key. k.mu must be
// held.
func (k *checker) isAsking(e entry) bool {
	p := k.poolOf(e.token)
	return slices.ContainsFunc(k.claimed[p.c], func(c *claim) bool {
		return c.pool == p && slices.ContainsFunc(c.wanted, func(r string) bool { return keyOf(r) == e.key })
	})
}

// excused returns whether a key may stay until it expires. k.mu must be held.
func (k *checker) excused(n *node, token string) bool {
	p, v, m := k.poolOf(token), n.votes.said(token), n.master()
	keptUntil, kept := k.kepts[token]
	// The time counts by its client's clocks.
	kept = kept && keptUntil+time.Duration(p.c.machine.stood.Load()) > k.w.now()
	var run protocol.Run
	m.Do(func() { run = protocol.NewRun(m.Run, m.Promoted) })

	return kept || isMark(token) || // on purpose
		p.c.gone() || p.unconfirmed.Load() || // nobody is left to release it
		k.orphans[suspect{nil, token}] || v.back || // a replay or old data has undone its release
		k.orphans[suspect{n, token}] || // the node's name led elsewhere
		n.slot.InCluster() && v.left != nil && v.left != m.Server || // so has a change of master
		// A replica or a snapshot may have the expiry from before its minimum hold.
		v.endsIn != "" && v.endsIn != run ||
		m.wasSetBack() // the server accepts late requests
}

// poolOf returns the pool that made a token, by the token's label. It also takes the label alone.
// k.mu must be held.
func (k *checker) poolOf(token string) *pool {
	_, number, _ := strings.Cut(token, "#")
	i, err := strconv.Atoi(number)
	if err != nil {
		panic("a token of nobody: " + token)
	}
	return k.w.pools[i]
}

// leftovers checks that the nodes hold no key that nobody wants, a node timeout and three seconds
// after the last call.
func (k *checker) leftovers() {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, n := range k.w.nodes {
		for _, e := range n.tokens() {
			if !n.isDead() && !k.excused(n, e.token) {
				k.violate(ruleLeft, "%s on %s: %s, at the end", e.key, n.name, e.token)
			}
		}
	}
}

// entry is a key on a node, and a token that has it. Readers have a key together.
type entry struct{ key, token string }

// tokens returns who has which key.
func (n *node) tokens() (all []entry) {
	m, keys := n.master(), n.keyspace()
	m.Do(func() {
		for key := range m.Keys {
			if !strings.HasPrefix(key, string(keys)) || !keys.MayLock(key) {
				continue
			}
			for _, token := range m.TokensIn(m.Keys, key, m.Now()) {
				all = append(all, entry{strings.TrimPrefix(key, n.slot.Tag), token})
			}
		}
	})
	return all
}
