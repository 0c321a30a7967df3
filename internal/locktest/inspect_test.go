package locktest

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	. "github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

func TestALookAtNodesWhoseDialersHangEnds(t *testing.T) {
	bubble(t, func(t *testing.T) {
		hang := make(chan struct{})
		defer close(hang)
		p := dialedBy(t, NewPeers(t, 3), func(int) redis.Options {
			return redis.Options{Dialer: func(context.Context, string, string) (net.Conn, error) {
				<-hang
				return nil, errors.New("at last")
			}}
		})
		ctx := timeout(t, time.Hour)
		start := time.Now()
		_, err := p.Inspect(ctx, "a")
		require.ErrorIs(t, err, ErrNoQuorum)
		require.LessOrEqual(t, time.Since(start), 6*time.Second, "the dial timeout")
	})
}

func TestALookMayBeEndedAtAnyTime(t *testing.T) { // for the race detector
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		ps.delay(10 * time.Millisecond)
		ps.fail("pttl", "NOPERM")
		p := testPool(t, ps)
		for d := range 20 {
			ctx, cancel := context.WithTimeout(bg, time.Duration(d)*5*time.Millisecond)
			_, err := p.Inspect(ctx, "a")
			require.ErrorIs(t, err, ErrNoQuorum, "these servers refuse PTTL")
			cancel()
		}
	})
}
