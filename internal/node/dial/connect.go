package dial

import (
	"context"
	"errors"
	"net"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/cluster"
	"github.com/redlock/redlock/internal/dialtrace"
	"github.com/redlock/redlock/internal/node/wire"
	"github.com/redlock/redlock/internal/overtime"
	"github.com/redlock/redlock/internal/reason"
)

// connect finds the server and gets credentials, and then makes a connection within the dial
// timeout. It returns even if a callback never does.
func (d *Dialer) connect(a *Attempt, t *try) Result {
	began := d.cfg.Clock.Mono()
	pass, at, err := d.prepare(a, t)
	asked := d.censusHasDialled()
	if err != nil {
		return Result{Err: err, Began: began, Free: !asked}
	}
	ctx, limited, cancel := withDialTimeout(t.ctx, d.opts.DialTimeout)
	defer cancel()
	if t.isPatient() {
		a.timeout.Store(limited)
	}
	made, err := callOrAbandon(ctx, &d.hung, d.cfg.Timeout, func() (Result, error) {
		r := d.dialAndCheck(ctx, limited, a, t, pass.opts)
		return r, r.Err
	})
	if err != nil {
		pass.close()
		return Result{Err: err, Began: began, Free: !asked && t.wasFree(err)}
	}
	d.hung.succeeded()
	d.hasConnected.CompareAndSwap(false, a.purpose == ForRequests)
	made.Began, made.Conn.login = began, pass.login
	made.Prompt = d.cfg.Clock.Mono() < t.promptUntil.Load()
	made.Location = d.witnessed(t.ctx, a.purpose, at, made)
	return made
}

// withDialTimeout returns two contexts that end after d, not counting DNS. ctx has overtime. limited
// has a deadline instead, which a dialer gets from go-redis too: it may have no other limit.
func withDialTimeout(parent context.Context, d time.Duration) (ctx context.Context, limited *dialtrace.Timeout, cancel func()) {
	limited, endLimited := dialtrace.WithTimeout(parent, d)
	ctx, end := overtime.After(parent, limited, d, overtime.ForConnection)
	return ctx, limited, func() { end(); endLimited() }
}

// prepare returns where to connect to, and with which credentials.
func (d *Dialer) prepare(a *Attempt, t *try) (pass ticket, at cluster.Location, err error) {
	limit := d.opts.DialTimeout
	if t.isPatient() {
		limit = max(limit, slowestProvider)
	}
	ctx, cancel := context.WithTimeout(t.ctx, limit)
	defer cancel()
	route, err := a.route(ctx)
	if err != nil {
		return pass, at, err
	}
	a.hasClient.Store(true)
	at, err = d.locate(ctx, a)
	if wire.IsTimeout(err) && d.IsDNSSlow(a) {
		err = slowDNS(d.opts.DialTimeout)
	}
	if err != nil {
		return pass, at, err
	}
	opts, err := d.find(ctx, a, route)
	if err != nil {
		return pass, at, err
	}
	master := at // the call may outlive this function
	pass, err = callOrAbandon(ctx, &d.hung, d.opts.DialTimeout, func() (ticket, error) {
		return d.ticketFor(ctx, route, opts, master)
	})
	if err == nil {
		a.hasCredentials.Store(true)
	}
	return pass, at, err
}

// dialAndCheck makes a connection that is ready for requests, before ctx ends. limited is for the
// dialer.
func (d *Dialer) dialAndCheck(ctx, limited context.Context, a *Attempt, t *try, opts *redis.Options) (r Result) {
	var nc net.Conn
	defer func() {
		if r.Err != nil && nc != nil {
			_ = nc.Close() // after a panic, nobody else has
		}
	}()
	defer wire.Recover(&r.Err)
	nc, err := t.dial(limited, opts)
	if err != nil {
		return Result{Err: err}
	}
	if d.lacksDeadlines.Load() || nc.SetReadDeadline(time.Time{}) != nil {
		nc = wire.WithDeadlines(nc)
	}
	// go-redis heeds a ctx's deadline, but not its cancellation.
	stop := context.AfterFunc(ctx, func() { _ = nc.Close() })
	defer stop()
	inspector := d.cfg.Inspector
	r.Conn, r.Handshake, r.Err = newConn(ctx, nc, opts, a.script, inspector.Now, inspector.Inspection(d.cfg.Index), d.plainPort.hasReplied.Load())
	d.plainPort.hasReplied.CompareAndSwap(false, r.Err == nil || wire.IsServerError(r.Err))
	switch {
	case ctx.Err() != nil:
		r.close()
		return Result{Err: ctx.Err()} // the true reason; a closed connection is only its effect
	case r.Err != nil:
		return Result{Err: withAdvice(reason.WithoutSecrets(r.Err, opts.Username, opts.Password), opts)}
	case r.Forbidden != nil && a.purpose != ForSession:
		// A session goes on instead, to find out what else is missing.
		r.close()
		return Result{Err: r.Forbidden}
	case !r.Conn.Wire.KeepsDeadlines(d.cfg.Timeout):
		r.close()
		d.lacksDeadlines.Store(true)
		return d.dialAndCheck(ctx, limited, a, t, opts)
	}
	return r
}

// isUnreachable returns whether a dial has failed before any handshake: the name is unknown, there
// is no route, or the port is closed.
func isUnreachable(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial" ||
		errors.As(err, new(*net.DNSError)) || errors.Is(err, syscall.ECONNREFUSED)
}
