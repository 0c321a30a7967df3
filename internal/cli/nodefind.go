package cli

import (
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/nodeurl"
)

// FindNode returns the index of the node that --node names: by its address or URL or, if that fits only one, by its host or the first
// labels of its host. It resolves no name, for a node must be found while its name does not resolve. Its errors do not quote the
// argument, which may have a password.
func FindNode(nodes []*redis.Options, name string) (int, error) {
	if hasPassword(name) {
		return 0, Usagef("--node has a password, and everybody on this machine can read it in the list of processes: give only host:port")
	}
	name = strings.TrimSpace(name)
	if n, err := nodeurl.Parse(name); err == nil && nodeurl.WithScheme(name) == name {
		name = n.Addrs()[0]
	}
	want := parseEndpoint(name)
	var all []string
	for _, n := range nodes {
		all = append(all, n.Addr)
	}
	for _, fits := range []func(endpoint) bool{want.equals, want.abbreviates} {
		var found []int
		for i, addr := range all {
			if fits(parseEndpoint(addr)) {
				found = append(found, i)
			}
		}
		if len(found) == 1 {
			return found[0], nil
		}
		if len(found) > 1 {
			return 0, Usagef("--node fits %d nodes: give one of %s", len(found), strings.Join(all, ", "))
		}
	}
	return 0, Usagef("--node is not in the list of nodes: give one of %s", strings.Join(all, ", "))
}

// IsOneOfEnvNodes returns whether EnvNodes lists several nodes, and addr among them.
func IsOneOfEnvNodes(addr string) bool {
	entries, _ := nodeurl.Split(os.Getenv(EnvNodes))
	return len(entries) > 1 && slices.ContainsFunc(entries, func(e nodeurl.Entry) bool {
		n, err := nodeurl.Parse(e.Text)
		return err == nil && parseEndpoint(n.Addrs()[0]) == parseEndpoint(addr)
	})
}

// endpoint is an address in one spelling. host may be the path of a socket, and port may be empty.
type endpoint struct{ host, port string }

func parseEndpoint(addr string) endpoint {
	if strings.HasPrefix(addr, "/") {
		return endpoint{host: addr}
	}
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		host = strings.Trim(addr, "[]")
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		host = ip.Unmap().String()
	}
	return endpoint{strings.ToLower(strings.TrimSuffix(host, ".")), port}
}

// equals reads a missing port as the list of nodes does.
func (e endpoint) equals(listed endpoint) bool {
	return e == listed || e.port == "" && listed == endpoint{e.host, "6379"}
}

func (e endpoint) abbreviates(listed endpoint) bool {
	if e.port != "" && e.port != listed.port {
		return false
	}
	isName := listed.port != "" && net.ParseIP(listed.host) == nil
	return e.host == listed.host || e.isLocalhost() && listed.isLocalhost() || isName && strings.HasPrefix(listed.host, e.host+".")
}

func (e endpoint) isLocalhost() bool {
	return e.host == "localhost" || e.host == "127.0.0.1" || e.host == "::1"
}
