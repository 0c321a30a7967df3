package peer

import (
	"fmt"
	"slices"
	"strings"

	"github.com/redlock/redlock/internal/resp"
)

// The functions in this file need the member's Mu.

var (
	crossSlot   = failure("CROSSSLOT Keys in request don't hash to the same slot")
	clusterDown = failure("CLUSTERDOWN The cluster is down")
	unserved    = failure("CLUSTERDOWN Hash slot not served")
	tryAgain    = failure("TRYAGAIN Multiple keys request during rehashing of slot")
)

// fromClient answers the commands that only a cluster has, and those that this member must not run.
// Counts has the latter by their error codes, such as MOVED.
func (m *ClusterNode) fromClient(c *Session, name string, args []string) (reply resp.Value, ok bool) {
	if refusal, refused := m.route(name, args); refused {
		code, _, _ := strings.Cut(refusal.Text, " ")
		m.Counts[code]++
		return refusal, true
	}
	switch name {
	case "cluster":
		name += " " + strings.ToLower(args[0])
	case "select", "spublish", "ssubscribe", "sunsubscribe":
	default:
		return reply, false
	}
	if reply, ok := m.intercept(name); ok {
		return reply, true
	}
	switch name {
	case "cluster slots":
		return m.clusterSlots(), true
	case "cluster nodes":
		return m.clusterNodes(), true
	case "select":
		return failure("ERR SELECT is not allowed in cluster mode"), true
	case "spublish":
		return m.spublish(args[0], args[1]), true
	case "ssubscribe", "sunsubscribe":
		return m.subscribe(c, name, args), true
	}
	return failure("ERR unknown subcommand"), true
}

// fromScript is fromClient for a script. Redis checks each of its commands again, so during a
// migration it cannot use a missing key.
func (m *ClusterNode) fromScript(name string, args []string) (reply resp.Value, ok bool) {
	switch refusal, refused := m.route(name, args); {
	case refusal.Text == clusterDown.Text:
		return failure("ERR Script attempted to execute a command while the cluster is down"), true
	case refused:
		m.Counts["non local key"]++
		return failure("ERR Script attempted to access a non local key in a cluster node"), true
	case name == "spublish":
		m.Counts[name]++
		return m.spublish(args[0], args[1]), true
	}
	return reply, false
}

// route returns the error for a command that this member must not run.
func (m *ClusterNode) route(name string, args []string) (refusal resp.Value, refused bool) {
	keys, channels := keysOf(name, args)
	if len(keys) == 0 {
		return refusal, false
	}
	slot := SlotOf(keys[0])
	owner := m.owner(slot)
	switch {
	case owner == nil:
		return unserved, true
	case slices.ContainsFunc(keys[1:], func(key string) bool { return SlotOf(key) != slot }):
		return crossSlot, true
	case channels && (owner == m || owner == m.self().master):
		return refusal, false
	case !channels && m.isDown():
		return clusterDown, true
	case owner != m:
		return failure(fmt.Sprintf("MOVED %d %s", slot, owner.Name)), true
	}
	g := m.migrations[slot]
	exists := func(key string) bool { return m.lookup(key, m.now).exists }
	switch {
	case g == nil || !slices.ContainsFunc(keys, func(key string) bool { return !exists(key) }):
		return refusal, false
	case slices.ContainsFunc(keys, exists):
		return tryAgain, true
	}
	return failure(fmt.Sprintf("ASK %d %s", slot, g.to.Name)), true
}

// keysOf returns the keys of a command, or its shard channels.
func keysOf(name string, args []string) (keys []string, channels bool) {
	_, hasKey := keyCommands[name]
	switch {
	case name == "evalsha":
		return args[2 : 2+atoi(args[1])], false
	case name == "del", name == "mget", name == "exists":
		return args, false
	case name == "ssubscribe", name == "sunsubscribe":
		return args, true
	case len(args) > 0 && (hasKey || name == "spublish"):
		return args[:1], !hasKey
	}
	return nil, false
}

// spublish reaches the subscribers on this member only.
func (m *ClusterNode) spublish(channel, text string) resp.Value {
	subscribers := m.Subscribers[shardMark+channel]
	for c := range subscribers {
		if !m.Mute {
			c.Push(resp.AppendCommand(nil, "smessage", channel, text))
		}
	}
	return number(len(subscribers))
}

// dropSubscribers ends the subscriptions in a range of slots.
func (m *ClusterNode) dropSubscribers(slots int) {
	for name, subscribers := range m.Subscribers {
		if channel, sharded := strings.CutPrefix(name, shardMark); sharded && m.cluster.rangeOf(SlotOf(channel)) == slots {
			for c := range subscribers {
				m.unsubscribe(c, name)
				c.Push(appendReply(nil, array(bulk("sunsubscribe"), bulk(channel), number(len(c.channels)))))
			}
		}
	}
}
