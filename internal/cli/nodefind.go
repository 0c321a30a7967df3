package cli

import (
	"context"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/redlock/redlock/internal/nodelist"
	"github.com/redlock/redlock/internal/target"
)

// Find returns the index of the node that --node names, or -1 if it may name a server of a cluster
// or under Sentinels. A server is named as for MatchAddress, a slot by its number, and a master
// under Sentinels by its name. Find resolves no name, for a node must be found while its name does
// not resolve. Its errors do not quote the argument, which may have a password.
func (n *Nodes) Find(name string) (int, error) {
	name = strings.TrimSpace(name)
	if hasPassword(name) && !slices.Contains(n.Names(), name) { // the name of a master under Sentinels has an @
		return 0, Usagef("--node has a login or a password, which ps shows to every user of this machine: give only host:port")
	}
	var found []int
	servers, hasGroup := make([]string, n.Len()), false
	for i, t := range n.Targets {
		switch e := n.Entry(i); {
		case e.Server != nil:
			servers[i] = e.Server.Addr
		case name == t.Name, e.Sentinel != nil && name == e.Sentinel.MasterName,
			e.Cluster != nil && strings.TrimLeft(strings.TrimPrefix(name, "slot"), " :=") == strconv.Itoa(t.Slot.Number):
			found = append(found, i)
		default:
			hasGroup = true
		}
	}
	if found == nil {
		found = MatchAddress(servers, name)
	}
	switch all := strings.Join(n.Names(), ", "); {
	case len(found) == 1:
		return found[0], nil
	case len(found) > 1:
		return 0, Usagef("--node fits %d nodes: give one of %s", len(found), all)
	case !hasGroup || name == "":
		return 0, Usagef("--node is not in the list of nodes: give one of %s", all)
	}
	return -1, nil
}

// MatchAddress returns the indexes of the addresses that equal an address or a URL or, if none
// does, that have this host or these first labels of a host.
func MatchAddress(addrs []string, name string) (found []int) {
	want := parseName(name)
	for _, fits := range []func(endpoint) bool{want.equals, want.abbreviates} {
		for i, addr := range addrs {
			if addr != "" && fits(parseEndpoint(addr)) {
				found = append(found, i)
			}
		}
		if found != nil {
			break
		}
	}
	return found
}

// Resolve returns name with each IP address of its host; nothing if it does not resolve.
func Resolve(ctx context.Context, name string) (addrs []string) {
	ctx, cancel := context.WithTimeout(ctx, clientTimeout)
	defer cancel()
	e := parseName(name)
	ips, _ := net.DefaultResolver.LookupHost(ctx, e.host)
	for _, ip := range ips {
		addrs = append(addrs, net.JoinHostPort(ip, e.port))
	}
	return addrs
}

func parseName(name string) endpoint {
	name = strings.TrimSpace(name)
	if n, err := target.ParseURL(name); err == nil && target.HasScheme(name) {
		name = n.Addrs()[0]
	}
	return parseEndpoint(name)
}

// IsOneOfEnvNodes returns whether EnvNodes lists several nodes, and addr among them.
func IsOneOfEnvNodes(addr string) bool {
	entries, _ := nodelist.Split(os.Getenv(EnvNodes))
	return len(entries) > 1 && slices.ContainsFunc(entries, func(e nodelist.Entry) bool {
		n, err := target.ParseURL(e.Text)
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
