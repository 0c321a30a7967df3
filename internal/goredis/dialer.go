package goredis

import (
	"crypto/tls"
	"reflect"
	"runtime"
	"strings"

	"github.com/redis/go-redis/v9"
)

// HeedContext replaces the default TLS dialer of go-redis by an equal one that uses its ctx. That
// of v9.21 ignores it, so it can neither be cancelled nor show that a SYN was lost.
func HeedContext(o *redis.Options) {
	if o.TLSConfig != nil && isDefaultDialer(o.Dialer) {
		o.Dialer = (&tls.Dialer{Config: o.TLSConfig}).DialContext
	}
}

// isDefaultDialer goes by the function's name, because a client's options do not say who has set
// it. The compiler may have put the name of the caller of NewDialer in between.
func isDefaultDialer(dialer any) bool {
	name := runtime.FuncForPC(reflect.ValueOf(dialer).Pointer()).Name()
	return strings.HasPrefix(name, reflect.TypeFor[redis.Options]().PkgPath()+".") && strings.Contains(name, ".NewDialer.")
}
