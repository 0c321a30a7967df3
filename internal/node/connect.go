package node

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/cluster"
	"github.com/redlock/redlock/internal/overtime"
	"github.com/redlock/redlock/internal/reason"
)

// Connecting is not answering: it has the client's own dial timeout and runs beside everything else. A node that connects for
// longer than a node timeout answers nothing until it is done, and holds up nobody.

// dialing is the way to one new connection.
type dialing struct {
	ctx    context.Context // ends it
	cancel context.CancelFunc
	slots  dialers
	route  func(context.Context) (Route, error)
	done   chan dialed // the first connection that works, or why there is none
	until  clock.Mono  // from then on the node counts as out of reach

	hasClient, hasCredentials atomic.Bool // a try has got that far
}

type dialed struct {
	conn  *conn
	found checked
	at    cluster.Location // of a slot's master
	err   error
}

func (d dialed) close() {
	if d.conn != nil {
		d.conn.close()
	}
}

// dialers holds one for each dialer that runs. A dialer may ignore its ctx; then the next one waits instead of piling up: see strays.
type dialers chan struct{}

// maxDialers is how many run at once for a node's requests. Its subscription and its sessions have their own, so that they never
// keep the node away.
const maxDialers = 2

// connectTrips is how many round trips a new connection takes at most: TCP, TLS, the login and the first inspection.
const connectTrips = 8

// reconnectPauses are the waits before each try to replace a connection that was cut under requests.
var reconnectPauses = []time.Duration{0, 2 * time.Millisecond, 8 * time.Millisecond, 20 * time.Millisecond}

// connect makes the first connection, replaces one, or looks for a node that is down.
func (n *Node) connect() {
	n.reconnect = false
	start := n.clock.Mono()
	var err error
	for _, pause := range reconnectPauses {
		time.Sleep(pause)
		if err = n.awaitConn(); err == nil {
			return
		}
		if n.again.len() == 0 || n.clock.Mono().Sub(start) >= n.timeout {
			break
		}
	}
	n.markDown(reason.Of(err), start.Add(n.timeout).Sub(n.clock.Mono()))
}

// awaitConn waits for a new connection: for a node timeout, or until the closing pool gives up. A dial that takes longer goes
// on, and the next call waits for it again. On success the node is up.
func (n *Node) awaitConn() error {
	late, cancel := overtime.WithTimeout(context.Background(), n.timeout, overtime.ForConnection)
	defer cancel()
	if n.dialing == nil {
		n.dialing = n.dialInBackground(n.dialers, n.currentRoute)
	}
	for {
		select {
		case d := <-n.dialing.done:
			n.dialing.cancel()
			n.dialing = nil
			switch {
			case d.err == nil:
				return n.useConn(d)
			case isTimeout(d.err):
				return reasonNoConnection(n.opts.DialTimeout)
			}
			return d.err
		case <-n.wake:
			if n.isDispensable() {
				return reason.Closed
			}
			continue
		case <-n.givenUp():
		case <-late.Done():
		}
		if n.isConnecting() {
			return reasonConnecting
		}
		return n.whyLate(n.dialing)
	}
}

// givenUp returns a channel that is ready when the closing pool waits no longer; nil while the pool is open.
func (n *Node) givenUp() <-chan time.Time {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.closing {
		return nil
	}
	return time.After(n.closeBy.Sub(n.clock.Mono()))
}

// whyLate is the reason of a dial that has taken too long.
func (n *Node) whyLate(d *dialing) error {
	if n.route.Current != nil && !d.hasClient.Load() {
		return ErrNoClient
	}
	if hasProvider(n.opts) && !d.hasCredentials.Load() {
		return reasonNoCredentials
	}
	return reasonNoConnection(n.opts.DialTimeout)
}

// isDispensable returns whether the pool closes, and has nothing to send to this node, which is down.
func (n *Node) isDispensable() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.closing && n.down != nil && n.undos.len() == 0
}

// isConnecting returns whether a connection may still come in time.
func (n *Node) isConnecting() bool { return n.dialing != nil && n.clock.Mono() < n.dialing.until }

