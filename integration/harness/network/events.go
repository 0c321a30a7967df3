//go:build linux

package network

import (
	"fmt"
	"testing"
	"time"
)

// Event is something that a network or a server does to its clients.
type Event struct {
	Name string

	play   func(*testing.T, *site) [2]Cost
	needs  func(Setup) bool // nil: any will do
	random bool             // chance decides which pools it hits
	outage bool             // it leaves pools with no majority for longer than either library waits

	// OfServers marks an outage of a set-up's faulty servers. Only our library meets it.
	OfServers bool
}

// Fits returns whether the event can happen to a set-up.
func (e Event) Fits(s Setup) bool {
	return e.OfServers == (s.Faulty > 0) && (e.needs == nil || e.needs(s))
}

// Which packets are lost. In a split, even pools lose a majority, and odd ones the other server.
const (
	everything  = ""
	firstServer = "PEER & 0.0.0.255 == 0.0.0.1"
	split       = "PEER & 0.0.1.255 == { 0.0.0.1, 0.0.0.2, 0.0.1.3 }"
)

// Times of an event.
const (
	calm   = 2 * time.Second  // before a partition
	settle = 10 * time.Second // after it, in which calls still count
)

var (
	// LostQuery loses the first DNS query of each new pool for each of its servers.
	LostQuery = Event{
		Name:  "lost-query",
		play:  underWorkload(few, 12*time.Second, func(s *site) { s.dns.loseFirstQueries() }),
		needs: func(s Setup) bool { return s.ByName },
	}
	// SilentDNS silences the first name server for longer than the TTL, so that each lookup takes
	// just over 5 s. Early in that time, the servers close all connections.
	SilentDNS = Event{
		Name: "silent-dns",
		play: underWorkload(few, 35*time.Second, func(s *site) {
			s.firewall.drop("PEER == " + firstDNS)
			s.sleepUntil(calm)
			s.hangUp()
		}),
		needs: func(s Setup) bool { return s.ByName },
	}
	// CutOne cuts all pools off from one server of three, for longer than the TTL.
	CutOne = Event{
		Name:  "cut-one",
		play:  partition(firstServer, 35*time.Second),
		needs: func(s Setup) bool { return s.Servers > 1 },
	}
	// CutAll cuts all pools off from all servers and from DNS, for 10 s.
	CutAll = Event{Name: "cut-all", play: partition(everything, 10*time.Second), outage: true}
	// Split leaves half of the pools without a majority, until rivals have taken their locks.
	Split = Event{Name: "split", play: partition(split, 35*time.Second), outage: true}
	// Flapping takes the clients' link down for 2 s in every 5 s.
	Flapping = Event{Name: "flapping", play: underWorkload(few, 45*time.Second, func(s *site) {
		for at := calm; at < 45*time.Second; at += 5 * time.Second {
			s.drop(everything, at, at+2*time.Second)
		}
	})}
	// Forgetting lets a firewall forget all open connections, twice. It tells neither end.
	Forgetting = Event{Name: "forgetting", play: underWorkload(few, 40*time.Second, func(s *site) {
		for _, at := range []time.Duration{calm, calm + 20*time.Second} {
			s.sleepUntil(at)
			s.firewall.forget()
		}
	})}
	// Stopped stops a process between its calls, one of which meets an outage.
	Stopped = Event{Name: "stopped", play: playStopped}
)

// Loss drops a share of all packets at random, in each direction and DNS included, for a minute.
func Loss(percent int) Event {
	match := fmt.Sprint("numgen random mod 100 < ", percent)
	return Event{
		Name:   fmt.Sprint("loss-", percent),
		play:   underWorkload(many, time.Minute, func(s *site) { s.firewall.drop(match) }),
		random: true,
	}
}

func partition(match string, lasts time.Duration) func(*testing.T, *site) [2]Cost {
	return underWorkload(few, calm+lasts+settle, func(s *site) { s.drop(match, calm, calm+lasts) })
}
