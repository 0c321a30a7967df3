package dialtrace

import (
	"context"
	"errors"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/stretchr/testify/require"
)

const limit = 5 * time.Second

func traced(t *testing.T) context.Context {
	ctx, cancel := WithTimeout(t.Context(), limit)
	t.Cleanup(cancel)
	return (&Trace{Patience: time.Hour, OnConnect: func() {}}).Attach(ctx)
}

func TestOnlyAWaitForNothingButDNSProlongsATimeout(t *testing.T) {
	lookUp := func(ctx context.Context) { _ = peer.Resolve(ctx, 6*time.Second) }
	hang := func(ctx context.Context) { _ = peer.Resolve(ctx, time.Hour) }
	loseSYN := func(ctx context.Context) { _, _ = peer.LoseSYN(ctx, "", "") }
	connect := func(ctx context.Context) { _ = peer.Connect(ctx, func() error { return nil }) }
	for name, c := range map[string]struct {
		dial func(context.Context)
		by   time.Duration
	}{
		"no lookup":           {loseSYN, 0},
		"a lookup":            {lookUp, 6 * time.Second},
		"two in a row":        {func(ctx context.Context) { lookUp(ctx); lookUp(ctx) }, 12 * time.Second},
		"two at once":         {func(ctx context.Context) { go lookUp(ctx); lookUp(ctx) }, 6 * time.Second},
		"one that never ends": {hang, LongestDNS},
		"beside a lost SYN":   {func(ctx context.Context) { go loseSYN(ctx); hang(ctx) }, 0},
		"beside a connection": {func(ctx context.Context) { connect(ctx); hang(ctx) }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, due := traced(t), time.Now().Add(limit+c.by)
				c.dial(ctx)
				synctest.Wait()
				deadline, _ := ctx.Deadline()
				require.Equal(t, due, deadline)
				<-ctx.Done()
				require.Equal(t, due, time.Now())
				require.Equal(t, context.DeadlineExceeded, ctx.Err())
			})
		})
	}
}

// The dialer and the resolver are Go's own. Only the way to the name server is imitated.
func TestGosDialerWaitsForALookupBeyondItsFirstDeadline(t *testing.T) {
	dial := func(ctx context.Context, lookup time.Duration) error {
		wait := sync.OnceFunc(func() { time.Sleep(lookup) })
		toNameServer := func(context.Context, string, string) (net.Conn, error) {
			wait()
			return nil, errors.New("the lookup has ended by itself")
		}
		d := net.Dialer{Resolver: &net.Resolver{PreferGo: true, Dial: toNameServer}}
		_, err := d.DialContext(ctx, "tcp4", "redis.test.:6379")
		return err
	}
	require.Error(t, dial(t.Context(), 0)) // package net makes its global channels outside the bubble
	synctest.Test(t, func(t *testing.T) {
		require.ErrorContains(t, dial(traced(t), 2*limit), "by itself")
	})
}
