//go:build linux

package network

import (
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// Each pool reaches each server at an address of its own, so the firewall can tell them apart:
//
//	127 . 64+library . pool . server, from 1
//
// The test itself uses 127.0.0.1, which no fault touches.
const (
	firstNet   = 64
	firstDNS   = "127.66.0.53"
	secondDNS  = "127.66.0.54"
	faultyNets = "127.64.0.0/14" // both libraries' and the name servers'
)

// Setup is the servers of a case, and how pools reach them.
type Setup struct {
	Servers     int
	TLS, ByName bool
	Faulty      int // how many servers an outage hits, from the first; 0 for faults of the network
	BestEffort  bool
}

// Setups returns all combinations with one server and with three, and then those for outages.
func Setups() (all []Setup) {
	for _, n := range []int{1, 3} {
		for _, tls := range []bool{false, true} {
			all = append(all, Setup{Servers: n, TLS: tls}, Setup{Servers: n, TLS: tls, ByName: true})
		}
	}
	return append(all,
		Setup{Servers: 1, Faulty: 1}, Setup{Servers: 1, Faulty: 1, BestEffort: true},
		Setup{Servers: 3, Faulty: 2}, Setup{Servers: 3, Faulty: 1},
		Setup{Servers: 5, Faulty: 5}, Setup{Servers: 5, Faulty: 5, BestEffort: true})
}

// String returns a name such as 3-tls-name, or 2-of-3 for two faulty servers of three.
func (s Setup) String() string {
	if s.BestEffort {
		return fmt.Sprint(s.Faulty, "-of-", s.Servers, "-best-effort")
	}
	if s.Faulty > 0 {
		return fmt.Sprint(s.Faulty, "-of-", s.Servers)
	}
	transport, spelling := "plain", "address"
	if s.TLS {
		transport = "tls"
	}
	if s.ByName {
		spelling = "name"
	}
	return fmt.Sprint(s.Servers, "-", transport, "-", spelling)
}

// site is a set-up that runs in this process's namespace.
type site struct {
	Setup
	ports    []string        // by server
	clients  []*redis.Client // likewise
	firewall firewall
	dns      *dnsServer
	began    time.Time // of the event

	mu    sync.Mutex // guards the field below
	delay time.Duration
}

// startSite returns once the servers vote.
func startSite(t *testing.T, setup Setup) *site {
	s := &site{Setup: setup, firewall: startFirewall(t), dns: startDNS(t)}
	cert := servers.NewCertificate(t)
	for range setup.Servers {
		server, addr := servers.StartTLS(t, cert, servers.WithArgs("--bind", "0.0.0.0"))
		if !setup.TLS {
			addr = server.Addr()
		}
		_, port, err := net.SplitHostPort(addr)
		require.NoError(t, err)
		s.ports, s.clients = append(s.ports, port), append(s.clients, server.Client())
	}
	if !setup.BestEffort {
		redlocktest.Init(t, s.clients...)
	}
	return s
}

// urls returns a pool's list of nodes. Its host names are its own too: Go merges the lookups of one
// name in a process, whereas each pool here stands for a process.
func (s *site) urls(lib, pool int) (urls []string) {
	for i, port := range s.ports {
		host := address(lib, pool, i)
		if s.ByName {
			host += domain
		}
		url := "redis://" + net.JoinHostPort(host, port)
		if s.TLS { // a URL cannot name a CA
			url = "rediss://" + net.JoinHostPort(host, port) + "?skip_verify=true"
		}
		urls = append(urls, url)
	}
	return urls
}

func address(lib, pool, server int) string {
	return fmt.Sprintf("127.%d.%d.%d", firstNet+lib, pool, server+1)
}

// drop loses the packets that match, between two times of the event. It returns at the second.
func (s *site) drop(match string, from, to time.Duration) {
	s.sleepUntil(from)
	s.firewall.drop(match)
	s.noteDelay(from)
	s.sleepUntil(to)
	s.firewall.heal()
	s.noteDelay(to)
}

// hangUp has all servers close the pools' connections.
func (s *site) hangUp() {
	t := s.firewall.t
	for _, c := range s.clients {
		require.NoError(t, c.ClientKillByFilter(t.Context(), "type", "normal").Err())
	}
}

func (s *site) sleepUntil(at time.Duration) { time.Sleep(time.Until(s.began.Add(at))) }

// noteDelay records that something has happened now which was planned for a time of the event.
func (s *site) noteDelay(planned time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.delay = max(s.delay, time.Since(s.began)-planned)
}
