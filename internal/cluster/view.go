package cluster

import (
	"slices"
	"strconv"
	"strings"

	"github.com/redlock/redlock/internal/reason"
)

// View is the cluster as one server sees it: its reply to CLUSTER NODES.
type View struct {
	Self      string   // the server's ID
	Masters   []Master // those that own slots
	migrating []int    // slots that the server is giving away
}

// Master is a server that owns slots.
type Master struct {
	ID     string
	epoch  int64 // the higher one wins a slot
	ranges [][2]int
}

const errNoView = reason.Text("its CLUSTER NODES is not that of a cluster node: connect to the cluster itself, not to a proxy")

// ParseView reads rows such as
//
//	<id> 10.0.0.1:6379@16379 myself,master - <ping-sent> <pong-recv> <epoch> connected 0-5460 7000 [42->-<id>]
func ParseView(text string) (v View, err error) {
	const id, flags, epoch, slots = 0, 2, 6, 8
	for row := range strings.Lines(text) {
		f := strings.Fields(row)
		if len(f) < slots {
			continue
		}
		flagged, m := strings.Split(f[flags], ","), Master{ID: strings.Clone(f[id])}
		self := slices.Contains(flagged, "myself")
		if self {
			v.Self = m.ID
		}
		for _, word := range f[slots:] {
			if span, ok := parseRange(word); ok {
				m.ranges = append(m.ranges, span)
			} else if slot, ok := parseMigration(word); ok && self {
				v.migrating = append(v.migrating, slot)
			}
		}
		if len(m.ranges) > 0 && slices.Contains(flagged, "master") {
			m.epoch, _ = strconv.ParseInt(f[epoch], 10, 64)
			v.Masters = append(v.Masters, m)
		}
	}
	if v.Self == "" {
		return View{}, errNoView
	}
	return v, nil
}

func parseRange(word string) (span [2]int, ok bool) {
	first, last, isRange := strings.Cut(word, "-")
	if !isRange {
		last = first
	}
	from, errFrom := strconv.Atoi(first)
	to, errTo := strconv.Atoi(last)
	return [2]int{from, to}, errFrom == nil && errTo == nil
}

func parseMigration(word string) (slot int, ok bool) {
	number, _, found := strings.Cut(strings.TrimPrefix(word, "["), "->-")
	slot, err := strconv.Atoi(number)
	return slot, found && err == nil
}

// Owner returns the master of a slot. ok is false if it has none.
func (v View) Owner(slot int) (_ Master, ok bool) {
	for _, m := range v.Masters {
		if slices.ContainsFunc(m.ranges, func(r [2]int) bool { return r[0] <= slot && slot <= r[1] }) {
			return m, true
		}
	}
	return Master{}, false
}

// IsMigrating returns whether the server is giving a slot away.
func (v View) IsMigrating(slot int) bool { return slices.Contains(v.migrating, slot) }

// isMaster returns whether the server itself owns slots.
func (v View) isMaster() bool { return slices.Contains(v.MasterIDs(), v.Self) }

// MasterIDs returns the IDs of the masters.
func (v View) MasterIDs() (ids []string) {
	for _, m := range v.Masters {
		ids = append(ids, m.ID)
	}
	return ids
}
