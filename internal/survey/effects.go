package survey

import (
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/reason"
)

// This file says what fails without a command, whether it is renamed or denied.

// mayGrant begins the effect of commands that the acquire of a free resource does not need.
const mayGrant = "it may grant locks, but "

// MayGrant returns whether a node with this problem can still grant locks.
func MayGrant(problem string) bool { return strings.Contains(problem, mayGrant) }

// laterUses has those commands, with the requests that need them.
var laterUses = map[string][]string{
	"pexpire":  {"renewals", "minimum holds"},
	"del":      {"releases"},
	"getrange": {"renewals", "releases", "minimum holds", "contended or shared acquires"},
	"pttl":     {"minimum holds", "contended or shared acquires"},
}

// effectOnLocks returns what fails without the refused ones of cmds; "" if every acquire does.
func effectOnLocks(cmds []redis.Cmder) string {
	var failing []string
	for _, cmd := range cmds {
		if !isRefused(cmd) {
			continue
		}
		uses, later := laterUses[cmd.Name()]
		if !later {
			return ""
		}
		failing = append(failing, uses...)
	}
	slices.Sort(failing)
	return mayGrant + strings.Join(slices.Compact(failing), " and ") + " fail"
}

// effectOnWaiting returns what fails without queues or channels. Readers are stored with the
// commands of queues.
func effectOnWaiting(onQueues []redis.Cmder) string {
	if slices.ContainsFunc(onQueues, isRefused) {
		return "waiting calls poll, and read locks fail"
	}
	return "waiting calls poll, and readers can starve a writer"
}

func isRefused(cmd redis.Cmder) bool { return reason.IsForbidden(cmd.Err()) }

// consequence returns an effect as the end of a sentence.
func consequence(effect string) string {
	if effect == "" {
		return ""
	}
	return ", so " + effect
}
