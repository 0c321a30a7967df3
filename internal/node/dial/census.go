package dial

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/dialtrace"
	"github.com/redlock/redlock/internal/node/wire"
	"github.com/redlock/redlock/internal/overtime"
	"github.com/redlock/redlock/internal/reason"
)

// replaceSilentAfter is the longest wait on a connection that was kept. Then one new one is
// dialled.
const replaceSilentAfter = time.Second

// censusTransport carries the questions of a census. It implements cluster.Transport.
type censusTransport struct {
	route   Route // read-only, like the next two
	timeout time.Duration
	clock   clock.Clock

	idle      idleConns
	hangsUp   sync.Map // the addresses that have hung up on their last dial
	hung      hungCalls
	plainPort plainPortWatch
	dials     atomic.Uint64 // that may have reached a server
	slowness  atomic.Int64  // how long credentials took last

	slowDial atomic.Pointer[dialtrace.Timeout] // of the last dial that was slow, until one succeeds
}

// Send uses the connection that was kept. If that fails in any way it makes a new one: a firewall
// may have dropped the old one, or its login may have expired. Send returns even if a user's
// callback never does.
func (t *censusTransport) Send(ctx context.Context, addr string, cmds ...[]any) ([]*redis.Cmd, error) {
	got, err := t.sendOnIdle(ctx, addr, cmds)
	if err != nil && ctx.Err() == nil {
		got, err = t.sendRedialling(ctx, addr, cmds)
	}
	if err != nil {
		return nil, err
	}
	t.idle.put(addr, got.censusConn)
	return got.replies, nil
}

// HangUp closes the connection to a server.
func (t *censusTransport) HangUp(addr string) { t.idle.take(addr).close() }

func (t *censusTransport) sendOnIdle(ctx context.Context, addr string, cmds [][]any) (censusAnswer, error) {
	c := t.idle.take(addr)
	if c == nil {
		return censusAnswer{}, wire.ErrUnanswered
	}
	ctx, cancel := overtime.WithTimeout(ctx, Jitter(replaceSilentAfter)+c.setUp, overtime.ForAnswer)
	defer cancel()
	return callOrAbandon(ctx, &t.hung, t.timeout, func() (censusAnswer, error) {
		got, err := c.ask(ctx, cmds)
		if err != nil {
			c.close()
		}
		return got, err
	})
}

// sendRedialling is sendOnNew, which it repeats for RedialFor when a server begins to hang up.
//
// Longer pauses are for the census as a whole. If each address had its own, a seed that leads to
// another cluster could be asked alone after an outage, and would win the seeds' vote.
func (t *censusTransport) sendRedialling(ctx context.Context, addr string, cmds [][]any) (censusAnswer, error) {
	var backoff Backoff
	for {
		got, err := t.sendOnNew(ctx, addr, cmds)
		if !isUnreachable(err) {
			t.dials.Add(1)
		}
		if !reason.IsHangUp(err) {
			t.hangsUp.Delete(addr)
			return got, err
		}
		now := t.clock.Mono()
		if _, known := t.hangsUp.Swap(addr, true); !known {
			backoff.Cut(now)
		}
		if !backoff.Redial(now, RedialFor) {
			return got, err
		}
		select {
		case <-time.After(backoff.Due(now).Sub(now)):
		case <-ctx.Done():
			return got, err
		}
	}
}

func (t *censusTransport) sendOnNew(ctx context.Context, addr string, cmds [][]any) (censusAnswer, error) {
	pass, err := t.censusTicket(ctx, addr)
	if err != nil {
		return censusAnswer{}, err
	}
	defer pass.close()
	ctx, limited, cancel := withDialTimeout(ctx, pass.opts.DialTimeout)
	defer cancel()
	defer time.AfterFunc(pass.opts.DialTimeout/2, func() { t.slowDial.Store(limited) }).Stop()
	got, err := callOrAbandon(ctx, &t.hung, t.timeout, func() (censusAnswer, error) { return t.dialAndAsk(ctx, limited, pass.opts, cmds) })
	switch {
	case err == nil:
		t.hung.succeeded()
		t.slowDial.Store(nil)
		return got, nil
	case ctx.Err() != nil, wire.IsTimeout(err):
		return got, whyTimedOut(err, pass.opts.DialTimeout)
	}
	return got, withAdvice(reason.WithoutSecrets(err, pass.opts.Username, pass.opts.Password), pass.opts)
}

