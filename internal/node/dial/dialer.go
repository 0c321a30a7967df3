// Package dial makes the connections of a node: it finds the server, gets credentials, logs in, loads the script and runs the first
// inspection.
//
// All of that happens in the background, within the dial timeout of the user's client. A callback of the user may fail, panic or hang at any
// step. That costs one try; see hungCalls.
package dial

import (
	"cmp"
	"context"
	"net"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/cluster"
	"github.com/redlock/redlock/internal/node/wire"
	"github.com/redlock/redlock/internal/overtime"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// Config says which server a Dialer connects to, and for whom.
type Config struct {
	Route     Route
	Cluster   *Cluster // nil for a standalone server
	Slot      protocol.Slot
	Timeout   time.Duration // the node timeout
	Patience  time.Duration // if longer, how long a connection waits for an answer
	Clock     clock.Clock
	Inspector Inspector
	Index     int // of the node, for Inspector

	MasterMoved func()          // is called on a dialing goroutine when Route.Finder gives another address than before
	Ended       <-chan struct{} // is closed when the node has ended
}

// Inspector says what a new connection has to ask its server. Several goroutines call it at once.
type Inspector interface {
	Now() clock.Instant
	Inspection(node int) []redis.Cmder
	IsWitnessed(node int, inspection []redis.Cmder, at cluster.Location) bool
}

// Purpose is what a connection is for. Each has its own limit of dials, so that a subscription or a session that hangs never delays requests.
type Purpose uint8

// The purposes.
const (
	ForRequests Purpose = iota
	ForSubscription
	ForSession
	purposes
)

// maxDialers is how many goroutines dial at once for one purpose.
const maxDialers = 2

// connectTrips is how many round trips a new connection takes at most: TCP, TLS, the login and the first inspection.
const connectTrips = 8

// Dialer makes the connections of one node. It is safe for concurrent use.
type Dialer struct {
	cfg     Config // set by New, then read-only, like the next two
	opts    *redis.Options
	running [purposes]semaphore

	hung           hungCalls
	backoff        backoff
	lookupRoute    lookupRoute
	foundAddr      atomic.Value // the string that Route.Finder gave last
	lacksDeadlines atomic.Bool  // the connections of the user's dialer ignore deadlines
}

// New returns a Dialer, which has to be closed. It does not connect.
func New(cfg Config) *Dialer {
	cfg.Patience = max(cfg.Patience, cfg.Timeout)
	d := &Dialer{cfg: cfg, opts: clientOptions(cfg.Route.Options, cfg.Patience)}
	for p := range d.running {
		d.running[p] = make(semaphore, maxDialers)
	}
	if cfg.Cluster != nil {
		cfg.Cluster.transport.idle.join()
	}
	return d
}

// Start connects in the background. roundTrip is the network's round-trip time, or 0 if that is unknown.
func (d *Dialer) Start(p Purpose, roundTrip time.Duration) *Attempt {
	return d.start(p, d.cfg.Slot.LockScript(), roundTrip, d.currentRoute)
}

// StartLookup is Start for a connection that shows where the node's address leads by now. It does not depend on Route.Current to answer.
// It loads no script: nearly all such connections are closed at once, and the script would be most of an idle pool's traffic.
func (d *Dialer) StartLookup(roundTrip time.Duration) *Attempt {
	return d.start(ForRequests, nil, roundTrip, d.latestRoute)
}

// Timeout returns the dial timeout of the user's client.
func (d *Dialer) Timeout() time.Duration { return d.opts.DialTimeout }

// WhyFailed returns the reason to report for the error of a Result.
func (d *Dialer) WhyFailed(err error) error {
	if wire.IsTimeout(err) {
		return noConnection(d.opts.DialTimeout)
	}
	return err
}

// WhyLate returns the reason to report for an attempt that has taken too long.
func (d *Dialer) WhyLate(a *Attempt) error {
	if d.cfg.Route.Current != nil && !a.hasClient.Load() {
		return ErrNoClient
	}
	if hasProvider(d.opts) && !a.hasCredentials.Load() {
		return errNoCredentials
	}
	return noConnection(d.opts.DialTimeout)
}

// WithoutSecrets removes the client's user name and password from an error.
func (d *Dialer) WithoutSecrets(err error) error {
	return reason.WithoutSecrets(err, d.opts.Username, d.opts.Password)
}

// Close waits for the goroutines of cancelled attempts, but no longer than limit: a user's dialer may ignore its ctx. If that still returns
// a connection, the goroutine that called it closes it.
func (d *Dialer) Close(limit time.Duration) {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	d.cfg.Cluster.leave(limit)
	for _, running := range d.running {
		for range maxDialers {
			select {
			case running <- struct{}{}:
			case <-timer.C:
				return
			}
		}
	}
}

// start runs one patient try. TCP retransmits a lost SYN only after seconds, so a second goroutine makes short tries beside it: once the
// first has dialed for the pause of backoff, or has waited for credentials for a dial timeout.
func (d *Dialer) start(p Purpose, script *protocol.Script, roundTrip time.Duration, route func(context.Context) (Route, error)) *Attempt {
	a := newAttempt(d.running[p])
	a.purpose, a.script, a.route, a.until = p, script, route, d.cfg.Clock.Mono().Add(d.opts.DialTimeout)
	eachTry := d.cfg.Timeout + connectTrips*min(roundTrip, d.cfg.Timeout)
	go a.run(func() {
		second := time.AfterFunc(d.opts.DialTimeout, func() { a.run(func() { d.keepTrying(a, eachTry) }) })
		defer second.Stop()
		r := d.try(a, max(d.opts.DialTimeout, slowestProvider), d.opts.DialTimeout, func() {
			if second.Stop() {
				second.Reset(d.backoff.pause(d.cfg.Timeout))
			}
		})
		second.Stop() // a lookup takes its result only later
		a.deliver(r)
	})
	return a
}

// keepTrying begins at most one try in each pause of backoff, until one succeeds or the attempt is cancelled.
func (d *Dialer) keepTrying(a *Attempt, eachTry time.Duration) {
	for a.ctx.Err() == nil {
		began := d.cfg.Clock.Mono()
		if r := d.try(a, d.opts.DialTimeout, eachTry, func() {}); r.Err == nil {
			a.deliver(r)
			return
		}
		if pause := d.backoff.pause(d.cfg.Timeout) - d.cfg.Clock.Mono().Sub(began); pause > 0 {
			select {
			case <-time.After(pause):
			case <-a.ctx.Done():
			}
		}
	}
}

// try finds the server and gets credentials within one limit, calls beforeDial, and makes a connection within the other. It returns even if
// a callback never does.
func (d *Dialer) try(a *Attempt, forCredentials, forConn time.Duration, beforeDial func()) Result {
	ctx, cancel := context.WithTimeout(a.ctx, forCredentials)
	defer cancel()
	route, err := a.route(ctx)
	if err != nil {
		return Result{Err: err}
	}
	a.hasClient.Store(true)
	at, err := d.locate(ctx, a)
	if err != nil {
		return Result{Err: err}
	}
	opts, err := d.find(ctx, a, route)
	if err != nil {
		return Result{Err: err}
	}
	pass, err := callOrAbandon(ctx, &d.hung, d.opts.DialTimeout, func() (ticket, error) { return d.ticketFor(ctx, route, opts, at) })
	if err != nil {
		return Result{Err: err}
	}
	a.hasCredentials.Store(true)
	beforeDial()
	ctx, cancel = overtime.WithTimeout(a.ctx, forConn, overtime.ForConnection)
	defer cancel()
	made, err := callOrAbandon(ctx, &d.hung, d.opts.DialTimeout, func() (Result, error) {
		r := d.dialAndCheck(ctx, a, pass.opts, forConn)
		return r, r.Err
	})
	if err != nil {
		pass.close()
		return Result{Err: err}
	}
	d.hung.succeeded()
	made.Conn.login, made.Location = pass.login, d.witnessed(a.ctx, at, made.Inspection)
	return made
}

// dialAndCheck makes a connection that is ready for requests, before ctx ends. The dialer gets a deadline, as from go-redis: it may
// have no other limit.
func (d *Dialer) dialAndCheck(ctx context.Context, a *Attempt, opts *redis.Options, forDial time.Duration) (r Result) {
	defer wire.Recover(&r.Err)
	limited, cancel := context.WithTimeout(ctx, forDial)
	defer cancel()
	nc, err := d.reach(limited, opts)
	if err != nil {
		d.backoff.reset()
		return Result{Err: err}
	}
	// go-redis heeds a ctx's deadline, but not its cancellation.
	stop := context.AfterFunc(ctx, func() { _ = nc.Close() })
	defer stop()
	r.Conn, r.Handshake, r.Err = newConn(ctx, nc, opts, a.script, d.cfg.Inspector.Now, d.cfg.Inspector.Inspection(d.cfg.Index))
	if wire.IsTimeout(cmp.Or(ctx.Err(), r.Err)) {
		d.backoff.grow()
	} else {
		d.backoff.reset()
	}
	switch {
	case ctx.Err() != nil:
		if r.Err == nil {
			r.Conn.Close()
		}
		return Result{Err: ctx.Err()} // the true reason; a closed connection is only its effect
	case r.Err != nil:
		return Result{Err: withAdvice(reason.WithoutSecrets(r.Err, opts.Username, opts.Password))}
	case r.Forbidden != nil && a.purpose != ForSession: // a session goes on, to find out what else is missing
		r.Conn.Close()
		return Result{Err: r.Forbidden}
	case !r.Conn.Wire.KeepsDeadlines(d.cfg.Timeout):
		r.Conn.Close()
		d.lacksDeadlines.Store(true)
		return d.dialAndCheck(ctx, a, opts, forDial)
	}
	return r
}

// reach dials. If the dialer's connections have no deadlines, it adds them.
func (d *Dialer) reach(ctx context.Context, opts *redis.Options) (net.Conn, error) {
	nc, err := wire.ShieldDialer(opts.Dialer)(ctx, opts.Network, opts.Addr)
	if err == nil && (d.lacksDeadlines.Load() || nc.SetReadDeadline(time.Time{}) != nil) {
		nc = wire.WithDeadlines(nc)
	}
	return nc, err
}
