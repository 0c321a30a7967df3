package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/goredis"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/site"
	"github.com/redlock/redlock/internal/voters"
)

// conn is one checked connection to a node. It belongs to the node's goroutine; only close may be called by others.
// It never redials: what is in flight, and in which order, can only be known on one connection.
type conn struct {
	wire   *wire
	client *redis.Client
	pipe   redis.Pipeliner
	time   *redis.TimeCmd // reused by every exchange
	login  *login
}

// ClientOptions turns the options of a user's client into those of our own connection. It connects as the client would, and its
// answers have the node timeout. Nothing is retried, and what belongs to a shared client (hooks, limiter, caches) is left out.
func ClientOptions(user *redis.Options, timeout time.Duration) *redis.Options {
	o := goredis.Connection(user)
	o.Protocol = 2 // our replies look the same in both; RESP3 adds frames that nobody asked for
	o.MaxRetries = -1
	o.DialerRetries = 1
	if o.DialTimeout <= 0 {
		o.DialTimeout = defaultDialTimeout
	}
	o.ReadTimeout, o.WriteTimeout, o.PoolTimeout = timeout, timeout, timeout
	o.ContextTimeoutEnabled = true
	o.PoolSize = 1
	o.ReadBufferSize, o.WriteBufferSize = bufferSize, bufferSize
	o.ConnMaxIdleTime = -1
	o.DisableIdentity = true
	return o
}

// defaultDialTimeout is that of go-redis.
const defaultDialTimeout = 5 * time.Second

// bufferSize is for each direction of a connection: what a hundred requests take.
const bufferSize = 16 << 10

// newConn speaks to the server behind nc for the first time: it authenticates, loads the script, reads the server's clock
// and runs the voters' inspection, all before ctx ends. On an error nc is closed.
func newConn(ctx context.Context, nc net.Conn, opts *redis.Options, script *protocol.Script, now func() clock.Instant,
	inspection []redis.Cmder) (*conn, checked, error) {
	c := wrapConn(nc, opts)
	w := c.wire
	found, err := c.check(ctx, script, now, inspection)
	if err != nil {
		c.close()
		return nil, checked{}, cmp.Or(w.rejection(), missingPassword(w.first, opts, err), misfit(w.first, opts, err), err)
	}
	w.connecting = false
	return c, found, nil
}

// wrapConn returns a connection that logs in with its first commands.
func wrapConn(nc net.Conn, opts *redis.Options) *conn {
	w := &wire{Conn: nc, connecting: true}
	c := &conn{wire: w, client: redis.NewClient(handOver(w, opts)), time: redis.NewTimeCmd(context.Background(), "time")}
	// Closing the client ends this Conn. Its own Close would return the socket to the client, which logs unread replies.
	c.pipe = c.client.Conn().Pipeline()
	return c
}

// missingPassword returns NOAUTH if that is why a first exchange ended with err. Before a login, a server hangs up on an argument above
// 16 KiB, such as our script, and its last replies may be lost. But it has already said NOAUTH to HELLO, which go-redis ignores.
func missingPassword(helloReply string, opts *redis.Options, err error) error {
	hungUp := !isServerError(err) || strings.HasPrefix(err.Error(), "ERR Protocol error")
	if hungUp && opts.Password == "" && strings.HasPrefix(helloReply, "-NOAUTH") {
		return reason.Text("NOAUTH Authentication required.")
	}
	return nil
}

// handOver are options whose only connection is the given one.
func handOver(w *wire, opts *redis.Options) *redis.Options {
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

// checked is what a new connection has shown of its server.
type checked struct {
	clock      voters.Sample
	inspection []redis.Cmder
}

// check fails with the server's own words where it cannot serve us: NOAUTH, NOPERM, LOADING and the like.
func (c *conn) check(ctx context.Context, script *protocol.Script, now func() clock.Instant, inspection []redis.Cmder) (_ checked, err error) {
	defer recoverReply(&err)
	asked := now()
	load := redis.NewStringCmd(ctx, "script", "load", script.Source)
	err = c.send(ctx, append([]redis.Cmder{c.time, load}, inspection...))
	// Where the connection itself was refused no command has an answer; one that the server refused has its own error.
	if err != nil && (!isServerError(err) || errors.Is(c.time.Err(), errUnanswered)) {
		return checked{}, err
	}
	found := checked{clock: voters.Sample{Asked: asked, Heard: now()}, inspection: inspection}
	if sha, err := load.Result(); isServerError(err) {
		return checked{}, scriptRefused{err}
	} else if err != nil {
		return checked{}, err
	} else if sha != script.Digest {
		return checked{}, reason.Text("SCRIPT LOAD answered another digest")
	}
	var ok bool
	if found.clock.Micros, ok = c.micros(); !ok {
		return checked{}, cmp.Or(c.time.Err(), error(reason.Text("its clock shows an impossible time")))
	}
	return found, nil
}

// micros is the server's time by the TIME of the last exchange, in microseconds since 1970.
func (c *conn) micros() (int64, bool) {
	micros := c.time.Val().UnixMicro()
	return micros, c.time.Err() == nil && micros > 0 && micros <= protocol.MaxMicros
}

// exchange sends commands in one pipeline and reads their replies. Its error is that of the connection, nil where every
// command has a reply; a server's error stays with its command.
func (c *conn) exchange(cmds []redis.Cmder) (err error) {
	defer recoverReply(&err)
	c.login.renew(func(auth redis.Cmder) { err = c.send(context.Background(), []redis.Cmder{auth}) })
	if err != nil && !isServerError(err) {
		return err
	}
	err = c.send(context.Background(), cmds)
	var server redis.Error
	if err == nil || errors.As(err, &server) {
		// go-redis returns the first command's error; the connection broke if a later one says so.
		for _, cmd := range cmds {
			if e := cmd.Err(); e != nil && !isServerError(e) {
				return e
			}
		}
		return nil
	}
	return err
}

// errUnanswered marks commands until their reply is read, however their pipeline ends.
const errUnanswered = reason.Text("the connection ended before the reply")

func (c *conn) send(ctx context.Context, cmds []redis.Cmder) error {
	for _, cmd := range cmds {
		cmd.SetErr(errUnanswered)
	}
	if err := c.pipe.BatchProcess(ctx, cmds...); err != nil {
		return err
	}
	_, err := c.pipe.Exec(ctx)
	return err
}

// close ends the connection; safe to call more than once and from any goroutine.
func (c *conn) close() {
	_ = c.wire.Close()
	_ = c.client.Close()
	c.login.close()
}

// isServerError says whether err is an error reply, as opposed to a connection that failed or spoke gibberish.
func isServerError(err error) bool {
	var server redis.Error
	return errors.As(err, &server)
}

func isNoScript(err error) bool {
	return err != nil && strings.HasPrefix(err.Error(), "NOSCRIPT")
}

// isRefusedCall returns whether a server has refused a call of the script, and so all of its requests: it lost the script, or our user may
// not use the key of one of them.
func isRefusedCall(err error) bool {
	return isNoScript(err) || err != nil && strings.HasPrefix(err.Error(), "NOPERM")
}

// isTimeout says whether err means that the server did not answer in time, as opposed to a connection that was cut.
func isTimeout(err error) bool {
	var network net.Error
	return errors.Is(err, context.DeadlineExceeded) || errors.As(err, &network) && network.Timeout()
}

// recoverReply turns a panic below a connection (a parser fed with nonsense, a user's dialer or credentials provider)
// into an error: that node has failed, nothing else has.
func recoverReply(err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("its connection panicked at %s: %v", site.OfPanic(), p)
	}
}
