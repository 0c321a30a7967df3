package locktest

import (
	"strings"
	"time"

	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/peer"
	"github.com/redlock/redlock/internal/token"
)

// owners counts the peers on which key holds the token.
func owners(ps []*peer.Faulty, key, token string) int {
	n := 0
	for _, p := range ps {
		if p.Owner(key) == token {
			n++
		}
	}
	return n
}

// dropKeys deletes a peer's lock keys. Unlike a flush it leaves the marker, so the peer keeps its vote.
func dropKeys(p *peer.Faulty) { p.Do(func() { clear(p.Keys) }) }

// leftovers counts the keys on all peers.
func leftovers(ps []*peer.Faulty) int {
	n := 0
	for _, p := range ps {
		p.Do(func() { n += p.Live() })
	}
	return n
}

// far puts the peers at a distance: d is there and back.
func far(ps []*peer.Faulty, d time.Duration) {
	for _, x := range ps {
		x.Do(func() { x.Delay = d })
	}
}

// commands counts all that the peers were asked.
func commands(ps []*peer.Faulty) (n int) {
	for _, x := range ps {
		x.Do(func() {
			for _, c := range x.Counts {
				n += c
			}
		})
	}
	return n
}

func connections(ps []*peer.Faulty) (n int) {
	for _, x := range ps {
		x.Do(func() { n += x.Connections() })
	}
	return n
}

// dials counts all connections that were tried.
func dials(ps []*peer.Faulty) (n int) {
	for _, x := range ps {
		x.Do(func() { n += x.Dials })
	}
	return n
}

func counts(ps []*peer.Faulty, name string) (n int) {
	for _, x := range ps {
		n += x.Count(name)
	}
	return n
}

func places(ps []*peer.Faulty) (n int) {
	for _, x := range ps {
		x.Do(func() { n += x.Waiting() })
	}
	return n
}

// revokeOn puts an operator's mark in the place of the lock's token.
func revokeOn(ps []*peer.Faulty, l *Lock, resource string) {
	for _, x := range ps {
		x.Do(func() {
			mark := strings.Repeat("!", 14) + token.ID(l.Token()) + strings.TrimPrefix(l.Token(), token.Reader)[22:]
			x.Keys["lock:"+resource] = peer.Value{S: mark, Expires: x.Keys["lock:"+resource].Expires}
		})
	}
}

// deleteOn deletes a resource's key, and leaves the nodes their votes.
func deleteOn(ps []*peer.Faulty, _ *Lock, resource string) {
	for _, x := range ps {
		x.Do(func() { delete(x.Keys, "lock:"+resource) })
	}
}
