package target

import (
	"context"
	"net"
	"net/netip"
	"regexp"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/goredis"
	"github.com/redlock/redlock/internal/reason"
)

// Text in the place of a host may be a password, in a spelling that nobody has foreseen. So only
// what can be a host is dialled, or shown in a message. Any other address still counts, because a
// list with one misspelt node can lock, but a number takes its place.

const (
	errNoHost = reason.Text("its URL has no host (is a variable unset?)")
	errHost   = reason.Text("its host has a character that no host name has; give each node as an entry of its own, without quotes")
	errPort   = reason.Text("its port is not between 1 and 65535")
	errAddr   = reason.Text("its Addr is no host:port: correct it, or get the client's options from redis.ParseURL")
)

// hostName is wider than DNS allows, for the sake of containers' names and hosts files.
var hostName = regexp.MustCompile(`^[\pL\pN_][\pL\pN_.-]*$`)

// checkDialable returns an error unless addr is a host name or an IP address, with a port.
func checkDialable(addr string) error {
	host, port, _ := net.SplitHostPort(addr)
	if _, err := netip.ParseAddr(host); err != nil && !hostName.MatchString(host) {
		return errHost
	}
	return checkPort(port)
}

func checkPort(port string) error {
	if p, err := strconv.ParseUint(port, 10, 16); err != nil || p == 0 {
		return errPort
	}
	return nil
}

// hasListSyntax returns whether a host has the punctuation of a list or a shell, which shows that
// its entry was not split or expanded.
func hasListSyntax(host string) bool { return strings.ContainsAny(host, "!\"$&'()*+,;<=>[] ") }

// dropImpossibleAddrs replaces the addresses of node i that cannot be dialled, and returns a warning
// if there is one. Their replacements have no port, so no dialer would look them up.
func (n URL) dropImpossibleAddrs(i int) (warning error) {
	if o := n.Server; o != nil {
		if why := checkDialable(o.Addr); why != nil && o.Network != "unix" {
			o.Addr = "invalid-node-" + strconv.Itoa(i+1)
			o.Dialer = func(context.Context, string, string) (net.Conn, error) { return nil, why }
			warning = reason.Format("it can never vote: %v", why)
		}
		return warning
	}
	for j, addr := range n.Addrs() {
		if checkDialable(addr) != nil {
			n.Addrs()[j] = reason.InvalidAddr(j)
			warning = reason.Format("its address %d is no host:port, and is not used", j+1)
		}
	}
	return warning
}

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
