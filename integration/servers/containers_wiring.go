package servers

import (
	"context"
	"net"
	"net/netip"
	"slices"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"
)

// wiring says on which networks a server's container belongs. It outlives the container, which a
// restart may replace.
type wiring struct {
	home         []string   // the networks on which the engine starts it
	peerIP       netip.Addr // on the network of its peers, if it has one
	disconnected bool       // from all networks
	cutOff       bool       // from that of its peers
}

func (c *containerNode) peerAddr() string {
	return net.JoinHostPort(c.wiring.peerIP.String(), redisPort.Port())
}

func (c *containerNode) disconnect(ctx context.Context) error {
	c.wiring.disconnected = true
	return c.wire(ctx)
}

func (c *containerNode) reconnect(ctx context.Context) error {
	c.wiring.disconnected = false
	return c.wire(ctx)
}

func (c *containerNode) cutOff(ctx context.Context) error {
	c.wiring.cutOff = true
	return c.wire(ctx)
}

func (c *containerNode) rejoin(ctx context.Context) error {
	c.wiring.cutOff = false
	return c.wire(ctx)
}

// wireNew is wire for a container that has just been created.
func (c *containerNode) wireNew(ctx context.Context) (err error) {
	if c.wiring.home, err = c.running.Networks(ctx); err != nil {
		return err
	}
	return c.wire(ctx)
}

// wire puts the container on the networks where it belongs, and takes it off all others.
func (c *containerNode) wire(ctx context.Context) error {
	present, err := c.running.Networks(ctx)
	if err != nil {
		return err
	}
	wanted := c.wantedNetworks()
	for _, name := range present {
		if slices.Contains(wanted, name) {
			continue
		}
		if _, err := c.engine.client.NetworkDisconnect(ctx, name, client.NetworkDisconnectOptions{Container: c.id(), Force: true}); err != nil {
			return err
		}
	}
	for _, name := range wanted {
		if slices.Contains(present, name) {
			continue
		}
		if err := c.connect(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

func (c *containerNode) wantedNetworks() []string {
	switch {
	case c.wiring.disconnected:
		return nil
	case c.wiring.cutOff || c.cfg.peers == nil:
		return c.wiring.home
	}
	return append(slices.Clone(c.wiring.home), c.cfg.peers.name)
}

// connect puts the container on a network. On the network of its peers it always has the same
// address.
func (c *containerNode) connect(ctx context.Context, name string) error {
	opts := client.NetworkConnectOptions{Container: c.id()}
	if c.cfg.peers != nil && name == c.cfg.peers.name {
		opts.EndpointConfig = &network.EndpointSettings{IPAMConfig: &network.EndpointIPAMConfig{IPv4Address: c.wiring.peerIP}}
	}
	_, err := c.engine.client.NetworkConnect(ctx, name, opts)
	return err
}
