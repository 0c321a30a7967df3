package goredis

import (
	"context"
	"crypto/tls"
	"net"
	"reflect"
	"sync"

	"github.com/redis/go-redis/v9"
)

// Dialer returns a dialer that uses TLS unless config is nil. It differs from that of go-redis in
// two ways. It heeds its ctx during the TLS handshake, which v9.21 does not. And each call sends its
// own DNS queries: a shared resolver would make it wait for an earlier call's, which may be lost.
func Dialer(config *tls.Config) func(ctx context.Context, network, addr string) (net.Conn, error) {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		d := &net.Dialer{Resolver: new(net.Resolver)}
		if r := net.DefaultResolver; r != nil {
			d.Resolver = &net.Resolver{PreferGo: r.PreferGo, StrictErrors: r.StrictErrors, Dial: r.Dial}
		}
		if config == nil {
			return d.DialContext(ctx, network, addr)
		}
		return (&tls.Dialer{NetDialer: d, Config: config}).DialContext(ctx, network, addr)
	}
}

// ReplaceDefaultDialer puts Dialer in the place of go-redis's own, and keeps a user's.
func ReplaceDefaultDialer(o *redis.Options) {
	if reflect.ValueOf(o.Dialer).Pointer() == defaultDialer() {
		o.Dialer = Dialer(o.TLSConfig)
	}
}

// defaultDialer returns the address of the code of a new client's dialer. A client's options do not
// say who has set it.
var defaultDialer = sync.OnceValue(func() uintptr {
	c := redis.NewClient(bare())
	defer c.Close()
	return reflect.ValueOf(c.Options().Dialer).Pointer()
})
