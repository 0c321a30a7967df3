// Package target turns clients and URLs into the nodes of a pool: servers, masters that Sentinels
// name, and hash slots of clusters.
//
// It reads URLs as people write them, for Open and for the command. Errors about them
// never quote their input: the part that does not parse may be a password.
package target

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/goredis"
	"github.com/redlock/redlock/internal/node/dial"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/sentinel"
)

// Target is one node.
type Target struct {
	Name     string        // for messages: it tells the nodes apart, and has no credentials
	Identity string        // equal for the nodes of two pools that use the same client or address
	Slot     protocol.Slot // of a hash slot
	// UnderSentinel says that Sentinels name its master.
	UnderSentinel bool
	dial.Route
}

// FromClients returns the nodes of a user's clients. votes is WithClusterVotes; 0 if it is not set.
func FromClients(clients []redis.UniversalClient, prefix string, votes int) (all []Target, err error) {
	for i, c := range clients {
		inner, err := goredis.Unwrap(c)
		if err != nil {
			return nil, reason.Format("client %d of %d is %v", i+1, len(clients), err)
		}
		t, err := ofClient(inner)
		if err != nil {
			return nil, reason.Format("client %d of %d: %v", i+1, len(clients), err)
		}
		if all, err = appendClient(all, t); err != nil {
			return nil, err
		}
	}
	return finish(all, prefix, votes)
}

// ofClient returns a client as one entry of a list. Its identity is no address, which may mean
// anything to its dialer.
func ofClient(c goredis.Client) (t Target, err error) {
	switch {
	case c.Cluster != nil:
		t, err = ofCluster(c.Cluster)
	case c.Server.Addr == sentinel.FailoverAddr:
		t.Options, t.UnderSentinel = sentinel.OfClient(c.Server), true
	default:
		t.Options = withSafeAddr(c.Server)
		_, t.UnderSentinel = sentinel.MasterName(t.Options)
	}
	t.Identity = fmt.Sprintf("%p %p", c.Server, c.Cluster)
	return t, err
}

// appendClient adds the entry of the next client, unless the list has that client.
func appendClient(all []Target, t Target) ([]Target, error) {
	if t.Options.Addr == sentinel.FailoverAddr { // go-redis hides the master's name
		t.Options.Addr = "master-of-client-" + strconv.Itoa(len(all)+1)
	}
	if i := slices.IndexFunc(all, func(other Target) bool { return other.Identity == t.Identity }); i >= 0 {
		return nil, reason.Format("clients %d and %d are the same: one server must not vote twice", i+1, len(all)+1)
	}
	return append(all, t), nil
}

// FromURLs returns the nodes of a list. votes is WithClusterVotes; 0 if it is not set.
func FromURLs(nodes []URL, prefix string, votes int) (all []Target, err error) {
	for i, n := range nodes {
		var t Target
		switch {
		case n.Votes != 0 && votes != 0 && n.Votes != votes:
			err = reason.Format("its URL has votes=%d, but WithClusterVotes(%d) is set: leave one out", n.Votes, votes)
		case n.Cluster != nil:
			t, err = ofCluster(n.Cluster)
		case n.Sentinel != nil:
			t.Options, t.UnderSentinel = withDefaults(sentinel.Options(n.Sentinel)), true
		default:
			t.Options = withDefaults(n.Server)
		}
		if err != nil {
			return nil, reason.Format("node %d of %d: %v", i+1, len(nodes), err)
		}
		t.Identity = t.Options.Addr + "/" + strconv.Itoa(t.Options.DB)
		all = append(all, t)
	}
	for _, n := range nodes {
		votes = max(votes, n.Votes)
	}
	return finish(all, prefix, votes)
}

// finish gives each cluster its slots, and each node its name.
func finish(listed []Target, prefix string, votes int) (all []Target, _ error) {
	votes = cmp.Or(votes, 1)
	if votes > 1 && len(listed) > 0 && (len(listed) > 1 || listed[0].Cluster == nil) {
		return nil, reason.Format("%d votes are for a Redis Cluster that is the only node: "+
			"give just that, or leave out votes= in its URL (or, in Go, WithClusterVotes)", votes)
	}
	for _, t := range listed {
		if t.Cluster == nil {
			all = append(all, t)
		} else {
			all = append(all, slotsOf(t, prefix, votes)...)
		}
	}
	count := map[string]int{} // tunnels may share an address
	for _, t := range all {
		count[t.Options.Addr]++
	}
	for i := range all {
		t := &all[i]
		if t.Name = t.Options.Addr; count[t.Name] > 1 {
			t.Name += " (client " + strconv.Itoa(i+1) + ")"
		}
	}
	return all, nil
}

// withDefaults returns how o connects, with the defaults that a client would have.
func withDefaults(o *redis.Options) *redis.Options {
	return optionsOf(redis.NewClient, *o)
}

// optionsOf returns the options of a client that never connects.
func optionsOf(newClient func(*redis.Options) *redis.Client, o redis.Options) *redis.Options {
	idle := goredis.Connection(&o) // at some sizes of its pools, go-redis dials at once or panics
	idle.DialTimeout = max(0, o.DialTimeout)
	c := newClient(idle)
	defer c.Close()
	return c.Options()
}

// Names returns the name of each node.
func Names(nodes []Target) (names []string) {
	for _, t := range nodes {
		names = append(names, t.Name)
	}
	return names
}

// Slots returns the slot of each node.
func Slots(nodes []Target) (slots []protocol.Slot) {
	for _, t := range nodes {
		slots = append(slots, t.Slot)
	}
	return slots
}

// UnderSentinel returns, by node, whether Sentinels name its master.
func UnderSentinel(nodes []Target) (under []bool) {
	for _, t := range nodes {
		under = append(under, t.UnderSentinel)
	}
	return under
}