func (t *censusTransport) ticketFor(ctx context.Context, r Route, addr string, timeout time.Duration) (_ ticket, err error) {
	defer wire.Recover(&err)
	return credentials(ctx, clientOptions(r.Cluster.Options(addr), timeout), &t.hung)
}

// censusTicket is ticketFor within a limit, since a server is not asked again meanwhile. The limit
// grows for a provider that is merely slow.
func (t *censusTransport) censusTicket(ctx context.Context, addr string) (ticket, error) {
	limit, start := min(defaultDialTimeout+time.Duration(t.slowness.Load()), slowestProvider), time.Now()
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	defer func() {
		if ctx.Err() == nil {
			t.slowness.Store(int64(time.Since(start)))
		}
	}()
	route, err := t.route.current(limited, &t.hung, t.timeout)
	if err != nil {
		return ticket{}, err
	}
	pass, err := callOrAbandon(limited, &t.hung, t.timeout, func() (ticket, error) { return t.ticketFor(limited, route, addr, t.timeout) })
	if err != nil && limited.Err() != nil {
		err = errNoCredentials
	}
	return pass, err
}

// censusConn is a connection on which one question is asked at a time.
type censusConn struct {
	conn  *Conn
	setUp time.Duration // how long it took to connect and get the first answer
}

// censusAnswer is replies, and the connection that has brought them.
type censusAnswer struct {
	*censusConn
	replies []*redis.Cmd
}

// dialAndAsk connects, logs in and sends commands. The error of a command that the server refuses
// stays with the command. limited is for the dialer.
func (t *censusTransport) dialAndAsk(ctx, limited context.Context, opts *redis.Options, cmds [][]any) (_ censusAnswer, err error) {
	defer wire.Recover(&err)
	began := time.Now()
	conn, err := t.dial(limited, opts)
	if err != nil {
		return censusAnswer{}, err
	}
	c := &censusConn{conn: conn}
	got, err := c.ask(ctx, cmds)
	if err == nil || wire.IsServerError(err) && !errors.Is(got.replies[0].Err(), wire.ErrUnanswered) && !redis.IsAuthError(err) {
		c.setUp = time.Since(began)
		return got, nil
	}
	c.close()
	return censusAnswer{}, cmp.Or(c.conn.Wire.Rejection(), explainUnsuitable(c.conn.Wire.Greeting(), opts, err, t.plainPort.hasReplied.Load()), err)
}

// dial returns a connection on which nothing was sent yet.
func (t *censusTransport) dial(ctx context.Context, opts *redis.Options) (*Conn, error) {
	done := make(chan Result, 1)
	r := &race{
		ctx: ctx, clock: t.clock, running: make(semaphore, 1), deliver: func(made Result) { done <- made },
		every: t.timeout, forConnect: t.timeout, forCallback: clock.Forever, plainPort: &t.plainPort,
		connect: func(one *try) (made Result) {
			defer wire.Recover(&made.Err)
			nc, err := one.dial(one.ctx, opts)
			if err != nil {
				return Result{Err: err, Free: one.wasFree(err)}
			}
			return Result{Conn: wrapConn(nc, opts)}
		},
	}
	r.run()
	made := <-done
	return made.Conn, made.Err
}

// ask sends commands in one pipeline, and returns the first error. It cuts the connection if ctx
// ends meanwhile.
func (c *censusConn) ask(ctx context.Context, cmds [][]any) (got censusAnswer, err error) {
	defer wire.Recover(&err)
	defer context.AfterFunc(ctx, func() { _ = c.conn.Wire.Close() })()
	var pipeline []redis.Cmder
	for _, args := range cmds {
		cmd := redis.NewCmd(ctx, args...)
		got.replies, pipeline = append(got.replies, cmd), append(pipeline, cmd)
	}
	got.censusConn = c
	return got, c.conn.send(ctx, pipeline)
}

// close does nothing if c is nil.
func (c *censusConn) close() {
	if c != nil {
		c.conn.Close()
	}
}
