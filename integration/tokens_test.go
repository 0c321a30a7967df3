package integration_test

import (
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"
	"github.com/stretchr/testify/require"
)

// accounts is a StreamingCredentialsProvider whose users have their name as their password.
type accounts struct {
	mu        sync.Mutex // guards the fields below
	user      string
	listeners map[auth.CredentialsListener]bool
}

func (a *accounts) Subscribe(l auth.CredentialsListener) (auth.Credentials, auth.UnsubscribeFunc, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.listeners[l] = true
	return auth.NewBasicCredentials(a.user, a.user), func() error {
		a.mu.Lock()
		defer a.mu.Unlock()
		delete(a.listeners, l)
		return nil
	}, nil
}

func (a *accounts) switchTo(user string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.user = user
	for l := range a.listeners {
		l.OnNext(auth.NewBasicCredentials(user, user))
	}
}

func TestALockOutlivesTheTokenItWasTakenWith(t *testing.T) {
	onReal(t, func(t *testing.T, r *rig) {
		users := func(command ...any) {
			for _, s := range r.All() {
				require.NoError(t, s.Client().Do(bg, append([]any{"acl"}, command...)...).Err())
			}
		}
		for _, user := range []string{"earlier", "later"} {
			users("setuser", user, "on", ">"+user, "~*", "+@all")
			defer users("deluser", user)
		}
		stream := &accounts{user: "earlier", listeners: map[auth.CredentialsListener]bool{}}
		p := r.poolOn(r.clients(func(int) redis.Options { return redis.Options{StreamingCredentialsProvider: stream} }))
		warm(t, p)
		l := mustLock(t, p)
		stream.switchTo("later")
		for _, s := range r.All() {
			eventually(t, 5*time.Second, "the connection has the new user", func() error {
				return contains(s.Client().ClientList(bg).Val(), "user=later")
			})
		}
		users("deluser", "earlier")
		succeeds(t, l.Extend(bg))
		succeeds(t, l.Unlock(bg))
	})
}
