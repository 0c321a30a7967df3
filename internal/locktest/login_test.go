package locktest

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"
	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/stretchr/testify/require"
)

// tokenStream is a StreamingCredentialsProvider.
type tokenStream struct {
	subscribing, unsubscribing func() // called first, if set

	mu        sync.Mutex // guards the fields below
	token     string
	listeners []auth.CredentialsListener
}

func (s *tokenStream) Subscribe(l auth.CredentialsListener) (auth.Credentials, auth.UnsubscribeFunc, error) {
	if s.subscribing != nil {
		s.subscribing()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.listeners = append(s.listeners, l)
	return auth.NewBasicCredentials("joe", s.token), func() error {
		if s.unsubscribing != nil {
			s.unsubscribing()
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.listeners = slices.DeleteFunc(s.listeners, func(other auth.CredentialsListener) bool { return other == l })
		return nil
	}, nil
}

func (s *tokenStream) issue(token string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.token = token
	for _, l := range s.listeners {
		l.OnError(errors.New("a hiccup"))
		l.OnNext(nil)
		l.OnNext(auth.NewBasicCredentials("joe", token))
	}
}

func (s *tokenStream) subscribers() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.listeners)
}

// wiretap keeps what each open connection to a peer has sent.
type wiretap struct {
	mu   sync.Mutex // guards sent
	sent map[net.Conn]string
}

type tapped struct {
	net.Conn
	tap *wiretap
}

func (w *wiretap) dialer(x *peer.Faulty) func(context.Context, string, string) (net.Conn, error) {
	w.sent = map[net.Conn]string{}
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		nc, err := x.Dial(ctx, network, addr)
		return tapped{nc, w}, err
	}
}

func (c tapped) Write(p []byte) (int, error) {
	c.tap.mu.Lock()
	c.tap.sent[c.Conn] += string(p)
	c.tap.mu.Unlock()
	return c.Conn.Write(p)
}

func (c tapped) Close() error {
	c.tap.mu.Lock()
	delete(c.tap.sent, c.Conn)
	c.tap.mu.Unlock()
	return c.Conn.Close()
}

// saying returns how many open connections have sent a text.
func (w *wiretap) saying(text string) (n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, sent := range w.sent {
		if strings.Contains(sent, text) {
			n++
		}
	}
	return n
}

func streaming(t *testing.T, ps Peers, s *tokenStream) (*Pool, *wiretap) {
	tap := new(wiretap)
	ps[0].Do(func() { ps[0].Raw["auth"] = "+OK\r\n" })
	return poolOf(t, []*redis.Options{{Addr: ps[0].Name, Dialer: tap.dialer(ps[0]), StreamingCredentialsProvider: s}}, WithLogger(nil)), tap
}

func TestEveryConnectionFollowsAStreamOfTokens(t *testing.T) {
	onPeers(t, 1, func(t *testing.T, ps Peers) {
		s := &tokenStream{token: "token-1"}
		mustLock(t, testPool(t, ps))
		p, tap := streaming(t, ps, s)
		l := mustTryLock(t, p, "b")
		waitFor(t, p)
		time.Sleep(time.Second)
		require.Equal(t, 2, tap.saying("token-1"), "for requests, and the subscription")

		s.issue("token-2")
		time.Sleep(5 * time.Second)
		require.Equal(t, 2, tap.saying("token-2"))
		require.Equal(t, 1, ps[0].Count("auth"))
		require.Zero(t, p.Stats().Nodes[0].Reconnects)
		require.NoError(t, l.Extend(bg))
		_, err := p.Inspect(bg, "b")
		require.NoError(t, err)
		synctest.Wait()
		require.Equal(t, 2, s.subscribers())

		require.NoError(t, p.Close())
		require.Zero(t, s.subscribers())
	})
}

func TestARefusedTokenCostsNoLockAndIsSentAgain(t *testing.T) {
	onPeers(t, 1, func(t *testing.T, ps Peers) {
		s := &tokenStream{token: "token-1"}
		p, _ := streaming(t, ps, s)
		l := mustTryLock(t, p, "a")
		ps[0].Do(func() { ps[0].Errs["auth"] = "WRONGPASS invalid username-password pair" })
		s.issue("token-2")
		time.Sleep(4 * time.Second)
		require.NoError(t, l.Extend(bg))
		ps[0].Do(func() { delete(ps[0].Errs, "auth") })
		time.Sleep(20 * time.Second)
		require.Equal(t, 2, ps[0].Count("auth"))
	})
}

