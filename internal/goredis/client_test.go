package goredis

import (
	"context"
	"net"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

type (
	wrapper   struct{ redis.UniversalClient }
	universal interface{ redis.UniversalClient }
)

// describing has its options from elsewhere than an embedded client.
type describing struct {
	redis.UniversalClient
	options *redis.Options
}

func (d describing) Options() *redis.Options { return d.options }

// newClient returns a client that the test never lets connect.
func newClient(t *testing.T) *redis.Client {
	c := redis.NewClient(&redis.Options{Addr: "127.0.0.1:0"})
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func TestUnwrapFindsTheEmbeddedClient(t *testing.T) {
	plain, cluster := newClient(t), redis.NewClusterClient(&redis.ClusterOptions{})
	defer cluster.Close()
	for c, want := range map[redis.UniversalClient]Client{
		plain:                                   {Server: plain.Options()},
		struct{ *redis.Client }{plain}:          {Server: plain.Options()},
		&describing{options: plain.Options()}:   {Server: plain.Options()},
		cluster:                                 {Cluster: cluster.Options()},
		struct{ *redis.ClusterClient }{cluster}: {Cluster: cluster.Options()},
	} {
		for name, wrapped := range map[string]redis.UniversalClient{
			"bare":                    c,
			"by value":                wrapper{c},
			"by pointer":              &wrapper{c},
			"nested":                  wrapper{&wrapper{wrapper{c}}},
			"an unexported struct":    struct{ wrapper }{wrapper{c}},
			"an unexported pointer":   &struct{ *wrapper }{&wrapper{c}},
			"an unexported interface": struct{ universal }{wrapper{c}},
			"beside other fields": struct {
				error
				Replica *redis.Client
				redis.UniversalClient
			}{nil, newClient(t), c},
		} {
			got, err := Unwrap(wrapped)
			require.NoError(t, err, "%T, %s", c, name)
			require.True(t, got == want, "%T, %s", c, name)
		}
	}
}

func TestARealClientWithTheOptionsOfAMockIsAcceptedAndDialsNothing(t *testing.T) {
	c := redis.NewClient(&redis.Options{MaxRetries: -1, MaintNotificationsConfig: NoNotifications(),
		Dialer: func(context.Context, string, string) (net.Conn, error) {
			t.Error("it has dialled")
			return nil, net.ErrClosed
		}})
	defer c.Close()
	found, err := Unwrap(c)
	require.NoError(t, err)
	require.True(t, found.mayBeMock())
}

func TestUnwrapSaysWhyThereIsNoClient(t *testing.T) {
	ring, loop := redis.NewRing(&redis.RingOptions{}), new(wrapper)
	defer ring.Close()
	loop.UniversalClient = loop
	two := struct {
		redis.UniversalClient
		wrapper
	}{newClient(t), wrapper{newClient(t)}}
	for want, clients := range map[string][]redis.UniversalClient{
		"^nil$": {nil, (*redis.Client)(nil), (*wrapper)(nil)},
		"embedded client is nil": {wrapper{}, &wrapper{wrapper{}}, wrapper{(*redis.Client)(nil)}, struct{ *redis.Client }{},
			struct{ *redis.ClusterClient }{}, struct{ *wrapper }{}, struct{ universal }{}, describing{}, new(redis.Client)},
		"cannot be a node":     {loop, two},
		"a Ring.*deploy twice": {ring, wrapper{ring}, struct{ *redis.Ring }{ring}},
	} {
		for _, c := range clients {
			_, err := Unwrap(c)
			require.Error(t, err, "%T", c)
			require.Regexp(t, want, err.Error())
		}
	}
}
