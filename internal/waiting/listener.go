package waiting

import (
	"maps"
	"slices"

	"github.com/redlock/redlock/internal/protocol"
)

// Listener stands in the nodes' queues by rules of its own, and shares the subscriptions of the lines. Its methods are called without a mutex,
// and may be called once more after Unlisten.
type Listener interface {
	// Offered takes a wake-up for its name.
	Offered(node int, m protocol.WakeUp)
	// Subscribed says that a node's messages reach us from now on. The node may have dropped its places before.
	Subscribed(node int)
}

// Listen returns a new name for the queues, and keeps the subscriptions open until Unlisten.
func (ls *Lines) Listen(l Listener) protocol.Waiter {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	name := ls.newName()
	ls.listeners[name] = l
	ls.listen()
	return name
}

// Unlisten has later offers to a name passed on.
func (ls *Lines) Unlisten(name protocol.Waiter) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	delete(ls.listeners, name)
}

// HearsOffers says whether the messages of at least K nodes reach us.
func (ls *Lines) HearsOffers() bool {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	return ls.isSubscribed()
}

// deliver gives a wake-up to its listener or line.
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

// announce tells all listeners of a new subscription.
func (ls *Lines) announce(node int) {
	ls.mu.Lock()
	all := slices.Collect(maps.Values(ls.listeners))
	ls.mu.Unlock()
	for _, l := range all {
		l.Subscribed(node)
	}
}

// waitsAs returns whether a line or listener waits for a key under a name. ls.mu must be held.
func (ls *Lines) waitsAs(name protocol.Waiter, key string) bool {
	return ls.find(name, key) != nil || ls.listeners[name] != nil
}