func TestADialThatFailsUnsubscribes(t *testing.T) {
	onPeers(t, 1, func(t *testing.T, ps Peers) {
		s := &tokenStream{token: "token-1"}
		ps[0].Errs["hello"], ps[0].Errs["auth"] = "ERR unknown command", "WRONGPASS token-1"
		p, _ := streaming(t, ps, s)
		_, err := p.TryLock(bg, "a")
		require.ErrorContains(t, err, "WRONGPASS ***")
		time.Sleep(3 * time.Second)
		synctest.Wait()
		require.Zero(t, s.subscribers())
	})
}

func TestUnsubscribingThatHangsHoldsUpNobodyAndDoesNotPileUp(t *testing.T) {
	onPeers(t, 1, func(t *testing.T, ps Peers) {
		hang := make(chan struct{})
		s := &tokenStream{token: "token-1", unsubscribing: func() { <-hang }}
		p, _ := streaming(t, ps, s)
		l := mustTryLock(t, p, "a")
		ps[0].Cut()
		require.NoError(t, l.Extend(bg))
		ps[0].Do(func() { ps[0].Errs["script load"] = "LOADING" })
		ps[0].Cut()
		time.Sleep(25 * time.Second)
		require.LessOrEqual(t, s.subscribers(), 66)
		close(hang)
		ps[0].Do(func() { delete(ps[0].Errs, "script load") })
		time.Sleep(time.Second)
		mustTryLock(t, p, "b")
	})
}

// callbacks put a function into each place where a client has one.
var callbacks = map[string]func(o *redis.Options, f func(context.Context) error){
	"CredentialsProviderContext": func(o *redis.Options, f func(context.Context) error) {
		o.CredentialsProviderContext = func(ctx context.Context) (string, string, error) { return "joe", "secret", f(ctx) }
	},
	"CredentialsProvider": func(o *redis.Options, f func(context.Context) error) {
		o.CredentialsProvider = func() (string, string) { _ = f(bg); return "joe", "secret" }
	},
	"StreamingCredentialsProvider": func(o *redis.Options, f func(context.Context) error) {
		o.StreamingCredentialsProvider = &tokenStream{token: "secret", subscribing: func() { _ = f(bg) }}
	},
	"Dialer": func(o *redis.Options, f func(context.Context) error) {
		dial := o.Dialer
		o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if err := f(ctx); err != nil {
				return nil, err
			}
			return dial(ctx, network, addr)
		}
	},
	"OnConnect": func(o *redis.Options, f func(context.Context) error) {
		o.OnConnect = func(ctx context.Context, _ *redis.Conn) error { return f(ctx) }
	},
	"a handshake in the first write, as of TLS": func(o *redis.Options, f func(context.Context) error) {
		dial := o.Dialer
		o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			nc, err := dial(ctx, network, addr)
			return shaking{nc, sync.OnceFunc(func() { _ = f(bg) })}, err
		}
	},
}

type shaking struct {
	net.Conn
	handshake func()
}

func (c shaking) Write(p []byte) (int, error) {
	c.handshake()
	return c.Conn.Write(p)
}

func TestACallbackThatHangsIsCalledAgain(t *testing.T) {
	for name, install := range callbacks {
		for manner, heeds := range map[string]bool{"heeds its ctx": true, "ignores it": false} {
			runOnPeers(t, name+"/"+manner, 1, func(t *testing.T, ps Peers) {
				var calls atomic.Int32
				release, nodes := make(chan struct{}), ClientOptions(ps)
				install(nodes[0], func(ctx context.Context) error {
					if !heeds {
						ctx = bg
					}
					if calls.Add(1) > 3 {
						return nil
					}
					select {
					case <-ctx.Done():
					case <-release:
					}
					return ctx.Err()
				})
				p := poolOf(t, nodes, WithLogger(nil))
				_, err := lockWithin(p, 30*time.Second)
				close(release)
				require.NoError(t, err)

				// What the late calls have made is not kept.
				require.NoError(t, p.Close())
				synctest.Wait()
				ps[0].Do(func() { require.Zero(t, ps[0].Connections()) })
				if s, ok := nodes[0].StreamingCredentialsProvider.(*tokenStream); ok {
					require.Zero(t, s.subscribers())
				}
			})
		}
	}
}

func TestCallbacksThatAlwaysHangAreCalledEverMoreRarely(t *testing.T) {
	inBubbles(t, callbacks, func(t *testing.T, name string, install func(*redis.Options, func(context.Context) error)) {
		var calls atomic.Int32
		release, nodes := make(chan struct{}), ClientOptions(NewPeers(t, 1))
		defer close(release)
		install(nodes[0], func(context.Context) error { calls.Add(1); <-release; return nil })
		p := poolOf(t, nodes, WithLogger(nil))
		for range 20 {
			requireNoQuorum(t, p, "a")
			time.Sleep(restAfter / 2)
		}
		if strings.Contains(name, "Credentials") {
			require.Contains(t, p.Stats().Nodes[0].Down, "credentials provider does not answer")
		}
		require.LessOrEqual(t, calls.Load(), int32(16))
		start := time.Now()
		require.NoError(t, p.Close())
		require.LessOrEqual(t, time.Since(start), time.Second)
	})
}

