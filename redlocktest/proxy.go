package redlocktest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"time"
)

// maxConnections is how many connections a proxy takes. It closes further ones at once, as Redis
// does above maxclients. A connection that the client has closed counts while its requests wait for
// a thaw.
const maxConnections = 1024

// Proxy is a TCP proxy that breaks connections on demand. Each [Node] has one. With [NewProxy], you
// can put one in front of any Redis.
//
// Any number of goroutines may use it. Several faults can be on at the same time. Each stays until
// it is switched off.
type Proxy struct {
	addr    string // this group is set by newProxy, then read-only
	release func() // releases the port
	attach  func(*link)
	running sync.WaitGroup // all goroutines of the proxy

	mu         sync.Mutex // guards the fields below, and link.lostBytes and link.halfOpen
	settings   linkSettings
	blackHoles [2]bool      // by direction
	drops      int          // how many replies to drop, and then cut the connection
	random     *rand.Rand   // for the jitter; nil while there is none
	listener   net.Listener // nil while connections are refused
	links      map[*link]struct{}
	closed     bool
	inMemory   bool // the listener is no socket
}

// linkSettings are the faults that links wait for. Each change makes a new value, and closes the
// channel of the old one.
type linkSettings struct {
	frozen  bool
	delay   time.Duration
	jitter  time.Duration // the longest additional delay; each chunk has its share of it
	rate    int           // bytes per second, for each direction of a connection; 0: no limit
	changed chan struct{}
}

// NewProxy starts a proxy on a free port of 127.0.0.1. target is the address of a Redis: host:port,
// or the path of a unix socket. It may be empty if only [Proxy.Intercept] is used. The proxy does
// not change the bytes, so any version of the protocol works. TLS works if the certificate is valid
// for 127.0.0.1. The caller closes the proxy.
func NewProxy(target string) (*Proxy, error) {
	if inBubble() {
		warnOfSockets("use Start instead of NewProxy")
	}
	network := "tcp"
	if strings.HasPrefix(target, "/") {
		network = "unix"
	}
	dial := func(ctx context.Context) (net.Conn, error) {
		return (&net.Dialer{Timeout: 5 * time.Second}).DialContext(ctx, network, target)
	}
	p, err := newProxy(func(l *link) {
		// pump runs one goroutine; it ends with its link, and Close waits for it.
		l.proxy.running.Go(func() { pump(l, dial) })
	})
	if err != nil {
		return nil, err
	}
	if err := p.Refuse(false); err != nil {
		return nil, errors.Join(err, p.Close())
	}
	return p, nil
}

// newProxy makes a proxy that refuses connections at first. It calls attach for each new link.
// attach must not block, and must make sure that the link is closed in the end.
func newProxy(attach func(*link)) (*Proxy, error) {
	addr, release, err := reserve()
	if err != nil {
		return nil, err
	}
	return &Proxy{
		addr: addr, release: release, attach: attach,
		settings: linkSettings{changed: make(chan struct{})},
		links:    map[*link]struct{}{},
	}, nil
}

// Addr returns the proxy's address, 127.0.0.1:port. It never changes.
func (p *Proxy) Addr() string { return p.addr }

// Intercept returns a connection that leads to server through the proxy's faults. It is for the
// Dialer of a client that finds its server itself, as through Sentinels. server may be a TLS
// connection: its plain text stays in this process. The proxy closes server, at once if it refuses
// connections.
func (p *Proxy) Intercept(server net.Conn) (net.Conn, error) {
	client, ours := net.Pipe()
	l := newLink(p, ours)
	p.mu.Lock()
	accepted := p.listener != nil && len(p.links) < maxConnections
	if accepted {
		// All three end with the link. They start under mu, so that Close waits for them.
		p.links[l] = struct{}{}
		p.running.Go(l.receive)
		p.running.Go(l.deliver)
		p.running.Go(func() {
			pump(l, func(context.Context) (net.Conn, error) { return server, nil })
			_ = server.Close() // even if no request has come
		})
	}
	p.mu.Unlock()
	if !accepted {
		_ = server.Close()
		return nil, errors.New("redlocktest: the proxy refuses the connection")
	}
	return client, nil
}

// Freeze stops all traffic, as if the server were stopped with SIGSTOP. Connections are accepted,
// but nothing is answered. After [Proxy.Thaw], the server gets all requests that have arrived, even
// if their clients have closed the connection. Replies that were under way wait, too.
func (p *Proxy) Freeze() { p.change(func(g *linkSettings) { g.frozen = true }) }

// Thaw ends a freeze.
func (p *Proxy) Thaw() { p.change(func(g *linkSettings) { g.frozen = false }) }

// Delay delays each reply by d. 0 ends it, also for replies that wait. Replies keep their order,
// and do not wait for each other.
func (p *Proxy) Delay(d time.Duration) { p.change(func(g *linkSettings) { g.delay = d }) }

// DropReplies drops the next n replies, and cuts the connection each time. The server has executed
// the request, but the client does not know. Everything that the server sends at once counts as one
// reply, for example the replies to a pipeline or to a connection's set-up. For single commands,
// use [Node.DropReplies]. 0 ends the fault.
func (p *Proxy) DropReplies(n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.drops = max(n, 0)
}

