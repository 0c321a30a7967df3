package target

import (
	"crypto/tls"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/lazy"
	"github.com/redlock/redlock/internal/reason"
)

// The URLs of this file name a group of servers: a cluster, or the Sentinels of a master.

var groupURL = lazy.Regexp(`(?i)^\w+\+(cluster|sentinel)://`)

// IsGroup returns whether an entry has the scheme of a cluster or of Sentinels.
func IsGroup(entry string) bool { return groupURL().MatchString(entry) }

func parseCluster(u *url.URL) (_ URL, err error) {
	if err := checkGroup(u); err != nil {
		return URL{}, err
	}
	query := u.Query()

	// 1. What go-redis would ignore or refuse.
	var n URL
	for _, db := range append(query["db"], strings.Trim(u.Path, "/")) {
		if strings.Trim(db, "0") != "" {
			return URL{}, reason.Text("a cluster has only database 0: leave the database out of its URL, and keep locks apart by their key prefix")
		}
	}
	if votes := query["votes"]; votes != nil {
		if n.Votes, _ = strconv.Atoi(votes[0]); len(votes) > 1 || !slices.Contains([]int{1, 3, 5}, n.Votes) {
			return URL{}, reason.Text("votes must be 1, 3 or 5, and given once: an even number survives no more faults than the odd one below it")
		}
	}
	dropParameters(u, func(name, _ string) bool { return name == "db" || name == "votes" })

	// 2. The rest.
	if n.Cluster, err = redis.ParseClusterURL(u.String()); err != nil {
		return URL{}, blameParameter(*u, parses(redis.ParseClusterURL))
	}
	if n.Cluster.TLSConfig != nil {
		shareServerName(n.Cluster.TLSConfig)
	}
	return n, nil
}

func parseSentinel(u *url.URL) (URL, error) {
	if err := checkGroup(u); err != nil {
		return URL{}, err
	}
	o, err := redis.ParseFailoverURL(u.String())
	switch {
	case err != nil && !endsInDatabase(u):
		return URL{}, reason.Text("its path must be a database number: " + sentinelForm)
	case err != nil:
		return URL{}, blameParameter(*u, parses(redis.ParseFailoverURL))
	case o.MasterName == "":
		return URL{}, reason.Text("its URL must name the master, as in ?master_name=mymaster")
	case o.ReplicaOnly || o.RouteByLatency || o.RouteRandomly:
		return URL{}, reason.Text("only a master can grant locks: leave replica_only, route_by_latency and route_randomly out of its URL")
	}
	if o.TLSConfig != nil {
		shareServerName(o.TLSConfig)
	}
	return URL{Sentinel: o}, nil
}

// checkGroup checks the addresses of a group.
func checkGroup(u *url.URL) error {
	addrs := u.Query()["addr"]
	if len(addrs) > MaxNodes {
		return reason.Format("its URL has %d addresses: give at most %d", len(addrs), MaxNodes)
	}
	for _, addr := range addrs {
		if further := (&url.URL{Host: addr}); further.Port() == "" || checkHost(further) != nil {
			return errFurtherAddress
		}
	}
	return checkHost(u)
}

const errFurtherAddress = reason.Text("each further address needs a parameter of its own, with a host and a port up to 65535, as in ?addr=host2:port&addr=host3:port")

// shareServerName keeps the rule of go-redis that all servers of a group have a certificate for the
// URL's host, unless that is an IP address. Then each needs one for its own address.
func shareServerName(c *tls.Config) {
	if net.ParseIP(c.ServerName) != nil {
		c.ServerName = ""
	}
}
