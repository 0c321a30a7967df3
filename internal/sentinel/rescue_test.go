package sentinel

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

// A node makes short tries beside its first one.
func TestASlowDialIsNotTakenForAFrozenSentinel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := OfClient(&redis.Options{DialTimeout: 5 * time.Second, Dialer: func(ctx context.Context, _, _ string) (net.Conn, error) {
			if _, dropped := ctx.(spent); dropped {
				t.Error("the Sentinel was dropped")
			}
			select {
			case <-time.After(4 * time.Second):
				return nil, nil
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}})
		first := make(chan error, 1)
		go func() {
			_, err := o.Dialer(t.Context(), "", "")
			first <- err
		}()
		for len(first) == 0 {
			ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
			_, _ = o.Dialer(ctx, "", "")
			cancel()
		}
		require.NoError(t, <-first)
	})
}
