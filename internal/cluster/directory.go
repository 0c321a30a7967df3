package cluster

import (
	"fmt"
	"maps"
	"net"
	"net/netip"
	"strings"
	"time"
)

// directory has the addresses at which clients reach the servers of a view. It is read-only, and
// reports share it.
type directory struct {
	masters []string          // by ID
	addrs   map[string]string // of masters and replicas, by ID
	key     directoryKey
}

// directoryKey says for which servers a directory holds.
type directoryKey struct {
	digest uint64 // of their view
	host   string // by which they were reached; "" if no address depends on that
}

// newDirectory reads the reply of the server at origin to CLUSTER SLOTS: a list of {first slot,
// last slot, {host, port, ID}, ...}.
func newDirectory(v View, reply any, origin string) *directory {
	d := &directory{addrs: map[string]string{}, key: directoryKey{digest: v.digest}}
	for _, m := range v.Masters {
		d.masters = append(d.masters, strings.Clone(m.ID))
	}
	spans, _ := reply.([]any)
	for _, span := range spans {
		servers, _ := span.([]any)
		for _, server := range servers {
			if f, _ := server.([]any); len(f) >= 3 {
				host, _ := f[0].(string)
				if id, _ := f[2].(string); id != "" {
					d.enter(id, host, fmt.Sprint(f[1]), origin)
				}
			}
		}
	}
	if len(d.masters) == 1 && d.masters[0] == v.Self && d.addrs[v.Self] == "" {
		d.enter(d.masters[0], "", "0", origin) // miniredis has another ID in each reply
	}
	return d
}

// enter adds an endpoint that the server at origin has named. An empty host is origin's, as Redis
// specifies. The other rules are those of go-redis, so that a user's dialer gets the addresses that
// it knows: a loopback IP address from a remote server means that server's host, and port 0, which
// some clusters announce that only speak TLS, means its port.
func (d *directory) enter(id, host, port, origin string) {
	originHost, originPort, _ := net.SplitHostPort(origin)
	if host == "" || isLoopbackIP(host) && !isLocal(originHost) {
		host, d.key.host = originHost, originHost
	}
	if port == "0" {
		port = originPort
	}
	d.addrs[id] = net.JoinHostPort(host, port)
}

func isLoopbackIP(host string) bool {
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.IsLoopback()
}

func isLocal(host string) bool {
	host = strings.ToLower(host)
	return isLoopbackIP(host) || host == "localhost" || strings.HasSuffix(host, ".docker.internal")
}

// directoryAge is how long a directory is used before one server is asked for it again. Not all
// that changes it shows in a view: the preferred type of endpoint does not.
const directoryAge = 10 * time.Second

// directories is a cache, so that only one of the servers that agree is asked for CLUSTER SLOTS.
type directories map[directoryKey]cachedDirectory

type cachedDirectory struct {
	*directory
	askedAt time.Duration
}

// get returns the directory for the view of the server at origin; nil if the caller has to ask for
// it.
func (all directories) get(v View, origin string, now time.Duration) *directory {
	host, _, _ := net.SplitHostPort(origin)
	d, ok := all[directoryKey{v.digest, host}]
	if !ok {
		d, ok = all[directoryKey{digest: v.digest}]
	}
	if ok && now-d.askedAt >= directoryAge {
		all[d.key] = cachedDirectory{d.directory, now}
		return nil
	}
	return d.directory
}

// put stores a directory from the server at origin. It returns that, or an equal one that is in
// use.
func (all directories) put(d *directory, origin string, now time.Duration) *directory {
	if known, ok := all[d.key]; ok && maps.Equal(known.addrs, d.addrs) {
		d = known.directory
	}
	host, _, _ := net.SplitHostPort(origin)
	delete(all, directoryKey{d.key.digest, host}) // it would hide one that holds for all hosts
	all[d.key] = cachedDirectory{d, now}
	return d
}

func (all directories) forget(before time.Duration) {
	maps.DeleteFunc(all, func(_ directoryKey, d cachedDirectory) bool { return d.askedAt < before })
}
