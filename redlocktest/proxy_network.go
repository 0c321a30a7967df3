package redlocktest

import (
	"math/rand/v2"
	"time"
)

// What a network does to a connection, beside Freeze, Delay and Cut.

// direction is the direction of bytes on a connection.
type direction int

const (
	requests direction = iota
	replies
)

// Jitter delays each reply by a random time below max, in addition to [Proxy.Delay]. 0 ends it,
// also for replies that wait. Replies of one connection keep their order, as with TCP. The same
// seed gives the same times if the replies come in the same order.
func (p *Proxy) Jitter(max time.Duration, seed uint64) {
	p.mu.Lock()
	p.random = nil
	if max > 0 {
		p.random = rand.New(rand.NewPCG(seed, 0))
	}
	p.mu.Unlock()
	p.change(func(g *linkSettings) { g.jitter = max })
}

// jitterShare returns the next reply's share of the longest jitter, from 0 to 1.
func (p *Proxy) jitterShare() float64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.random == nil {
		return 0
	}
	return p.random.Float64()
}

// Trickle limits the bytes per second, for each direction of each connection. 0 ends it. A request
// is executed when its last byte has arrived.
func (p *Proxy) Trickle(bytesPerSecond int) {
	p.change(func(g *linkSettings) { g.rate = max(bytesPerSecond, 0) })
}

// allowance returns how many of n bytes may pass now, and how long to wait after them.
func (g linkSettings) allowance(n int) (bytes int, wait time.Duration) {
	if g.rate == 0 {
		return n, 0
	}
	const parts = 100 // of a second
	bytes = min(n, max(1, g.rate/parts))
	return bytes, time.Duration(bytes) * time.Second / time.Duration(g.rate)
}

// BlackHole drops everything. Connections are accepted, but nothing is executed or answered. When
// it ends, it cuts the connections that have lost bytes.
func (p *Proxy) BlackHole(on bool) { p.setBlackHole(on, requests, replies) }

// BlackHoleRequests drops all requests. Replies to earlier requests still arrive.
func (p *Proxy) BlackHoleRequests(on bool) { p.setBlackHole(on, requests) }

// BlackHoleReplies drops all replies. The server still executes the requests.
func (p *Proxy) BlackHoleReplies(on bool) { p.setBlackHole(on, replies) }

func (p *Proxy) setBlackHole(on bool, ways ...direction) {
	p.mu.Lock()
	var broken []*link
	for _, way := range ways {
		p.blackHoles[way] = on
		for l := range p.links {
			if l.lostBytes[way] && !on && !l.halfOpen {
				broken = append(broken, l)
			}
		}
	}
	p.mu.Unlock()
	for _, l := range broken {
		l.cut()
	}
}

// isBlackHoled returns whether bytes of l are dropped in that direction. After the first lost byte,
// all others must be dropped, too.
func (p *Proxy) isBlackHoled(l *link, way direction) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	l.lostBytes[way] = l.lostBytes[way] || p.blackHoles[way]
	return l.lostBytes[way] || l.halfOpen
}

// HalfOpen closes the server's side of all open connections without telling the clients, as when a
// machine loses power or a firewall forgets them. Waiting requests are not executed, and the
// clients get no answer. New connections work. Such a connection ends when its client closes it, or
// with [Proxy.Cut].
func (p *Proxy) HalfOpen() {
	p.mu.Lock()
	for l := range p.links {
		l.halfOpen = true
	}
	p.mu.Unlock()
	for _, l := range p.currentLinks() {
		if p.isHalfOpen(l) {
			_ = l.Close()
		}
	}
}

func (p *Proxy) isHalfOpen(l *link) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return l.halfOpen
}

// refuseNew(true) refuses new connections, and keeps the open ones. refuseNew(false) ends that.
func (p *Proxy) refuseNew(on bool) error {
	if !on {
		return p.Refuse(false)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.listener != nil {
		_ = p.listener.Close()
		p.listener = nil
	}
	return nil
}
