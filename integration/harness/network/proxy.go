//go:build linux

package network

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"testing"

	"github.com/redlock/redlock/internal/testkit/relay"
	"github.com/stretchr/testify/require"
)

type proxyMode int

const (
	forwarding proxyMode = iota
	swallowing           // connections stay open, and their bytes are discarded
	hangingUp            // connections are accepted, and closed at once
)

// proxy is a TCP proxy that can break. Unlike redlocktest.Proxy, it listens on all addresses of the
// namespace, so that the firewall sees each pool's dials.
type proxy struct {
	target string // set by startProxy, then read-only

	mu       sync.Mutex // guards the fields below
	mode     proxyMode
	upstream []net.Conn // the relay closes a client's connection when its upstream one ends
}

// startProxy returns a proxy that forwards to target until the test ends.
func startProxy(t *testing.T, target string) (p *proxy, port string) {
	l, err := net.Listen("tcp4", ":0")
	require.NoError(t, err)
	p = &proxy{target: target}
	t.Cleanup(relay.Serve(l, p.dial, nil))
	return p, fmt.Sprint(l.Addr().(*net.TCPAddr).Port)
}

// switchTo closes all open connections, as a restart does, unless the proxy begins to swallow.
func (p *proxy) switchTo(mode proxyMode) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mode = mode
	if mode != swallowing {
		for _, c := range p.upstream {
			_ = c.Close()
		}
		p.upstream = nil
	}
}

// dial keeps mu while it connects, or a connection could escape a simultaneous switchTo.
func (p *proxy) dial() (net.Conn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mode == hangingUp {
		return nil, errors.New("the proxy hangs up")
	}
	c, err := relay.To(func() string { return p.target })()
	if err != nil {
		return nil, err
	}
	p.upstream = append(p.upstream, c)
	return upstream{c, p}, nil
}

func (p *proxy) swallows() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mode == swallowing
}

// upstream is a proxy's connection to its server.
type upstream struct {
	net.Conn
	proxy *proxy
}

func (u upstream) Write(b []byte) (int, error) {
	if u.proxy.swallows() {
		return len(b), nil
	}
	return u.Conn.Write(b)
}

func (u upstream) Read(b []byte) (int, error) {
	n, err := u.Conn.Read(b)
	if u.proxy.swallows() {
		n = 0
	}
	return n, err
}