func TestAProviderMayTakeLongerThanTheDialTimeout(t *testing.T) {
	onPeers(t, 1, func(t *testing.T, ps Peers) {
		nodes := ClientOptions(ps)
		callbacks["CredentialsProviderContext"](nodes[0], func(ctx context.Context) error {
			select {
			case <-ctx.Done():
			case <-time.After(12 * time.Second):
			}
			return ctx.Err()
		})
		_, err := lockWithin(poolOf(t, nodes, WithLogger(nil)), 15*time.Second)
		require.NoError(t, err)
	})
}

func TestAServerOfTheWrongKindSaysWhatToGive(t *testing.T) {
	type fault struct {
		spoil func(*peer.Faulty)
		says  string
	}
	refuses := func(text string) fault {
		return fault{func(x *peer.Faulty) { x.Errs["script load"] = text }, "it has no SCRIPT LOAD, so it is a proxy.*give the address"}
	}
	inBubbles(t, map[string]fault{
		"Sentinel": {func(x *peer.Faulty) {
			x.Raw["hello"] = "*2\r\n$4\r\nmode\r\n$8\r\nsentinel\r\n"
			x.Errs["time"], x.Errs["script load"] = "ERR unknown command 'time'", "ERR unknown command 'script'"
		}, `it is a Sentinel.*redis\+sentinel://.*NewFailoverClient`},
		"unknown":            refuses("ERR unknown command 'script', with args beginning with: 'load' "),
		"unsupported":        refuses("unsupported command 'script'"),
		"not allowed":        refuses("ERR handle request, command 'SCRIPT' is not allowed"),
		"hangs up on SCRIPT": {func(x *peer.Faulty) { x.Drop = "script load" }, "hung up on the first commands.*proxy without SCRIPT, give"},
		"hangs up on HELLO":  {func(x *peer.Faulty) { x.Drop = "hello" }, "hung up without a reply.*rediss://.*proxy without SCRIPT, give"},
		"an ACL is no proxy": {func(x *peer.Faulty) { x.Errs["script load"] = "NOPERM command not allowed" }, `6379\W+NOPERM`},
	}, func(t *testing.T, _ string, f fault) {
		ps := NewPeers(t, 1)
		spoilt := func(ctx context.Context, network, addr string) (net.Conn, error) {
			ps.locked(f.spoil)
			return ps[0].Dial(ctx, network, addr)
		}
		_, err := poolOf(t, []*redis.Options{{Addr: ps[0].Name, Dialer: spoilt}}, WithLogger(nil)).TryLock(bg, "a")
		require.Regexp(t, f.says, err)
	})
}

func TestASessionSendsANewTokenBeforeItsCommands(t *testing.T) {
	onPeers(t, 1, func(t *testing.T, ps Peers) {
		s, nodes := &tokenStream{token: "token-1"}, ClientOptions(ps)
		ps[0].Raw["auth"] = "+OK\r\n"
		var armed atomic.Bool
		nodes[0].StreamingCredentialsProvider = s
		nodes[0].OnConnect = func(context.Context, *redis.Conn) error {
			if armed.Swap(false) {
				s.issue("token-2")
			}
			return nil
		}
		p := poolOf(t, nodes, WithLogger(nil))
		warm(t, p)
		armed.Store(true)
		_, err := p.Inspect(bg, "a")
		require.NoError(t, err)
		time.Sleep(2 * time.Second)
		require.Equal(t, 2, ps[0].Count("auth"), "the session, and the connection for requests")
	})
}

func TestACallbackOfAClusterClientThatHangsIsCalledAgain(t *testing.T) {
	for _, kind := range []string{"cluster", "ClusterSlots"} {
		for name, install := range map[string]func(hang func()) any{
			"NewClient": func(hang func()) any {
				return func(o *redis.Options) *redis.Client { hang(); return redis.NewClient(o) }
			},
			"OnConnect": func(hang func()) any {
				return func(context.Context, *redis.Conn) error { hang(); return nil }
			},
			"StreamingCredentialsProvider": func(hang func()) any { return &tokenStream{token: "secret", subscribing: hang} },
		} {
			runInBubble(t, kind+"/"+name, func(t *testing.T) {
				var calls atomic.Int32
				release := make(chan struct{})
				defer close(release)
				toMaster, _ := clientKinds[kind].connect(t, fields{name: install(func() {
					if calls.Add(1) <= 2 {
						<-release
					}
				})})
				require.Contains(t, toMaster, "hello")
			})
		}
	}
}