// Cut closes all open connections. Requests that have arrived are still executed. Replies under way
// are lost.
func (p *Proxy) Cut() {
	for _, l := range p.currentLinks() {
		l.cut()
	}
}

// Refuse(true) refuses new connections, and closes the open ones with all requests that wait there.
// Refuse(false) ends that.
func (p *Proxy) Refuse(on bool) error {
	if on {
		p.hangUp(false)
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return errors.New("redlocktest: the proxy is closed")
	}
	if p.listener != nil {
		return nil
	}
	return p.listenLocked()
}

// listenLocked replaces the listener, if there is one. p.mu must be held.
func (p *Proxy) listenLocked() (err error) {
	var ln net.Listener
	if p.inMemory {
		ln = newPipeListener()
	} else if ln, err = net.Listen("tcp", p.addr); err != nil {
		return fmt.Errorf("redlocktest: listening: %w", err)
	}
	if p.listener != nil {
		_ = p.listener.Close()
	}
	p.listener = ln
	// accept runs one goroutine; it ends when its listener is closed, and Close waits for it.
	p.running.Go(func() { p.accept(ln) })
	return nil
}

// hangUp stops listening and kills all links. If forGood is true, the proxy never listens again.
// hangUp returns whether this was the first call with forGood.
func (p *Proxy) hangUp(forGood bool) bool {
	p.mu.Lock()
	first := forGood && !p.closed
	p.closed = p.closed || forGood
	if p.listener != nil {
		_ = p.listener.Close()
		p.listener = nil
	}
	p.mu.Unlock()
	for _, l := range p.currentLinks() {
		l.kill()
	}
	return first
}

// pending returns how many bytes of requests have arrived and were not passed on. With a frozen
// server, these would be in its sockets.
func (p *Proxy) pending() int {
	n := 0
	for _, l := range p.currentLinks() {
		n += l.in.waiting()
	}
	return n
}

// connections returns the number of connections. One that the client has closed counts while its
// requests wait for a thaw.
func (p *Proxy) connections() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.links)
}

// Close closes all connections, releases the port, and waits for the proxy's goroutines.
func (p *Proxy) Close() error {
	first := p.hangUp(true)
	p.running.Wait()
	if first {
		p.release()
	}
	return nil
}

// accept handles new connections until ln is closed.
func (p *Proxy) accept(ln net.Listener) {
	for {
		conn, err := ln.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			time.Sleep(time.Millisecond) // no file descriptor is free
			continue
		}
		l := newLink(p, conn)
		if !p.addLink(l, ln) {
			_ = conn.Close()
			continue
		}
		// Both end with the link; Close kills it and waits for them.
		p.running.Go(l.receive)
		p.running.Go(l.deliver)
		p.attach(l)
	}
}

// addLink adds l to the proxy's links. It returns false if ln was closed meanwhile, or if there are
// too many links.
func (p *Proxy) addLink(l *link, ln net.Listener) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.listener != ln || len(p.links) >= maxConnections {
		return false
	}
	p.links[l] = struct{}{}
	return true
}

func (p *Proxy) removeLink(l *link) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.links, l)
}

func (p *Proxy) currentLinks() []*link {
	p.mu.Lock()
	defer p.mu.Unlock()
	all := make([]*link, 0, len(p.links))
	for l := range p.links {
		all = append(all, l)
	}
	return all
}

func (p *Proxy) currentSettings() linkSettings {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.settings
}

func (p *Proxy) change(f func(*linkSettings)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f(&p.settings)
	close(p.settings.changed)
	p.settings.changed = make(chan struct{})
}

// dropReply is called before each reply of l. If this reply must be dropped, it ends the replies of
// l.
func (p *Proxy) dropReply(l *link) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if l.out.isOpen() && p.drops > 0 {
		p.drops--
		l.endReplies()
	}
}

// pump connects l with a server. It dials when the first request comes, so that a frozen or
// black-holed client never reaches the server.
func pump(l *link, dial func(context.Context) (net.Conn, error)) {
	defer func() { _ = l.Close() }()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()

	// 1. Wait for the first request.
	buf := make([]byte, readSize)
	n, err := l.Read(buf)
	if err != nil {
		return
	}
	// 2. Dial the server. watch ends with pump.
	var watch sync.WaitGroup
	defer watch.Wait()
	watch.Go(func() {
		select {
		case <-l.killed:
			cancel()
		case <-ctx.Done():
		}
	})
	defer cancel() // before watch.Wait
	server, err := dial(ctx)
	if err != nil {
		l.reset()
		return
	}
	defer func() { _ = server.Close() }()
	stop := context.AfterFunc(ctx, func() { _ = server.Close() })
	defer stop()
	// 3. Pass on replies until the server closes. That also ends the loop below.
	var replies sync.WaitGroup
	defer replies.Wait()
	replies.Go(func() {
		defer func() { _ = l.Close() }()
		_, _ = io.Copy(l, server)
	})
	// 4. Pass on requests. After the last one, the server executes them all and then closes.
	for err == nil {
		if _, err = server.Write(buf[:n]); err == nil {
			n, err = l.Read(buf)
		}
	}
	if half, ok := server.(interface{ CloseWrite() error }); ok {
		_ = half.CloseWrite()
	}
}
