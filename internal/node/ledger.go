package node

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// ledger makes releases follow servers whose names change. The nodes of a pool share one.
//
// A server belongs to the node that has last connected to it, and that node's undo list covers its
// outages. It leaves the node when either connects to another partner. One rule covers that: a
// server that has left a node is owed the release of every acquisition from before then, and gets
// it from its next node.
//
// Sending each release to all nodes would not do: the server may have no node just then, and a slow
// node's queue would grow without bound.
type ledger struct {
	clock clock.Clock
	limit int           // of accounts
	epoch atomic.Uint64 // written under mu

	mu       sync.Mutex // guards the accounts
	accounts []*account // by their last connection, oldest first
}

// account holds the releases that one server is owed.
type account struct {
	server       protocol.ServerID
	node         *mailbox       // of its present or last node
	joined, left protocol.Epoch // when it has last got a node, and lost one
	leftAt       clock.Mono
	// misnamed says that its node went on to another node's server, which no restart or failover
	// explains.
	misnamed bool
	owed     undoList // while it is away; entries are due when they expire
}

// accountsPerNode bounds the accounts: a server that has restarted never comes back.
const accountsPerNode = 5

func (a *account) isAway() bool { return a.left > a.joined }

// Epoch returns the present epoch.
func (l *ledger) Epoch() protocol.Epoch { return protocol.Epoch(l.epoch.Load()) }

// HasMoved returns whether n's server has left a node after an epoch. It may then have run requests
// of another node.
func (l *ledger) HasMoved(n *Node, since protocol.Epoch) bool {
	if l.Epoch() == since {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(l.accounts, func(a *account) bool {
		return a.left > since && (a.node == n.box && !a.isAway() || a.server == n.Server())
	})
}

// Owe takes a release that its nodes have answered. Those must include all whose server had moved
// between the two epochs.
func (l *ledger) Owe(r *Request, acquired, released protocol.Epoch) {
	if l.Epoch() == acquired {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, a := range l.accounts {
		if a.left > acquired && (a.isAway() || a.joined > released) {
			a.owed.park(undo{keys: r.Keys, token: r.Token, next: r.Next.Deferred(), expiry: r.keysEnd(a.leftAt.Add(r.Timeout + maxLateness))}, l.clock.Mono())
			a.forward()
		}
	}
}

// connected makes n the node of a server.
func (l *ledger) connected(n *mailbox, server protocol.ServerID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	next := &account{server: server, node: n}
	if i := slices.IndexFunc(l.accounts, func(a *account) bool { return a.server == server }); i >= 0 {
		if next = l.accounts[i]; next.node == n && !next.isAway() {
			return
		}
	}
	epoch := protocol.Epoch(l.epoch.Add(1))
	for _, a := range l.accounts {
		if !a.isAway() && (a.node == n || a == next) {
			a.left, a.leftAt, a.misnamed = epoch, l.clock.Mono(), next.node != n
			// The node that connects keeps a copy: its new server may be the old one after a
			// restart, with its keys.
			a.node.exportUndos(&a.owed, a.node == n)
		}
	}
	next.node, next.joined = n, epoch
	next.forward()
	if server != protocol.UnknownServer {
		l.accounts = append(slices.DeleteFunc(l.accounts, func(a *account) bool { return a == next }), next)
	}
	if i := slices.IndexFunc(l.accounts, (*account).isAway); i >= 0 && len(l.accounts) > l.limit {
		l.accounts = slices.Delete(l.accounts, i, i+1)
	}
}

// prune drops the releases for n's former servers whose keys have expired. It returns how many are
// left for misnamed ones.
func (l *ledger) prune(n *mailbox) (pending int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, a := range l.accounts {
		if a.node == n {
			if a.owed.dropExpired(l.clock.Mono()); a.misnamed {
				pending += a.owed.len()
			}
		}
	}
	return pending
}

// owedTokens returns the tokens of the releases that prune counts.
func (l *ledger) owedTokens(n *mailbox) (tokens []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, a := range l.accounts {
		if a.node == n && a.misnamed {
			tokens = slices.AppendSeq(tokens, maps.Keys(a.owed.tokens))
		}
	}
	return tokens
}

// extend is undoList.extend for n's former servers.
func (l *ledger) extend(n *mailbox, jump time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, a := range l.accounts {
		if a.node == n {
			a.owed.extend(jump)
			a.leftAt = a.leftAt.Add(jump)
		}
	}
}

// forward moves what the server is owed to the undo list of its node, if it has one.
func (a *account) forward() {
	if !a.isAway() {
		a.node.importUndos(&a.owed)
	}
}
