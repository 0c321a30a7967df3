package dial

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"
	"github.com/redlock/redlock/internal/node/wire"
	"github.com/redlock/redlock/internal/reason"
)

// go-redis gets a fixed user name and password for each connection, never a provider: given a
// streaming one, it would send AUTH on a connection whose replies we read. We pass new tokens on
// ourselves.
//
//	the connection for requests   sends AUTH in its window, within a second
//	a session                     sends AUTH before its next commands
//	a subscription                connects again, since RESP2 allows no AUTH while subscribed

const (
	// slowestProvider is how long the first call of a dial may take, unless the dial timeout is
	// longer. Other calls run beside it.
	slowestProvider = time.Minute
	// refusedTokenPause is the wait before a token is sent again. A server that refuses one keeps
	// the earlier login.
	refusedTokenPause = 5 * time.Second
	// unsubscribeWait is how long a closing connection waits for the provider to let go.
	unsubscribeWait = 10 * time.Millisecond
)

const errNoCredentials = reason.Text("its credentials provider does not answer")

// account is a user name and a password.
type account struct{ user, password string }

// login is one connection's subscription to a StreamingCredentialsProvider. A nil login is that of
// fixed credentials.
type login struct {
	latest atomic.Pointer[account] // written by the provider
	end    func()                  // unsubscribes, once

	// Only for the owner of the connection.
	accepted account
	retryAt  time.Time
}

// ticket is what one connection is made with.
type ticket struct {
	opts *redis.Options // with a user name and a password instead of a provider
	*login
}

func hasProvider(o *redis.Options) bool {
	return o.StreamingCredentialsProvider != nil || o.CredentialsProviderContext != nil || o.CredentialsProvider != nil
}

// credentials asks the provider of opts, if there is one. The caller closes the ticket.
func credentials(ctx context.Context, opts *redis.Options, s *hungCalls) (_ ticket, err error) {
	defer wire.Recover(&err)
	o := *opts
	var l *login
	switch {
	case o.StreamingCredentialsProvider != nil:
		if l, err = subscribeTo(o.StreamingCredentialsProvider, s); err == nil {
			o.Username, o.Password = l.accepted.user, l.accepted.password
		}
	case o.CredentialsProviderContext != nil:
		o.Username, o.Password, err = o.CredentialsProviderContext(ctx)
	case o.CredentialsProvider != nil:
		o.Username, o.Password = o.CredentialsProvider()
	}
	switch {
	case err != nil && ctx.Err() != nil:
		return ticket{}, errNoCredentials
	case err != nil:
		return ticket{}, "its credentials provider failed: " + reason.OfCallback(err.Error())
	}
	o.StreamingCredentialsProvider, o.CredentialsProviderContext, o.CredentialsProvider = nil, nil, nil
	return ticket{&o, l}, nil
}

func subscribeTo(provider auth.StreamingCredentialsProvider, s *hungCalls) (*login, error) {
	if s.areTooMany() {
		return nil, reason.Text("too many earlier calls have not returned")
	}
	l := new(login)
	first, unsubscribe, err := provider.Subscribe(l)
	if err != nil {
		return nil, err
	}
	l.end = sync.OnceFunc(func() { s.run(unsubscribe, unsubscribeWait) })
	l.latest.CompareAndSwap(nil, accountOf(first)) // OnNext may have come first
	latest := l.latest.Load()
	if latest == nil {
		l.close()
		return nil, reason.Text("it gave no credentials")
	}
	l.accepted = *latest
	return l, nil
}

// accountOf returns nil if c is nil, or panics.
func accountOf(c auth.Credentials) *account {
	defer func() { _ = recover() }()
	user, password := c.BasicAuth()
	return &account{user, password}
}

// OnNext takes a new token. It never blocks.
func (l *login) OnNext(c auth.Credentials) {
	if a := accountOf(c); a != nil {
		l.latest.Store(a)
	}
}

// OnError changes nothing: the connection serves for as long as the server lets it, and the next
// one subscribes anew.
func (l *login) OnError(error) {}

// isOutdated returns whether there is a token to send.
func (l *login) isOutdated() bool {
	return l != nil && *l.latest.Load() != l.accepted && !time.Now().Before(l.retryAt)
}

// renew sends the latest token by exchange, unless the server has it.
func (l *login) renew(exchange func(redis.Cmder)) {
	if !l.isOutdated() {
		return
	}
	a := *l.latest.Load()
	cmd := redis.NewCmd(context.Background(), "auth", a.user, a.password)
	if a.user == "" {
		cmd = redis.NewCmd(context.Background(), "auth", a.password)
	}
	if exchange(cmd); cmd.Err() == nil {
		l.accepted = a
	} else {
		l.retryAt = time.Now().Add(refusedTokenPause)
	}
}

func (l *login) close() {
	if l != nil {
		l.end()
	}
}