// dialInBackground starts the goroutines that make a connection. They end with their dialers; finish cancels them and waits.
func (n *Node) dialInBackground(slots dialers, route func(context.Context) (Route, error)) *dialing {
	ctx, cancel := context.WithCancel(context.Background())
	d := &dialing{ctx: ctx, cancel: cancel, slots: slots, route: route, done: make(chan dialed), until: n.clock.Mono().Add(n.opts.DialTimeout)}
	eachTry := n.timeout + connectTrips*min(time.Duration(n.distance.Load()), n.timeout)
	go d.dialer(func() {
		// A packet that was lost while the node was out of reach is sent again only after seconds. So from a node timeout on a
		// second dialer tries again and again beside this one, which may just need its time. Credentials get a dial timeout before that.
		again := time.AfterFunc(n.opts.DialTimeout, func() {
			d.dialer(func() {
				for ctx.Err() == nil {
					next := n.clock.Mono().Add(n.timeout)
					if r := n.try(d, n.opts.DialTimeout, eachTry, func() {}); r.err == nil {
						d.deliver(r)
						return
					}
					if pause := next.Sub(n.clock.Mono()); pause > 0 {
						select {
						case <-time.After(pause):
						case <-ctx.Done():
						}
					}
				}
			})
		})
		defer again.Stop()
		r := n.try(d, max(n.opts.DialTimeout, slowestProvider), n.opts.DialTimeout, func() {
			if again.Stop() {
				again.Reset(n.timeout)
			}
		})
		again.Stop() // a lookup takes its result only later
		d.deliver(r)
	})
	return d
}

// dialer runs f once fewer than maxDialers run.
func (d *dialing) dialer(f func()) {
	select {
	case d.slots <- struct{}{}:
		defer func() { <-d.slots }()
		f()
	case <-d.ctx.Done():
	}
}

// deliver hands over a connection, or closes it if nobody wants it any more.
func (d *dialing) deliver(r dialed) {
	select {
	case d.done <- r:
	case <-d.ctx.Done():
		r.close()
	}
}

// try finds the server and gets credentials within one limit, calls dials, and makes a connection within the other. It returns even if
// a callback never does.
func (n *Node) try(d *dialing, forCredentials, forConn time.Duration, dials func()) dialed {
	ctx, cancel := context.WithTimeout(d.ctx, forCredentials)
	defer cancel()
	route, err := d.route(ctx)
	if err != nil {
		return dialed{err: err}
	}
	d.hasClient.Store(true)
	at, err := n.locate(ctx, d)
	if err != nil {
		return dialed{err: err}
	}
	opts, err := n.find(ctx, d, route)
	if err != nil {
		return dialed{err: err}
	}
	pass, err := outlast(ctx, &n.strays, n.opts.DialTimeout, func() (ticket, error) { return n.ticketFor(ctx, route, opts, at) })
	if err != nil {
		return dialed{err: err}
	}
	d.hasCredentials.Store(true)
	dials()
	ctx, cancel = overtime.WithTimeout(d.ctx, forConn, overtime.ForConnection)
	defer cancel()
	made, err := outlast(ctx, &n.strays, n.opts.DialTimeout, func() (dialed, error) {
		r := n.dialAndCheck(ctx, pass.opts, forConn)
		return r, r.err
	})
	if err != nil {
		pass.close()
		return dialed{err: err}
	}
	n.strays.inARow.Store(0)
	made.conn.login, made.at = pass.login, n.witnessed(d.ctx, at, made.found.inspection)
	return made
}

