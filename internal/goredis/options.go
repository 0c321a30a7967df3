// Package goredis reads the clients of every supported version of go-redis. Options are found by
// name, since older versions lack some.
package goredis

import (
	"reflect"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
)

// connectionFields decide how a client reaches a server and logs in. All others are left out,
// including those of future versions: they are for retries, pools, caches and metrics, and some
// make a client send commands or dial by itself.
var connectionFields = []string{
	"Network", "Addr", "Dialer", "DialTimeout", "TLSConfig", "DB", "ClientName", "OnConnect",
	"Username", "Password", "AuthEmptyPassword", "CredentialsProvider", "CredentialsProviderContext", "StreamingCredentialsProvider",
}

// Connection returns the options of a client that connects as that of from does, and does nothing
// unasked.
func Connection[O redis.Options | redis.FailoverOptions | redis.ClusterOptions](from *O) *redis.Options {
	o := bare()
	for _, name := range connectionFields {
		set(o, name, field(from, name))
	}
	return o
}

// SentinelLogin returns the options of a client that logs in to the Sentinels of from. They have no
// address.
func SentinelLogin(from *redis.FailoverOptions) *redis.Options {
	o := bare()
	o.Username, o.Password = from.SentinelUsername, from.SentinelPassword
	set(o, "AuthEmptyPassword", field(from, "SentinelAuthEmptyPassword"))
	return o
}

// NoNotifications turns maintenance notifications off. Otherwise redis.NewClient waits for a DNS
// lookup of Addr; v9.21 does so unless the endpoint type is given too.
func NoNotifications() *maintnotifications.Config {
	return &maintnotifications.Config{Mode: maintnotifications.ModeDisabled, EndpointType: maintnotifications.EndpointTypeNone}
}

// bare turns off what go-redis has by default: notifications, a second pool for pipelines, and the
// process-wide metrics.
func bare() *redis.Options {
	o := &redis.Options{MaintNotificationsConfig: NoNotifications()}
	set(o, "PipelinePoolSize", reflect.ValueOf(-1))
	set(o, "OTelRecorder", reflect.ValueOf(noMetrics{}))
	return o
}

// field returns the zero Value if options has no such field.
func field(options any, name string) reflect.Value {
	return reflect.ValueOf(options).Elem().FieldByName(name)
}

// set does nothing unless both the field and the value exist, and fit: a later version may add
// methods to an interface.
func set(o *redis.Options, name string, value reflect.Value) {
	if f := field(o, name); f.IsValid() && value.IsValid() && value.Type().AssignableTo(f.Type()) {
		f.Set(value)
	}
}
