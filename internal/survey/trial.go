package survey

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/fence"
	"github.com/redlock/redlock/internal/node"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// Trial is what a server has answered to the commands of locks.
type Trial struct {
	Forbidden error // the ACL permissions that every lock needs, and our user lacks
	Refusal   error // any other reason why its locks do not work
	Advice    error // what is missing that only some calls need
}

// trialName is the reserved key, channel, stripe and token of a trial. The key never exists.
const trialName = "check"

// noScript is the digest of no script. A real one is no test of the permission for EVALSHA, for it
// also fails with each of its commands.
const noScript = "0000000000000000000000000000000000000000"

// uploadTime is how much longer than other commands the lock script may take, on a slow link.
const uploadTime = 5 * time.Second

// TryLocking tries the lock script and every command that locks need. It changes no data, so it
// leaves nothing behind whatever the server refuses: each write is one that finds nothing to do,
// which a server checks like any other. forVote are the commands, with their replies, that the
// node's vote needs besides.
func (s *Survey) TryLocking(c *node.Session, forVote []redis.Cmder) (t Trial) {
	key, channel, script := c.Keys.Own(trialName), c.Keys.Channel(trialName), trialCall(c.Keys)
	if c.Guarded { // a call that expects no marker is best effort, and does without TIME
		script.Marker = protocol.Unmatched
	}
	publish, subscribe := c.Slot.Messaging()
	run := redis.NewCmd(s.ctx, script.AppendArgs([]any{"evalsha", c.Slot.LockScript().Digest})...)
	// Any script will do for SCRIPT LOAD, and this one is short.
	onServer := s.commands([]any{"time"}, []any{"script", "load", protocol.GuardScript().Source})
	onKeys := s.commands(
		[]any{"hset", key, "x", "x", "x"}, // its odd argument fails it, but only after those checks
		[]any{"hmget", key, "x"}, []any{"pexpire", key, 1}, []any{"pttl", key}, []any{"del", key},
		[]any{"set", key, "x", "xx"}, []any{"getrange", key, 0, 0},
		[]any{"evalsha", noScript, 1, c.Keys.State()})
	onQueues := s.commands([]any{"zadd", key, "xx", 0, "x"}, []any{"zrange", key, 0, 0}, []any{"zrem", key, "x"})
	// These commands come last: a subscriber may send little else.
	onChannels := s.commands([]any{publish, channel, "x"}, []any{subscribe, channel})
	if t.Refusal = c.Do(append(slices.Concat(onServer, onKeys), run)...); t.Refusal != nil {
		return t
	}
	if protocol.IsNoScript(run.Err()) {
		load := c.Slot.LockScript().Load()
		c.ExchangeBlocking(uploadTime, load)
		if t.Refusal = c.Do(run); t.Refusal != nil {
			return t
		}
		run.SetErr(cmp.Or(load.Err(), run.Err()))
	}
	_ = c.Do(slices.Concat(onQueues, onChannels)...) // locks do without these

	// 1. What every lock needs.
	//
	// EVALSHA is left out, see noScript.
	forVote = slices.DeleteFunc(slices.Clone(forVote), func(cmd redis.Cmder) bool { return cmd.Name() == "evalsha" })
	forLocks := slices.Concat(onServer, forVote, onKeys)
	effect := effectOnLocks(forLocks)
	t.Forbidden = lacking(forLocks, keysRule(c.Keys, onKeys), effect)
	t.Refusal = cmp.Or(refusedWrite(onKeys), absent(forLocks, effect), refusedAcquire(script, run))

	// 2. What some calls need.
	forWaiting, effect := slices.Concat(onQueues, onChannels), effectOnWaiting(onQueues)
	t.Advice = cmp.Or(lacking(forWaiting, channelsRule(c.Keys, onChannels), effect), absent(forWaiting, effect))
	// A server that takes no writes refuses the queue, too.
	if cmp.Or(t.Advice, t.Forbidden, refusedWrite(onKeys)) == nil && run.Err() == nil && script.Answer(1, run.Val()).NoQueues {
		t.Advice = reason.Text(reason.UndeclaredKeys + ", so RLock and an ExtendFor that shortens a lock fail, and waiting calls poll: " +
			"allow that on the server")
	}
	return t
}

// trialCall returns an acquire that comes too late, and the release of a waiter that has no place.
// The script reads the clock and our hash for the first, and uses a queue, whose key it is not
// given, for the second.
func trialCall(keys protocol.Keyspace) *protocol.Call {
	key := []string{keys.Own(trialName)}
	return &protocol.Call{State: keys.State(), Latest: -1, Questions: []*protocol.Question{
		{Op: protocol.Acquire, Keys: key, Stripes: []string{trialName}, Token: trialName, TTL: time.Millisecond, Millis: 1, Fence: fence.Text(0)},
		{Op: protocol.Release, Keys: key, Next: protocol.Leave(protocol.NewPlace(1, protocol.WaiterMark+trialName))},
	}}
}

func (s *Survey) commands(all ...[]any) (cmds []redis.Cmder) {
	for _, args := range all {
		cmds = append(cmds, redis.NewCmd(s.ctx, args...))
	}
	return cmds
}

// refusedWrite returns the error of a server that would refuse a lock, whatever its marker says.
func refusedWrite(cmds []redis.Cmder) error {
	for _, cmd := range cmds {
		if err := cmd.Err(); err != nil {
			switch code, _, _ := strings.Cut(err.Error(), " "); code {
			case "MISCONF", "NOREPLICAS", "OOM", "READONLY":
				return reason.Text("it takes no writes: " + err.Error())
			}
		}
	}
	return nil
}

// absent returns which of the commands the server does not have, and the effect unless that is
// empty; nil if it has them all. No ACL rule would help.
func absent(cmds []redis.Cmder, effect string) error {
	var names []string
	for _, cmd := range cmds {
		if name := strings.ToUpper(cmd.Name()); isRefused(cmd) && !reason.IsDenied(cmd.Err()) && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	if names == nil {
		return nil
	}
	return reason.Format("it has no command %s, or that was renamed%s", strings.Join(names, " or "), consequence(effect))
}

// refusedAcquire returns why the script did not get as far as to find the acquire of trialCall
// late; nil if it did.
func refusedAcquire(script *protocol.Call, run *redis.Cmd) error {
	why := run.Err()
	if why == nil {
		answer := script.Answer(0, run.Val())
		if answer.Kind == protocol.TooLate {
			return nil
		}
		why = cmp.Or[error](answer.Why, reason.Unexpected)
	}
	if explained, ok := reason.Explain(why).(reason.Explained); ok {
		return explained
	}
	return reason.Text("it cannot run the lock script: " + why.Error())
}
