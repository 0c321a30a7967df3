package target

import (
	"context"
	"net"
	"strings"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/goredis"
	"github.com/redlock/redlock/internal/reason"
)

const errAddr = reason.Text("its Addr is no host:port: correct it, or get the client's options from redis.ParseURL")

// withSafeAddr hides the Addr of a client if that may have a password. Only a user's dialer still
// gets it.
func withSafeAddr(client *redis.Options) *redis.Options {
	hasUsersDialer := !goredis.HasDefaultDialer(client)
	if client.Network == "unix" || !reason.MayHavePassword(client.Addr, hasUsersDialer) {
		return client
	}
	o := *client
	o.Addr = reason.InvalidAddr(0)
	o.Dialer = func(ctx context.Context, network, _ string) (net.Conn, error) {
		if !hasUsersDialer {
			return nil, errAddr
		}
		conn, err := client.Dialer(ctx, network, client.Addr)
		if err != nil && strings.ContainsAny(err.Error(), "@=") { // it quotes the address
			err = errAddr
		}
		return conn, err
	}
	return &o
}
