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
			commands = append(commands, "DEL "+strconv.Quote(key))
		}
		return fmt.Sprintf("redlock deletes no other program's key: if that program no longer needs it, run %s in redis-cli "+
			"on each server where the key's TTL is -1", strings.Join(slices.Compact(commands), " or "))
	}
	if slices.ContainsFunc(h.Holders, isForeign) {
		return "redlock deletes no other program's key: stop that program, or wait until the key expires"
	}
	return ""
}
