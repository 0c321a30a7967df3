package dial

import (
	"cmp"
	"context"
	"errors"
	"net"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/goredis"
	"github.com/redlock/redlock/internal/node/wire"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// Conn is one checked connection to a node. It belongs to one goroutine; only Close may be called
// by others. It never redials: what is in flight, and in which order, can only be known on one
// connection.
type Conn struct {
	Wire *wire.Conn
	Time *redis.TimeCmd // the TIME command, reused for each reading of the clock

	client *redis.Client
	pipe   redis.Pipeliner
	login  *login
}

// clientOptions turns the options of a user's client into those of our own connection. It connects
// as the client would, and its answers have the node timeout. Nothing is retried, and what belongs
// to a shared client (hooks, limiter, caches) is left out.
func clientOptions(user *redis.Options, timeout time.Duration) *redis.Options {
	o := goredis.Connection(user)
	goredis.ReplaceDefaultDialer(o)
	o.Protocol = 2 // our replies look the same in both; RESP3 adds frames that nobody asked for
	o.MaxRetries = -1
	o.DialerRetries = 1
	if o.DialTimeout <= 0 {
		o.DialTimeout = defaultDialTimeout
	}
	o.ReadTimeout, o.WriteTimeout, o.PoolTimeout = timeout, timeout, timeout
	o.ContextTimeoutEnabled = true
	o.PoolSize = 1
	o.ReadBufferSize, o.WriteBufferSize = wire.BufferSize, wire.BufferSize
	o.ConnMaxIdleTime = -1
	o.DisableIdentity = true
	return o
}

// defaultDialTimeout is that of go-redis.
const defaultDialTimeout = 5 * time.Second

// newConn speaks to the server behind nc for the first time: it logs in, reads the server's clock,
// sees to the script and runs the voters' inspection, all before ctx ends. On an error nc is
// closed. hasReplied is for explainUnsuitable.
func newConn(ctx context.Context, nc net.Conn, opts *redis.Options, script scriptCheck, now func() clock.Instant,
	inspection []redis.Cmder, hasReplied bool) (*Conn, Handshake, error) {
	c := wrapConn(nc, opts)
	w := c.Wire
	found, err := c.check(ctx, script, now, inspection)
	if err != nil {
		c.Close()
		return nil, Handshake{}, cmp.Or(w.Rejection(), explainUnsuitable(w.Greeting(), opts, err, hasReplied), err)
	}
	if found.Forbidden != nil {
		found.Forbidden = reason.WithoutSecrets(found.Forbidden, opts.Username, opts.Password)
	}
	w.Established()
	return c, found, nil
}

// wrapConn returns a connection that logs in with its first commands.
func wrapConn(nc net.Conn, opts *redis.Options) *Conn {
	w := wire.NewConn(nc)
	c := &Conn{Wire: w, client: redis.NewClient(handOver(w, opts)), Time: redis.NewTimeCmd(context.Background(), "time")}
	// Closing the client ends this Conn. Its own Close would return the socket to the client, which
	// logs unread replies.
	c.pipe = c.client.Conn().Pipeline()
	return c
}

// handOver are options whose only connection is the given one.
func handOver(w *wire.Conn, opts *redis.Options) *redis.Options {
	o := *opts
	handed := false
	o.Dialer = func(context.Context, string, string) (net.Conn, error) {
		if handed {
			return nil, errors.New("a sticky connection is not dialled again")
		}
		handed = true
		return w, nil
	}
	return &o
}

// Micros returns the server's time by the TIME of the last exchange, in microseconds since 1970.
func (c *Conn) Micros() (int64, bool) {
	micros := c.Time.Val().UnixMicro()
	return micros, c.Time.Err() == nil && micros > 0 && micros <= protocol.MaxMicros
}

// Exchange sends commands in one pipeline and reads their replies. Its error is that of the
// connection, nil where every command has a reply; a server's error stays with its command.
func (c *Conn) Exchange(cmds []redis.Cmder) (err error) {
	defer wire.Recover(&err)
	c.login.renew(func(auth redis.Cmder) { err = c.send(context.Background(), []redis.Cmder{auth}) })
	if err != nil && !wire.IsServerError(err) {
		return err
	}
	if err = c.send(context.Background(), cmds); err != nil && !wire.IsServerError(err) {
		return err
	}
	// go-redis returns the first command's error; the connection broke if a later one says so.
	for _, cmd := range cmds {
		if err := cmd.Err(); err != nil && !wire.IsServerError(err) {
			return err
		}
	}
	return nil
}

func (c *Conn) send(ctx context.Context, cmds []redis.Cmder) error {
	for _, cmd := range cmds {
		cmd.SetErr(wire.ErrUnanswered)
	}
	sent := withRawTimes(ctx, cmds)
	if err := c.pipe.BatchProcess(ctx, sent...); err != nil {
		return err
	}
	_, err := c.pipe.Exec(ctx)
	parseTimes(cmds, sent)
	return err
}

// Close ends the connection; safe to call more than once and from any goroutine.
func (c *Conn) Close() {
	_ = c.Wire.Close()
	_ = c.client.Close()
	c.login.close()
}

// HasNewToken returns whether a streaming credentials provider has given a token that the server
// has not got.
func (c *Conn) HasNewToken() bool { return c.login.isOutdated() }

// RenewLogin passes AUTH to exchange if there is a new token. exchange returns when the command has
// its reply or has failed.
func (c *Conn) RenewLogin(exchange func(auth redis.Cmder)) { c.login.renew(exchange) }
