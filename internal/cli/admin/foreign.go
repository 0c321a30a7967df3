package admin

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/permit"
)

// foreignKeyAdvice returns what to do about another program's key that blocks a resource; "" if
// there is none. Only an operator can know whether that program still needs it.
func (o *operator) foreignKeyAdvice(h *redlock.Holding) string {
	isForeign := func(who *redlock.Holder) bool { return who.Since.IsZero() }
	isEndless := func(who *redlock.Holder) bool { return isForeign(who) && who.Left < 0 }
	all := h.Holders
	if len(all) == 0 { // keys on a minority may block it together, or under WithQuorum
		all = h.Stragglers
	}
	if i := slices.IndexFunc(all, isEndless); i >= 0 {
		var commands []string
		for node := range o.nodes.Len() {
			key := o.nodes.Keys(node).Lock(permit.Name(h.Resource, all[i].Permit))
			command := fmt.Sprintf("DEL %s in redis-cli -n %d", strconv.Quote(key), o.nodes.Targets[node].Options.DB)
			if !slices.Contains(commands, command) {
				commands = append(commands, command)
			}
		}
		return fmt.Sprintf("another program's key cannot be revoked: if that program no longer needs it, run %s, "+
			"on each server where the key's TTL is -1", strings.Join(commands, " or "))
	}
	if slices.ContainsFunc(h.Holders, isForeign) {
		return "another program's key cannot be revoked: stop that program, or wait until the key expires"
	}
	return ""
}
