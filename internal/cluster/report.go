package cluster

import (
	"context"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/reason"
)

// report is what one server says about its cluster.
type report struct {
	View
	addrs map[string]string // of masters and replicas, by ID

	asked   clock.Instant // read before the question left
	arrived time.Duration // see Locator.nowLocked
}

// ask gets the report of a server. CLUSTER NODES has the view, but only CLUSTER SLOTS has the addresses that clients are meant to use.
func (l *Locator) ask(ctx context.Context, addr string) (report, error) {
	slots, nodes := redis.NewCmd(ctx, "cluster", "slots"), redis.NewStringCmd(ctx, "cluster", "nodes")
	if err := l.send(ctx, addr, slots, nodes); err != nil {
		return report{}, err
	}
	for _, err := range []error{slots.Err(), nodes.Err()} {
		if err != nil {
			return report{}, Refusal(err)
		}
	}
	view, err := ParseView(nodes.Val())
	if err == nil && len(view.Masters) == 0 {
		err = reason.Text("it knows no master with slots: create the cluster first")
	}
	addrs := parseAddrs(slots.Val(), addr)
	if len(view.Masters) == 1 && view.Masters[0].ID == view.Self && addrs[view.Self] == "" {
		addrs[view.Self] = addr // miniredis has another ID in each reply
	}
	return report{View: view, addrs: addrs}, err
}

// Refusal returns what to do about a server's error in reply to CLUSTER.
func Refusal(err error) error {
	text := reason.ServerText(err.Error()).Error()
	switch {
	case strings.HasPrefix(text, "NOPERM"):
		return reason.Text("it refuses CLUSTER (" + text + "): grant its user +cluster|slots +cluster|nodes")
	case strings.Contains(text, "cluster support disabled"), strings.Contains(text, "unknown"):
		return reason.Text("it is no cluster node (" + text + "): give a redis:// URL, or a plain client")
	}
	return reason.Text("CLUSTER failed: " + text)
}

// parseAddrs reads the reply of the server at origin to CLUSTER SLOTS: a list of {first slot, last slot, {host, port, ID}, ...}.
func parseAddrs(reply any, origin string) map[string]string {
	addrs := map[string]string{}
	spans, _ := reply.([]any)
	for _, span := range spans {
		servers, _ := span.([]any)
		for _, server := range servers {
			if f, _ := server.([]any); len(f) >= 3 {
				host, _ := f[0].(string)
				port, _ := f[1].(int64)
				if id, _ := f[2].(string); id != "" && port > 0 {
					addrs[id] = net.JoinHostPort(seenFrom(origin, host), strconv.FormatInt(port, 10))
				}
			}
		}
	}
	return addrs
}

// seenFrom returns what a host means that the server at origin has named. As for go-redis, an empty one is origin's, and so is a
// loopback address from a remote server.
func seenFrom(origin, host string) string {
	originHost, _, _ := net.SplitHostPort(origin)
	if host == "" || isLoopback(host) && !isLoopback(originHost) {
		return originHost
	}
	return host
}

func isLoopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.IsLoopback() || strings.EqualFold(host, "localhost")
}
