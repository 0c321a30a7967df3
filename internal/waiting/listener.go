package waiting

import (
	"maps"
	"slices"

	"github.com/redlock/redlock/internal/protocol"
)

// Listener is a waiter that stands in the nodes' queues by rules of its own, as the calls for a
// semaphore do. It has no line, and only shares the subscriptions, so that a pool needs one for
// each node. Its methods are called without Lines.mu, because they call Lines under a mutex of
// their own. So they may be called once more after Unlisten.
type Listener interface {
	// Offered takes a node's wake-up for the listener's name.
	Offered(node int, m protocol.WakeUp)
	// Subscribed says that a node's wake-ups reach us from now on. The node may have dropped the
	// listener's places before.
	Subscribed(node int)
}

// Listen returns a new name for the queues, whose wake-ups go to l. It keeps the subscriptions open
// until Unlisten.
func (ls *Lines) Listen(l Listener) protocol.Waiter {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	name := ls.newName()
	ls.listeners[name] = l
	ls.startListening()
	return name
}

// Unlisten removes a listener. Later offers to its name are passed on to the next process, like
// those for a line that has ended.
func (ls *Lines) Unlisten(name protocol.Waiter) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	delete(ls.listeners, name)
}

// deliver gives a node's wake-up to the listener with that name, or else to the lines.
func (ls *Lines) deliver(node int, m protocol.WakeUp) {
	ls.mu.Lock()
	l := ls.listeners[m.To]
	ls.mu.Unlock()
	if l != nil {
		l.Offered(node, m)
	} else {
		ls.offered(node, m)
	}
}

// tellListeners tells all listeners that a node has confirmed a new subscription.
func (ls *Lines) tellListeners(node int) {
	ls.mu.Lock()
	all := slices.Collect(maps.Values(ls.listeners))
	ls.mu.Unlock()
	for _, l := range all {
		l.Subscribed(node)
	}
}
