package dial

import (
	"cmp"
	"context"
	"errors"
	"net"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/goredis"
	"github.com/redlock/redlock/internal/node/wire"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/voters"
)

// Conn is one checked connection to a node. It belongs to one goroutine; only Close may be called by others.
// It never redials: what is in flight, and in which order, can only be known on one connection.
type Conn struct {
	Wire *wire.Conn
	Time *redis.TimeCmd // the TIME command, reused for each reading of the clock

	client *redis.Client
	pipe   redis.Pipeliner
	login  *login
}

// clientOptions turns the options of a user's client into those of our own connection. It connects as the client would, and its
// answers have the node timeout. Nothing is retried, and what belongs to a shared client (hooks, limiter, caches) is left out.
func clientOptions(user *redis.Options, timeout time.Duration) *redis.Options {
	o := goredis.Connection(user)
	goredis.HeedContext(o)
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

// newConn speaks to the server behind nc for the first time: it authenticates, loads the script unless that is nil, reads the server's
// clock and runs the voters' inspection, all before ctx ends. On an error nc is closed.
func newConn(ctx context.Context, nc net.Conn, opts *redis.Options, script *protocol.Script, now func() clock.Instant,
	inspection []redis.Cmder) (*Conn, Handshake, error) {
	c := wrapConn(nc, opts)
	w := c.Wire
	found, err := c.check(ctx, script, now, inspection)
	if err != nil {
		c.Close()
		return nil, Handshake{}, cmp.Or(w.Rejection(), missingPassword(w.Greeting(), opts, err), explainUnsuitable(w.Greeting(), opts, err), err)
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
	// Closing the client ends this Conn. Its own Close would return the socket to the client, which logs unread replies.
	c.pipe = c.client.Conn().Pipeline()
	return c
}

// missingPassword returns NOAUTH if that is why a first exchange ended with err. Before a login, a server hangs up on an argument above
// 16 KiB, such as our script, and its last replies may be lost. But it has already said NOAUTH to HELLO, which go-redis ignores.
func missingPassword(helloReply string, opts *redis.Options, err error) error {
	hungUp := !wire.IsServerError(err) || strings.HasPrefix(err.Error(), "ERR Protocol error")
	if hungUp && opts.Password == "" && strings.HasPrefix(helloReply, "-NOAUTH") {
		return reason.Text("NOAUTH Authentication required.")
	}
	return nil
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

// Handshake is what a new connection has shown of its server.
type Handshake struct {
	Clock      voters.ClockSample
	Inspection []redis.Cmder // with their replies
	HasScript  bool          // the lock script was loaded
	Forbidden  error         // an ACL refuses TIME or SCRIPT LOAD, so the connection serves no request, and Clock has no time
}

// trivialScript is loaded only to see whether a server takes scripts. One that is still loading its
// data, or a proxy, may answer TIME and INFO.
var trivialScript = &protocol.Script{Source: "return 0", Digest: protocol.SHA1Hex("return 0")}

// check fails with the server's own words where it cannot serve us: NOAUTH, LOADING and the like.
func (c *Conn) check(ctx context.Context, script *protocol.Script, now func() clock.Instant, inspection []redis.Cmder) (_ Handshake, err error) {
	defer wire.Recover(&err)
	asked := now()
	cmds, load := []redis.Cmder{c.Time}, new(redis.StringCmd) // has no error unless it is sent
	if script != nil {
		load = redis.NewStringCmd(ctx, "script", "load", script.Source)
		cmds = append(cmds, load)
	}
	err = c.send(ctx, append(cmds, inspection...))
	// Where the connection itself was refused no command has an answer; one that the server refused has its own error.
	if err != nil && (!wire.IsServerError(err) || errors.Is(c.Time.Err(), wire.ErrUnanswered)) {
		return Handshake{}, err
	}
	found := Handshake{Clock: voters.ClockSample{Asked: asked, Heard: now()}, Inspection: inspection}
	found.HasScript = script != nil && script != trivialScript
	if c.Time.Err() == errMalformedTime {
		return Handshake{}, errMalformedTime
	}
	if refusal := cmp.Or(load.Err(), c.Time.Err()); reason.IsDenied(refusal) {
		found.Forbidden = refusal
		return found, nil
	}
	if sha, err := load.Result(); wire.IsServerError(err) {
		return Handshake{}, scriptRefused{err}
	} else if err != nil {
		return Handshake{}, err
	} else if script != nil && sha != script.Digest {
		return Handshake{}, reason.Text("SCRIPT LOAD answered another digest")
	}
	var ok bool
	if found.Clock.Micros, ok = c.Micros(); !ok {
		return Handshake{}, cmp.Or(c.Time.Err(), error(reason.Text("its clock shows an impossible time")))
	}
	return found, nil
}

// Micros returns the server's time by the TIME of the last exchange, in microseconds since 1970.
func (c *Conn) Micros() (int64, bool) {
	micros := c.Time.Val().UnixMicro()
	return micros, c.Time.Err() == nil && micros > 0 && micros <= protocol.MaxMicros
}

// Exchange sends commands in one pipeline and reads their replies. Its error is that of the connection, nil where every
// command has a reply; a server's error stays with its command.
func (c *Conn) Exchange(cmds []redis.Cmder) (err error) {
	defer wire.Recover(&err)
	c.login.renew(func(auth redis.Cmder) { err = c.send(context.Background(), []redis.Cmder{auth}) })
	if err != nil && !wire.IsServerError(err) {
		return err
	}
	err = c.send(context.Background(), cmds)
	var server redis.Error
	if err == nil || errors.As(err, &server) {
		// go-redis returns the first command's error; the connection broke if a later one says so.
		for _, cmd := range cmds {
			if e := cmd.Err(); e != nil && !wire.IsServerError(e) {
				return e
			}
		}
		return nil
	}
	return err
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

// HasNewToken returns whether a streaming credentials provider has given a token that the server has not got.
func (c *Conn) HasNewToken() bool { return c.login.isOutdated() }

// RenewLogin passes AUTH to exchange if there is a new token. exchange returns when the command has its reply or has failed.
func (c *Conn) RenewLogin(exchange func(auth redis.Cmder)) { c.login.renew(exchange) }
