package dial

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/dialtrace"
	"github.com/redlock/redlock/internal/goredis"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/stretchr/testify/require"
)

const nodeTimeout = 250 * time.Millisecond

// connectWith makes one connection, and returns why that has failed.
func connectWith(opts *redis.Options) error {
	d := New(Config{Route: Route{Options: opts}, Timeout: nodeTimeout, Clock: clock.New(), Inspector: noInspection{}})
	defer d.Close(time.Minute)
	a := d.Start(ForRequests, 0)
	defer a.Cancel()
	r := <-a.Done()
	r.close()
	return r.Err
}

// The kernel connects at once, but a starved process learns that late, and in any order.
func TestATryThatWasGivenUpDoesNotCancelThePatientOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, tries := newServer(t), new(atomic.Int32)
		opts := server.Options()
		opts.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			wait := nodeTimeout + time.Millisecond
			if tries.Add(1) == 1 {
				wait = 3 * nodeTimeout
			}
			_ = peer.Connect(ctx, func() error { time.Sleep(wait); return nil })
			if ctx.Err() != nil {
				return nil, ctx.Err()
			}
			return server.Dial(ctx, network, addr)
		}
		require.NoError(t, connectWith(opts), "a cancelled try is chosen")
	})
}

func TestThePausesGrowWhileDNSDoesNotAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opts, lookups := newServer(t).Options(), new(atomic.Int32)
		opts.Dialer = func(ctx context.Context, _, _ string) (net.Conn, error) {
			lookups.Add(1)
			return nil, peer.Resolve(ctx, clock.Forever)
		}
		began := time.Now()
		require.ErrorAs(t, connectWith(opts), new(*net.DNSError))
		require.Equal(t, defaultDialTimeout+dialtrace.LongestDNS, time.Since(began))
		require.InDelta(t, 25, lookups.Load(), 7, "lookups of one dial")
	})
}

// The resolver is Go's own. Its name server is imitated in memory, and never answers.
func TestARepeatedTryAsksDNSItself(t *testing.T) {
	shared := net.DefaultResolver
	defer func() { net.DefaultResolver = shared }()
	queries := make(chan struct{}, 64)
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		queries <- struct{}{}
		<-t.Context().Done()
		return nil, net.ErrClosed
	}}
	client := redis.NewClient(&redis.Options{Addr: "redis.test.:6379", MaintNotificationsConfig: goredis.NoNotifications()})
	defer client.Close()
	o := clientOptions(client.Options(), time.Second)
	for try := range 2 {
		go func() { _, _ = o.Dialer(t.Context(), "tcp4", o.Addr) }()
		select {
		case <-queries:
		case <-time.After(time.Minute):
			require.Fail(t, "it waits for a lost query", "try %d", try)
		}
	}
}