// dialAndCheck makes a connection that is ready for requests, before ctx ends. The dialer gets a deadline, as from go-redis: it may
// have no other limit.
func (n *Node) dialAndCheck(ctx context.Context, opts *redis.Options, forDial time.Duration) (d dialed) {
	defer recoverReply(&d.err)
	limited, cancel := context.WithTimeout(ctx, forDial)
	defer cancel()
	nc, err := n.reach(limited, opts)
	if err != nil {
		return dialed{err: err}
	}
	// go-redis heeds a ctx's deadline, but not its cancellation.
	stop := context.AfterFunc(ctx, func() { _ = nc.Close() })
	defer stop()
	d.conn, d.found, d.err = newConn(ctx, nc, opts, n.slot.LockScript(), n.voters.Now, n.voters.Inspection(n.index))
	switch {
	case ctx.Err() != nil:
		if d.err == nil {
			d.conn.close()
		}
		return dialed{err: ctx.Err()} // the true reason; a closed connection is but its effect
	case d.err != nil:
		return dialed{err: withAdvice(reason.WithoutSecrets(d.err, opts.Username, opts.Password))}
	case !d.conn.wire.keepsDeadlines(n.timeout):
		d.conn.close()
		n.timeless.Store(true)
		return n.dialAndCheck(ctx, opts, forDial)
	}
	return d
}

// withAdvice adds what to do about a refused login.
func withAdvice(err error) error {
	switch text := err.Error(); {
	case strings.HasPrefix(text, "NOAUTH"):
		return reason.Text(text + " Put the user name and the password into its URL, or into the client's options")
	case strings.HasPrefix(text, "WRONGPASS"):
		return reason.Text(text + " Check the user name and the password in its URL, or in the client's options")
	}
	return err
}

// reach dials. If the dialer's connections have no deadlines, it adds them.
func (n *Node) reach(ctx context.Context, opts *redis.Options) (net.Conn, error) {
	nc, err := shieldDialer(opts.Dialer)(ctx, opts.Network, opts.Addr)
	if err == nil && (n.timeless.Load() || nc.SetReadDeadline(time.Time{}) != nil) {
		nc = withDeadlines(nc)
	}
	return nc, err
}

// useConn makes d the node's connection, or closes it if another node has that server.
func (n *Node) useConn(d dialed) error {
	runID, _ := n.voters.Identify(n.index, d.found.inspection)
	id := serverID(runID)
	if err := n.takeSeat(id); err != nil {
		d.conn.close()
		return err
	}
	n.voters.Assign(n.index, runID)
	n.conn, n.lookup.last = d.conn, n.clock.Mono()
	n.window, n.scriptLost, n.clockStale = openWindow(d.conn.wire, n.Wake), false, false
	n.pace.connected(d.found.clock.Heard.Mono, d.found.clock.Heard.Mono.Sub(d.found.clock.Asked.Mono))
	n.live.Store(d.conn)
	n.lastUse.Store(int64(n.clock.Now().Boot)) // the wait for it was no silence
	n.arrears.connected(n, id)
	n.noteClock(d.found.clock.Micros, d.found.clock.Asked.Mono)
	n.mu.Lock()
	n.down = nil
	n.mu.Unlock()
	n.voter.Reached(d.at)
	n.voter.Connected(d.found.inspection, d.found.clock)
	if n.reportedLost {
		n.reportedLost = false
		n.events.NodeBack(n.name)
	}
	return nil
}

// replaceConn closes the connection. The next one is made at once.
func (n *Node) replaceConn() {
	n.disconnect()
	n.reconnects.Add(1)
	n.reconnect = true
}

// disconnect closes the connection. Nothing may be in flight: see drain and closeWindow.
func (n *Node) disconnect() {
	n.lookup.stop()
	if n.conn != nil {
		n.live.Store(nil)
		n.window.close()
		n.conn.close()
		n.conn, n.window = nil, nil
	}
}

// finish ends what Run leaves behind. It waits for a dialer that ignores its ctx until the pool gives up. If that dialer still returns a
// connection, the goroutine that called it closes it.
func (n *Node) finish() {
	n.giveUp(reason.Closed, clock.Forever)
	if n.dialing != nil {
		n.dialing.cancel()
	}
	n.mu.Lock()
	left := n.closeBy.Sub(n.clock.Mono())
	n.mu.Unlock()
	timer := time.NewTimer(left)
	defer timer.Stop()
	n.cluster.leave(left)
	for _, slots := range []dialers{n.dialers, n.subscribers, n.visitors} {
		for range maxDialers {
			select {
			case slots <- struct{}{}:
			case <-timer.C:
				return
			}
		}
	}
}
