package servers

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"strings"
	"sync"
	"testing"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"
)

// sentinelFile is the file in which a Sentinel keeps its state.
const sentinelFile = "sentinel.conf"

// PeerNetwork is a second network, on which servers reach each other: replicas reach their master,
// and Sentinels reach all servers. A server can be cut off from it while clients still reach the
// server. The zero value is ready. Give the same network to [WithPeers] of all sets that belong
// together; they must have the same provider.
//
// For containers it is a network of the engine. For processes it is a proxy in front of each
// server, and the server announces the proxy's address. Sentinels that are processes have no proxy
// and cannot be cut off.
type PeerNetwork struct {
	mu     sync.Mutex // guards the fields below
	name   string     // of the engine's network; "" until there is one
	subnet netip.Prefix
	last   netip.Addr // the last address that was given to a container
}

// create makes the engine's network, unless there is one. It is removed with the test.
func (n *PeerNetwork) create(ctx context.Context, t testing.TB, e engine) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.name != "" {
		return nil
	}
	var err error
	for range 20 { // the subnet may be in use
		a, b := byte(rand.IntN(256)), byte(rand.IntN(256))
		subnet := netip.PrefixFrom(netip.AddrFrom4([4]byte{10, a, b, 0}), 24)
		name := fmt.Sprintf("redlock-peers-%d-%d-%d", a, b, rand.IntN(1e6))
		_, err = e.client.NetworkCreate(ctx, name, client.NetworkCreateOptions{
			Driver: "bridge", Internal: true,
			IPAM:   &network.IPAM{Config: []network.IPAMConfig{{Subnet: subnet}}},
			Labels: map[string]string{testLabel: t.Name()},
		})
		if err == nil {
			n.name, n.subnet = name, subnet
			n.last = subnet.Addr().Next() // the engine's own
			t.Cleanup(func() { n.remove(t, e) })
			return nil
		}
		if !strings.Contains(err.Error(), "overlap") {
			break
		}
	}
	return fmt.Errorf("a network for the servers: %w", err)
}

func (n *PeerNetwork) remove(t testing.TB, e engine) {
	ctx, cancel := context.WithTimeout(context.Background(), faultTimeout)
	defer cancel()
	if _, err := e.client.NetworkRemove(ctx, n.name, client.NetworkRemoveOptions{}); err != nil {
		t.Errorf("servers: clean-up: %v", err)
	}
}

func (n *PeerNetwork) nextIP() netip.Addr {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.last = n.last.Next()
	return n.last
}

// peerNode is a node that other servers reach on a separate network.
type peerNode interface {
	node
	peerAddr() string // never changes
	cutOff(ctx context.Context) error
	rejoin(ctx context.Context) error
}

// PeerAddr returns the host:port at which other servers reach this one. It needs [WithPeers].
func (s *Server) PeerAddr() string {
	s.t.Helper()
	if s.cfg.peers == nil {
		s.t.Fatalf("servers: %s has no peers; start it with WithPeers", s.Addr())
	}
	return s.node.(peerNode).peerAddr()
}

// CutOff silently stops all traffic between this server and the others. Nothing that they send
// arrives before Rejoin, not even the end of a connection. Clients still reach the server. It needs
// [WithPeers].
func (s *Server) CutOff() {
	s.t.Helper()
	s.setPeers("cut off", true, peerNode.cutOff)
}

// Rejoin ends CutOff. It does nothing to a server that is not cut off.
func (s *Server) Rejoin() {
	s.t.Helper()
	s.setPeers("reconnect", false, peerNode.rejoin)
}

func (s *Server) setPeers(what string, cut bool, set func(n peerNode, ctx context.Context) error) {
	s.t.Helper()
	s.inflict(what, func(ctx context.Context) error {
		if s.cfg.peers == nil {
			return errors.New("it has no peers; start it with WithPeers")
		}
		if s.cutOff == cut {
			return nil
		}
		if err := set(s.node.(peerNode), ctx); err != nil {
			return err
		}
		s.cutOff = cut
		return nil
	})
}

func (p *process) peerAddr() string {
	if p.peers == nil {
		return p.addr()
	}
	return p.peers.Addr()
}

func (p *process) cutOff(context.Context) error {
	if p.peers == nil {
		return errors.New("a Sentinel that is a process cannot be cut off")
	}
	// This is like a network that drops packets, and they are sent again: nobody learns that a
	// connection ended, either.
	p.peers.Freeze()
	return nil
}

func (p *process) rejoin(context.Context) error {
	p.peers.Thaw()
	return nil
}

func (p *process) closePeers() error {
	if p.peers == nil {
		return nil
	}
	return p.peers.Close()
}
