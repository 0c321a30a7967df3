package goredis

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"sync"
	"unsafe"

	"github.com/redis/go-redis/v9"
)

// Dialer returns a dialer that uses TLS unless config is nil. Unlike that of go-redis, each call
// sends its own DNS queries: a shared resolver would make it wait for an earlier call's, which may
// be lost.
func Dialer(config *tls.Config) func(ctx context.Context, network, addr string) (net.Conn, error) {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		r := cmp.Or(net.DefaultResolver, new(net.Resolver))
		d := &net.Dialer{Resolver: &net.Resolver{PreferGo: r.PreferGo, StrictErrors: r.StrictErrors, Dial: r.Dial}}
		if config == nil {
			return d.DialContext(ctx, network, addr)
		}
		return (&tls.Dialer{NetDialer: d, Config: withCheapKeyShare(config)}).DialContext(ctx, network, addr)
	}
}

// ReplaceDefaultDialer puts Dialer in the place of go-redis's own, and keeps a user's. A default
// dialer may have been taken from another client, and then brings that client's TLSConfig.
func ReplaceDefaultDialer(o *redis.Options) {
	if HasDefaultDialer(o) {
		o.Dialer = Dialer(cmp.Or(o.TLSConfig, dialerOf(o).options.TLSConfig))
	}
}

// HasDefaultDialer returns whether o has go-redis's own dialer.
func HasDefaultDialer(o *redis.Options) bool {
	d := dialerOf(o)
	return d != nil && d.code == defaultCode()
}

// closure is the value behind go-redis's default dialer. A client's options do not say who has set
// their dialer, nor for which options it was made.
type closure struct {
	code    uintptr
	options *redis.Options // may be read only if code is defaultCode
}

func dialerOf(o *redis.Options) *closure { return *(**closure)(unsafe.Pointer(&o.Dialer)) }

// defaultCode returns the code of a new client's dialer. It returns 0, so that no dialer is
// replaced, if a version of go-redis has another kind of closure.
var defaultCode = sync.OnceValue(func() uintptr {
	c := redis.NewClient(bare())
	defer c.Close()
	if d := dialerOf(c.Options()); d.options == c.Options() {
		return d.code
	}
	return 0
})
