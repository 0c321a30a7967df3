package locktest

import (
	"context"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/scenario"
	"github.com/stretchr/testify/require"
)

type brokenError struct{}

func (brokenError) Error() string { panic("a bug") }

type brokenConn struct{ net.Conn }

func (brokenConn) Close() error { panic("a bug") }

// A node whose client has a broken callback has no vote and says why. Nobody else notices.
func TestAPanicOfAClientsCallbackCostsItsNodeAlone(t *testing.T) {
	dialer := func(nc net.Conn, err error) func(*redis.Options) {
		return func(o *redis.Options) {
			o.Dialer = func(context.Context, string, string) (net.Conn, error) { return nc, err }
		}
	}
	for name, spoil := range map[string]func(*redis.Options){
		"dialer": func(o *redis.Options) {
			o.Dialer = func(context.Context, string, string) (net.Conn, error) { panic("a bug") }
		},
		"dialer that forgets the rest": dialer(nil, nil),
		"dialer's error":               dialer(nil, brokenError{}),
		"connection":                   dialer(brokenConn{}, nil),
		"credentials":                  func(o *redis.Options) { o.CredentialsProvider = func() (string, string) { panic("a bug") } },
		"credentials with a ctx": func(o *redis.Options) {
			o.CredentialsProviderContext = func(context.Context) (string, string, error) { panic("a bug") }
		},
		"OnConnect": func(o *redis.Options) { o.OnConnect = func(context.Context, *redis.Conn) error { panic("a bug") } },
	} {
		runOnPeers(t, name, 3, func(t *testing.T, ps Peers) {
			nodes := ClientOptions(ps)
			spoil(nodes[0])
			p := poolOf(t, nodes)
			l := mustLock(t, p)
			synctest.Wait()
			require.Regexp(t, "a bug|neither a connection|nil pointer", p.Stats().Nodes[0].Down)
			ps[1:].setFor("lock:b", "another's", 5*time.Second)
			lockAndUnlock(t, p, "b") // who waits subscribes, by connections of their own
			require.NoError(t, l.Unlock(bg))
		})
	}
}

func TestADialerThatPanicsIsAFailedNode(t *testing.T) {
	bubble(t, func(t *testing.T) {
		dial := func(context.Context, string, string) (net.Conn, error) { panic("a bug of the user's") }
		p := poolOf(t, []*redis.Options{{Addr: "10.0.0.1:6379", Dialer: dial}})
		_, err := p.TryLock(bg, "a")
		require.ErrorIs(t, err, ErrNoQuorum)
		require.ErrorContains(t, err, "a bug of the user's")
	})
}

// brokenHandler is a log handler that panics where it is told to.
type brokenHandler struct {
	slog.Handler
	enabled bool
}

func (brokenHandler) Handle(context.Context, slog.Record) error { panic("a bug") }

func (h brokenHandler) Enabled(context.Context, slog.Level) bool {
	if !h.enabled {
		panic("a bug")
	}
	return true
}

func TestAPanicOfAnObserverOrLoggerIsToldOnceAndHarmsNobody(t *testing.T) {
	for name, opts := range map[string]func(*scenario.Recorder) []Option{
		"observer": func(r *scenario.Recorder) []Option {
			o := r.Observer()
			o.Acquired = func(Event) { panic("a bug") }
			return []Option{WithObserver(o), WithLogger(nil)}
		},
		"handler": func(r *scenario.Recorder) []Option {
			return []Option{WithObserver(r.Observer()), WithLogger(slog.New(brokenHandler{enabled: true}))}
		},
		"handler that is asked": func(r *scenario.Recorder) []Option {
			return []Option{WithObserver(r.Observer()), WithLogger(slog.New(brokenHandler{}))}
		},
	} {
		runInBubble(t, name, func(t *testing.T) {
			var r scenario.Recorder
			p := testPool(t, NewPeers(t, 3), opts(&r)...)
			for range 10 {
				lockAndUnlock(t, p, "a")
				time.Sleep(time.Second)
			}
			require.Len(t, r.Of("released"), 10)
			require.Len(t, r.Of("warning"), 1)
			require.ErrorContains(t, r.Of("warning")[0].Err, "panic_test.go:")
			require.ErrorContains(t, r.Of("warning")[0].Err, "a bug")
		})
	}
}
