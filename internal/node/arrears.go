package node

import (
	"maps"
	"time"

	"github.com/redlock/redlock/internal/protocol"
)

// A release is owed to the server that got the keys, and a node's next connection may lead to another one. That may be the same machine
// after a restart, with its keys, so the node keeps its undo list. But the old server may also live on under another node's name. So what
// it is owed is kept, too, for the node that reaches it.

// arrears are the releases that a node owes to the servers that it has left. Its node's mutex guards them.
type arrears map[protocol.ServerID]*debt

// debt is what one server is owed. Its list has the server's tokens in doubt, too, whose releases may be yet to come.
type debt struct {
	undos undoList
	until time.Duration // when all those keys have expired; monotonic
}

// Owe takes a release that the server with its keys has not answered. holder is that server, if it has answered an earlier request.
func (n *Node) Owe(holder protocol.ServerID, r *Request) {
	now := n.clock.Mono()
	n.mu.Lock()
	if holder != protocol.UnknownServer && holder != n.lastServer { // or else it is on the undo list
		n.undos.arrears.open(holder)
	}
	if u := n.undos.tokens[r.Token]; u != nil && n.isSucceededBy(n.speakerFor(n.lastServer)) {
		n.undos.arrears.open(n.lastServer).add(*u) // it stays on the list, too: this node's next server may have the keys
	}
	for server, d := range n.undos.arrears {
		if _, doubt := d.undos.uncertain[r.Token]; doubt || server == holder {
			d.add(undo{keys: r.Keys, token: r.Token, next: r.Next.Deferred(), due: now, expiry: r.keysEnd(now)})
		}
	}
	n.mu.Unlock()
	n.payArrears()
}

// changeServer notes that the node is connected to a server, and collects what the other nodes owe to that one.
func (n *Node) changeServer(id protocol.ServerID) {
	n.mu.Lock()
	if left := n.lastServer; left != id && left != protocol.UnknownServer {
		n.undos.arrears.open(left).addAll(&n.undos, n.clock.Mono()+n.voters.Guard)
	}
	n.lastServer = id
	n.mu.Unlock()
	for _, each := range n.abreast {
		each.payArrears()
		each.passUndos(n)
	}
}

// payArrears gives each debt to the node that is connected to its server, if there is one.
func (n *Node) payArrears() {
	for _, to := range n.abreast {
		var owed []undo
		n.mu.Lock()
		if d := n.undos.arrears[to.Server()]; d != nil && to.live.Load() != nil {
			owed = d.undos.flush()
		}
		n.mu.Unlock()
		to.receiveUndos(owed)
	}
}

// isSucceededBy returns whether another node is connected to this node's last server. A seat is not enough: its heir may never connect.
// to may be nil. n.mu must be held.
func (n *Node) isSucceededBy(to *Node) bool {
	return to != nil && to != n && n.lastServer != protocol.UnknownServer && to.Server() == n.lastServer && to.live.Load() != nil
}

// passUndos gives the undo list to another node, if that one has succeeded this one.
func (n *Node) passUndos(to *Node) {
	var owed []undo
	n.mu.Lock()
	if n.isSucceededBy(to) && !n.closing {
		owed = n.undos.flush()
	}
	n.mu.Unlock()
	to.receiveUndos(owed)
}

// receiveUndos adds releases to the undo list.
func (n *Node) receiveUndos(owed []undo) {
	if len(owed) == 0 {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, u := range owed {
		n.undoDropped.Add(uint64(n.undos.add(&u)))
	}
	n.Wake()
}

// open returns a server's debt, which may be new.
func (a *arrears) open(server protocol.ServerID) *debt {
	if *a == nil {
		*a = arrears{}
	}
	if (*a)[server] == nil {
		(*a)[server] = new(debt)
	}
	return (*a)[server]
}

// expire forgets the debts whose keys are gone by themselves. A server that has restarted never comes back for its own.
func (a arrears) expire(now time.Duration) {
	maps.DeleteFunc(a, func(_ protocol.ServerID, d *debt) bool { return now >= d.until })
}

// addAll adds all that is on a list. The keys of its tokens in doubt last until the given time at most.
func (d *debt) addAll(l *undoList, until time.Duration) {
	for _, token := range l.order {
		d.undos.doubt(token, l.uncertain[token])
	}
	for _, u := range l.all() {
		d.add(u)
	}
	d.until = max(d.until, until)
}

func (d *debt) add(u undo) {
	d.undos.add(&u)
	d.until = max(d.until, u.expiry)
}
