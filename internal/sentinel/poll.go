package sentinel

import (
	"cmp"
	"slices"
)

// Only listed Sentinels are asked: the addresses by which they know each other may be out of a
// client's reach. A list of three or more is taken for the whole group. A shorter one is usually a
// part of it, or a load balancer, so its Sentinels must not be cut off.
const wholeGroup = 3

// poll has a view for each listed Sentinel.
type poll []view

// master returns the address that a majority names. Without one, it returns the latest among the
// Sentinels that are not cut off; "" if all are. The order of the answers plays no part.
func (p poll) master() string {
	if addr := p.majority(); addr != "" {
		return addr
	}
	current := slices.DeleteFunc(slices.Clone(p), func(v view) bool { return v.err != nil || v.isCutOff() })
	if len(current) == 0 {
		return ""
	}
	return slices.MaxFunc(current, func(a, b view) int {
		return cmp.Or(cmp.Compare(a.epoch, b.epoch), p.votes(a.master)-p.votes(b.master))
	}).master
}

// majority returns the address that a majority names; "" if none does yet. Half of the list is
// enough if it hears a majority of a larger group, so that a frozen Sentinel does not hold up a
// client that lists two of three.
func (p poll) majority() string {
	for _, v := range p {
		if v.err != nil || v.isCutOff() && len(p) < wholeGroup {
			continue
		}
		if lead := 2*p.votes(v.master) - len(p); lead > 0 || lead == 0 && v.hearsMajority() && v.heard+v.silent > len(p) {
			return v.master
		}
	}
	return ""
}

func (p poll) votes(master string) (n int) {
	for _, v := range p {
		if v.master == master {
			n++
		}
	}
	return n
}

// answered returns whether any Sentinel has named a master.
func (p poll) answered() bool {
	return slices.ContainsFunc(p, func(v view) bool { return v.err == nil })
}
