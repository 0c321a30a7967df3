package rig

import (
	"strings"

	"github.com/stretchr/testify/require"
)

// The least permissions of the library's user, for the default prefix.
const (
	LeastCommands = "+time +info +evalsha +script|load +getrange +set +del +pttl +pexpire +hget +hset +hmget " + WaitingCommands
	LeastKeys     = "~lock:*"
	LeastChannels = "&lock:redlock:turn:*"
	LeastPassword = "a-long-random-password"

	WaitingCommands = "+subscribe +publish " + QueueCommands // only waiting calls need these
	QueueCommands   = "+zadd +zrange +zrem"
)

// LeastUser gives each server the user redlock with these commands and no others, and returns its
// URLs.
func (r *Rig) LeastUser(commands string) (urls []string) {
	r.t.Helper()
	rules := []string{"reset", "on", ">" + LeastPassword, LeastKeys}
	if r.HasChannelRights() {
		rules = append(rules, LeastChannels)
	}
	for _, s := range r.All() {
		require.NoError(r.t, s.Client().ACLSetUser(bg, "redlock", append(rules, strings.Fields(commands)...)...).Err())
		urls = append(urls, "redis://redlock:"+LeastPassword+"@"+s.Addr())
	}
	return urls
}

// HasChannelRights returns whether users need permissions for channels. Before Redis 6.2, a rule
// for them is an error.
func (r *Rig) HasChannelRights() bool { return r.Server(0).RedisVersion() >= 602 }
