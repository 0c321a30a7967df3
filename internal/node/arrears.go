package node

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// Arrears makes releases follow servers whose names change. The nodes of a pool share one.
//
// A server belongs to the node that has last connected to it, and that node's undo list covers its outages. It leaves the node when either
// connects to another partner. One rule covers that: a server that has left a node is owed the release of every acquisition from before
// then, and gets it from its next node.
//
// Sending each release to all nodes would not do: the server may have no node just then, and a slow node's queue would grow without bound.
type Arrears struct {
	epoch atomic.Uint64 // written under mu

	mu        sync.Mutex  // guards the creditors; taken before a node's mutex
	creditors []*creditor // by their last connection, oldest first
}

// Epoch counts how often a node of the pool has got another server.
type Epoch uint64

// creditor is a server to which releases may be owed.
type creditor struct {
	server       protocol.ServerID
	node         *Node // its present or last one
	joined, left Epoch // when it has last got a node, and lost one
	leftAt       clock.Mono
	misnamed     bool     // its node went on to another node's server, which no restart or failover explains
	owed         undoList // while it is away; entries are due when they expire
}

// creditorsPerNode bounds the creditors: a server that has restarted never comes back.
const creditorsPerNode = 5

func (s *creditor) isAway() bool { return s.left > s.joined }

// Arrears returns those of the node's pool.
func (n *Node) Arrears() *Arrears { return n.arrears }

// Epoch returns the present one.
func (a *Arrears) Epoch() Epoch { return Epoch(a.epoch.Load()) }

// HasMoved returns whether n's server has left a node after an epoch. It may then have run requests of another node.
func (a *Arrears) HasMoved(n *Node, since Epoch) bool {
	if a.Epoch() == since {
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.ContainsFunc(a.creditors, func(s *creditor) bool {
		return s.left > since && (s.node == n && !s.isAway() || s.server == n.Server())
	})
}

// Owe takes a release that its nodes have answered. Those must include all whose server had moved between the two epochs.
func (a *Arrears) Owe(r *Request, acquired, released Epoch) {
	if a.Epoch() == acquired {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, s := range a.creditors {
		if s.left > acquired && (s.isAway() || s.joined > released) {
			s.owe(undo{keys: r.Keys, token: r.Token, next: r.Next.Deferred(), expiry: r.keysEnd(s.leftAt.Add(r.Timeout + maxLateness))})
			s.pay()
		}
	}
}

// connected makes n the node of a server.
func (a *Arrears) connected(n *Node, server protocol.ServerID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	next := &creditor{server: server, node: n}
	if i := slices.IndexFunc(a.creditors, func(s *creditor) bool { return s.server == server }); i >= 0 {
		if next = a.creditors[i]; next.node == n && !next.isAway() {
			return
		}
	}
	epoch := Epoch(a.epoch.Add(1))
	for _, s := range a.creditors {
		if !s.isAway() && (s.node == n || s == next) {
			s.left, s.leftAt, s.misnamed = epoch, n.clock.Mono(), next.node != n
			s.collect(n)
		}
	}
	next.node, next.joined = n, epoch
	next.pay()
	if server != protocol.UnknownServer {
		a.creditors = append(slices.DeleteFunc(a.creditors, func(s *creditor) bool { return s == next }), next)
	}
	if i := slices.IndexFunc(a.creditors, (*creditor).isAway); i >= 0 && len(a.creditors) > creditorsPerNode*len(n.abreast) {
		a.creditors = slices.Delete(a.creditors, i, i+1)
	}
}

// prune drops the releases for n's former servers whose keys have expired. It returns how many are left for misnamed ones.
func (a *Arrears) prune(n *Node) (pending int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, s := range a.creditors {
		if s.node == n {
			if s.owed.take(n.clock.Mono(), 0); s.misnamed {
				pending += s.owed.len()
			}
		}
	}
	return pending
}

// extend is undoList.extend for n's former servers.
func (a *Arrears) extend(n *Node, jump time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, s := range a.creditors {
		if s.node == n {
			s.owed.extend(jump)
			s.leftAt = s.leftAt.Add(jump)
		}
	}
}

// collect takes the undo list of the node that the server leaves. A node that is connecting keeps a copy: its new server may be the old one
// after a restart, with its keys.
func (s *creditor) collect(connecting *Node) {
	n := s.node
	n.mu.Lock()
	defer n.mu.Unlock()
	s.owed.addDoubts(&n.undos)
	for _, u := range n.undos.entries {
		s.owe(*u)
	}
	if n != connecting {
		n.undos = undoList{}
	}
}

func (s *creditor) owe(u undo) {
	if u.due = u.expiry; u.expiry > s.node.clock.Mono() {
		s.owed.add(&u)
	}
}

// pay moves what the server is owed to the undo list of its node, if it has one.
func (s *creditor) pay() {
	if s.isAway() {
		return
	}
	n := s.node
	n.mu.Lock()
	defer n.mu.Unlock()
	n.undos.addDoubts(&s.owed)
	for _, u := range s.owed.entries {
		u.due = n.clock.Mono()
		n.undoDropped.Add(uint64(n.undos.add(u)))
	}
	s.owed = undoList{}
	n.Wake()
}
