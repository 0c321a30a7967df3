package goredis

import (
	"context"
	"reflect"
	"strings"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/reason"
)

// Client is the options of a user's client. Either Server or Cluster is set. All wrappers of a
// client give an equal value.
type Client struct {
	Server  *redis.Options // also of a failover client
	Cluster *redis.ClusterOptions
}

// maxWrappers ends the search in a wrapper that contains itself.
const maxWrappers = 32

const (
	errNil = reason.Text("nil")
	// A Ring keeps each lock on one shard, which no pool over its servers is sure to ask.
	errRing    = reason.Text("a Ring: use one server instead. That does not exclude the Ring's locks, so deploy twice, first with both locks; see docs/migration.md#other-clients-and-habits")
	forTesting = "in a test, give the pool the clients of redlocktest.Start"
)

// Unwrap returns the options of c, or of the client that c embeds at any depth. Its error completes
// the sentence "the client is ...".
func Unwrap(c redis.UniversalClient) (Client, error) {
	v := reflect.ValueOf(c)
	if c == nil || v.Kind() == reflect.Pointer && v.IsNil() {
		return Client{}, errNil
	}
	for range maxWrappers {
		found, err := optionsOf(v)
		switch {
		case err == errRing:
			return Client{}, err
		case err != nil:
			return Client{}, reason.Format("a %T whose embedded client is nil: set it, or, %s", c, forTesting)
		case found.mayBeMock() && isMock(c):
			return Client{}, reason.Text("a mock of redismock, which cannot answer a pool's own connections: " + forTesting)
		case found != Client{}:
			return found, nil
		}
		inner := embeddedClients(reflect.Indirect(v))
		if len(inner) != 1 {
			break
		}
		v = inner[0]
	}
	return Client{}, reason.Format("a %T, which cannot be a node: give a *redis.Client, a *redis.ClusterClient, or a struct that embeds exactly one", c)
}

// optionsOf calls v's method Options. It returns the zero Client if there is none, errNil if a nil
// is in the way, and errRing.
func optionsOf(v reflect.Value) (found Client, err error) {
	defer func() {
		if recover() != nil { // the method was promoted through a nil pointer
			err = errNil
		}
	}()
	switch {
	case !reflect.Indirect(v).IsValid():
		return Client{}, errNil
	case v.Kind() == reflect.Pointer:
		// Package reflect calls no method behind an embedded type whose name is unexported.
		v = reflect.NewAt(v.Type().Elem(), v.UnsafePointer())
	case !v.CanInterface():
		return Client{}, nil
	}
	switch c := v.Interface().(type) {
	case interface{ Options() *redis.Options }:
		found.Server = c.Options()
	case interface{ Options() *redis.ClusterOptions }:
		found.Cluster = c.Options()
	case interface{ Options() *redis.RingOptions }:
		return Client{}, errRing
	}
	return found, nil
}

// embeddedClients returns the values of v's embedded fields that have the commands of Redis. A
// named field may be any other client.
func embeddedClients(v reflect.Value) (clients []reflect.Value) {
	commands := reflect.TypeFor[interface{ Pipeline() redis.Pipeliner }]()
	for i := 0; v.Kind() == reflect.Struct && i < v.NumField(); i++ {
		switch f := v.Type().Field(i); {
		case !f.Anonymous, !f.Type.Implements(commands) && !reflect.PointerTo(f.Type).Implements(commands):
		case f.Type.Kind() == reflect.Interface:
			clients = append(clients, v.Field(i).Elem())
		default:
			clients = append(clients, v.Field(i))
		}
	}
	return clients
}

// mayBeMock returns whether c has the options of github.com/go-redis/redismock: no retries, and no
// address of its own. A pool would lock on whatever listens at the default address.
func (c Client) mayBeMock() bool {
	return c.Server != nil && c.Server.MaxRetries <= 0 && c.Server.Addr == "localhost:6379" ||
		c.Cluster != nil && c.Cluster.MaxRedirects <= 0 && len(c.Cluster.Addrs) == 0 && c.Cluster.ClusterSlots == nil
}

// isMock gives c a command whose ctx has ended. A real client sends nothing, and redismock
// complains of an unexpected call.
func isMock(c redis.UniversalClient) bool {
	defer func() { _ = recover() }() // a wrapper may have nothing but options
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	err := c.Process(ctx, redis.NewCmd(ctx, "redlock-is-this-a-mock"))
	return err != nil && strings.Contains(err.Error(), "call to cmd")
}
