package dial

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/cluster"
	"github.com/redlock/redlock/internal/dialtrace"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/stretchr/testify/require"
)

func newServer(t *testing.T) *peer.Faulty {
	p := peer.NewFaulty("10.0.0.1:6379")
	t.Cleanup(p.Stop)
	return p
}

type noInspection struct{}

func (noInspection) Now() clock.Instant           { return clock.Instant{} }
func (noInspection) Inspection(int) []redis.Cmder { return nil }
func (noInspection) WantsCensus(int, []redis.Cmder, cluster.Location) (cluster.Query, bool) {
	return cluster.Query{}, false
}

func TestAFaultOfAUsersDialerCostsOneTry(t *testing.T) {
	const timeout = 250 * time.Millisecond
	for name, c := range map[string]struct {
		first func(context.Context) error
		err   string
		took  time.Duration
	}{
		"it fails":           {func(context.Context) error { return io.EOF }, "EOF", 0},
		"it panics":          {func(context.Context) error { panic("a bug") }, "a bug", 0},
		"it returns nothing": {func(context.Context) error { return nil }, "neither a connection nor an error", 0},
		"it hangs":           {func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }, "deadline", defaultDialTimeout},
		"its SYN is lost":    {func(ctx context.Context) error { _, err := peer.LoseSYN(ctx, "", ""); return err }, "", timeout},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server, tried, began := newServer(t), new(atomic.Bool), time.Now()
				opts := server.Options()
				opts.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
					if !tried.Swap(true) {
						return nil, c.first(ctx)
					}
					return server.Dial(ctx, network, addr)
				}
				d := New(Config{Route: Route{Options: opts}, Timeout: timeout, Clock: clock.New(), Inspector: noInspection{}})
				defer d.Close(time.Second)
				connect := func() error {
					a := d.Start(ForRequests, 0)
					defer a.Cancel()
					r := <-a.Done()
					r.close()
					return r.Err
				}
				if c.err != "" {
					require.ErrorContains(t, connect(), c.err)
				}
				require.NoError(t, connect())
				require.Equal(t, c.took, time.Since(began))
			})
		})
	}
}

func TestTheTCPConnectOfATLSClientShowsBeforeItsHandshake(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer silent.Close()
	client := redis.NewClient(&redis.Options{Addr: silent.Addr().String(), TLSConfig: new(tls.Config)})
	defer client.Close()
	o := clientOptions(client.Options(), time.Second)

	ctx, cancel := context.WithCancel(t.Context())
	trace := dialtrace.Trace{Patience: time.Hour, OnConnect: cancel}
	_, err = o.Dialer(trace.Attach(ctx), o.Network, o.Addr)
	require.ErrorIs(t, err, context.Canceled)
	require.False(t, trace.IsWaiting())
}

func TestAUsersDialerIsKeptBesideATLSConfig(t *testing.T) {
	own := func(context.Context, string, string) (net.Conn, error) { return nil, io.EOF }
	o := clientOptions(&redis.Options{Dialer: own, TLSConfig: new(tls.Config)}, time.Second)
	_, err := o.Dialer(t.Context(), "", "")
	require.ErrorIs(t, err, io.EOF)
}
