package goredis

import (
	"context"
	"crypto/tls"
	"net"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

func TestADialerThatWasMadeForTLSKeepsIt(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	secure := redis.NewClient(&redis.Options{Addr: l.Addr().String(), TLSConfig: new(tls.Config), MaintNotificationsConfig: NoNotifications()})
	defer secure.Close()

	borrowed := &redis.Options{Dialer: secure.Options().Dialer}
	ReplaceDefaultDialer(borrowed)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go func() {
		if c, err := l.Accept(); err == nil {
			_, _ = c.Read(make([]byte, 1))
			cancel() // the handshake has begun
			<-t.Context().Done()
			_ = c.Close()
		}
	}()
	_, err = borrowed.Dialer(ctx, "tcp", l.Addr().String())
	require.ErrorIs(t, err, context.Canceled, "a password would be sent in clear text")
}
