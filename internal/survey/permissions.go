package survey

import (
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// This file turns the refusals of an ACL into the rules that ACL SETUSER has to add.

// lacksPermissions begins each problem or advice that lists such rules.
const lacksPermissions = "its user lacks ACL permissions"

// LacksPermissions returns whether a problem or an advice of Pool.Check lists such rules.
func LacksPermissions(text string) bool { return strings.HasPrefix(text, lacksPermissions) }

// rule is a pattern of keys or channels that our user needs. The zero value is one that it has.
type rule struct {
	pattern string
	// unless is set if all commands that would show it are refused themselves. It cannot be granted
	// just in case: Redis refuses to add a pattern to a user that has them all.
	unless string
}

// keysRule returns the pattern for a keyspace. Without a prefix, the names of the locks are the
// user's own business.
func keysRule(keys protocol.Keyspace, tried []redis.Cmder) rule {
	pattern := keys.Pattern("*")
	if keys == "" {
		pattern = keys.Pattern(protocol.Reserved + "*")
	}
	return ruleFor("~"+pattern, "keys", tried)
}

func channelsRule(keys protocol.Keyspace, tried []redis.Cmder) rule {
	return ruleFor("&"+keys.Pattern(protocol.Reserved+protocol.ChannelPart+"*"), "channels", tried)
}

func ruleFor(pattern, kind string, tried []redis.Cmder) rule {
	pattern = strings.Map(func(r rune) rune {
		if r <= ' ' { // a rule cannot have these
			return '?'
		}
		return r
	}, pattern)
	switch {
	case slices.ContainsFunc(tried, func(cmd redis.Cmder) bool { return reason.DeniesAccess(cmd.Err()) }):
		return rule{pattern: pattern}
	case slices.ContainsFunc(tried, func(cmd redis.Cmder) bool { return !reason.IsDenied(cmd.Err()) }):
		return rule{}
	}
	return rule{pattern, "it may use all " + kind}
}

// lacking returns which permissions our user needs for cmds, and the effect unless that is empty;
// nil if it has them all.
func lacking(cmds []redis.Cmder, access rule, effect string) error {
	var rules []string
	for _, cmd := range cmds {
		if name := "+" + aclName(cmd); reason.IsDenied(cmd.Err()) && !reason.DeniesAccess(cmd.Err()) && !slices.Contains(rules, name) {
			rules = append(rules, name)
		}
	}
	switch {
	case access.unless != "":
		rules = append(rules, "and, unless "+access.unless+",", access.pattern)
	case access.pattern != "":
		rules = append(rules, access.pattern)
	case rules == nil:
		return nil
	}
	return reason.Text(lacksPermissions + consequence(effect) + ": grant it " + strings.Join(rules, " "))
}

func aclName(cmd redis.Cmder) string {
	if name := cmd.Name(); name == "script" || name == "cluster" {
		return name + "|" + cmd.Args()[1].(string)
	}
	return cmd.Name()
}

// ExplainLogin returns what to grant if an ACL has refused a command of the login, such as SELECT,
// and any other reason as it is.
func ExplainLogin(why error) error {
	if !reason.IsDenied(why) || reason.DeniedCommand(why) == "" {
		return why
	}
	name := reason.DeniedCommand(why)
	if name == "client" { // Redis 6 leaves out the subcommand
		name += "|setname"
	}
	return reason.Text("its user may not connect with this client's options, so nothing else was checked: grant it +" + name)
}
