package node

import (
	"slices"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/voters"
)

// undoRetry is the pause before a release that a server refused, or did not answer, is tried again.
const undoRetry = 200 * time.Millisecond

// maintenanceDue returns whether the server's clock has to be read, or something has to be undone.
func (n *Node) maintenanceDue() bool {
	now := n.clock.Mono()
	n.mu.Lock()
	due, ok := n.undos.next()
	n.mu.Unlock()
	return n.clockStale || ok && max(due, n.undoPausedUntil) <= now || now-max(n.server.asked, n.clockAskedAt) >= n.maxClockAge
}

// maintain reads the server's clock and then releases what is due on the undo list. A release that ran after its entry's latest second
// settles the entry for good.
func (n *Node) maintain() {
	paced := n.voters.Now()
	asked := paced.Mono
	n.clockStale, n.clockAskedAt = false, asked // a server that refuses TIME is not asked more often for it
	n.mu.Lock()
	limit := undoBatch
	if n.closing {
		limit = MaxBatch
	}
	switch {
	case asked < n.undoPausedUntil:
		limit = 0
	case n.undoPausedUntil > 0:
		limit = 1 // one finds out; all of them, as often as that, would be a storm
	}
	due := n.undos.take(asked, limit)
	n.mu.Unlock()
	n.cmds = append(n.cmds[:0], n.conn.time)
	releases := make([]*Request, len(due))
	for i, u := range due {
		releases[i] = &Request{Question: &protocol.Question{Op: protocol.Release, Keys: u.keys, Token: u.token, Next: u.next}, Resent: true} // each in a call of its own
	}
	n.pack(releases)
	err, _ := n.exchange(asked)

	second := int64(0)
	if micros, ok := n.conn.micros(); ok {
		second = micros / 1_000_000
		n.voter.Compare(voters.Sample{Micros: micros, Asked: paced, Heard: n.voters.Now()})
		n.noteClock(micros, asked)
	}
	if len(due) > 0 {
		n.undoPausedUntil = 0
	}
	n.mu.Lock()
	for i, u := range due {
		switch v, ok := n.answer(i, releases[i]); {
		case v.Kind == protocol.Granted && second > u.latest:
			n.undos.remove(u)
			n.undone.Add(1)
		case v.Kind == protocol.Granted && second > 0:
			n.undos.retry(u, asked+max(n.server.untilPast(u.latest, asked), time.Millisecond))
		default: // refused or unanswered; never at once, for a server that chokes on it would be asked without end
			if ok && v.Kind != protocol.Granted {
				n.undoPausedUntil = asked + undoRetry
			}
			n.undos.retry(u, asked+undoRetry)
		}
	}
	n.mu.Unlock()

	if n.survives(err) && slices.ContainsFunc(n.cmds, func(c redis.Cmder) bool { return isNoScript(c.Err()) }) {
		n.replaceConn() // a new connection loads the script
	}
}

// settleRelease puts a release on the undo list if it did not settle the matter: the server refused it, or a request with the same token
// is in doubt and may still be applied after it.
func (n *Node) settleRelease(r *Request, v protocol.Answer) {
	n.mu.Lock()
	latest, doubt := n.undos.uncertain[r.Token]
	if v.Kind != protocol.Granted || doubt && n.server.micros/1_000_000 <= latest {
		n.undoLaterLocked(r)
	}
	n.mu.Unlock()
}

// undoLaterLocked puts a release on the undo list. n.mu must be held.
func (n *Node) undoLaterLocked(r *Request) {
	now := n.clock.Mono()
	latest := n.undos.uncertain[r.Token]
	first := n.undos.len() == 0
	due := now
	if latest > 0 {
		due += min(n.server.untilPast(latest, now), clock.Forever)
	}
	dropped := n.undos.add(&undo{
		keys: r.Keys, token: r.Token, next: r.Next.Deferred(), latest: latest,
		due:    min(due, now+undoRetry), // once at once: most often nothing of it is left
		expiry: due + min(r.TTL, clock.Forever) + time.Second,
	})
	n.undoDropped.Add(uint64(dropped))
	if first {
		n.events.UndoPending(n.name, n.undos.len(), n.down)
	}
}
