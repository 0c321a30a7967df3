package cluster

import (
	"hash/maphash"
	"slices"
	"strconv"
	"strings"

	"github.com/redlock/redlock/internal/reason"
)

// View is the cluster as one server sees it: its reply to CLUSTER NODES. Its strings share the
// memory of that reply.
type View struct {
	Self      string   // the server's ID
	Masters   []Master // those that own slots
	migrating []int    // slots that the server is giving away
	digest    uint64   // of the servers' IDs and addresses, and of which are Masters
}

// Master is a server that owns slots.
type Master struct {
	ID    string
	epoch int64  // the higher one wins a slot
	slots string // as in its row
}

const errNoView = reason.Text("its CLUSTER NODES is not that of a cluster node: connect to the cluster itself, not to a proxy")

var digestSeed = maphash.MakeSeed()

// ParseView reads a reply to CLUSTER NODES. It allocates nothing for a row, because a census reads
// every master's row for every server.
func ParseView(text string) (v View, err error) {
	v.Masters = make([]Master, 0, strings.Count(text, "\n"))
	for r := range rows(text) {
		if r.has("myself") {
			v.Self, v.migrating = r.id, parseMigrations(r.slots)
		}
		hash := maphash.String(digestSeed, r.idAndAddr)
		if r.ownsSlots() {
			epoch, _ := strconv.ParseInt(r.epoch, 10, 64)
			v.Masters = append(v.Masters, Master{r.id, epoch, r.slots})
			hash = ^hash
		}
		v.digest += hash // each server has its own order of rows
	}
	if v.Self == "" {
		return View{}, errNoView
	}
	return v, nil
}

func parseMigrations(words string) (slots []int) {
	for word := range strings.SplitSeq(words, " ") {
		number, _, found := strings.Cut(strings.TrimPrefix(word, "["), "->-")
		if slot, err := strconv.Atoi(number); found && err == nil {
			slots = append(slots, slot)
		}
	}
	return slots
}

// Owner returns the master of a slot. ok is false if it has none.
func (v View) Owner(slot int) (_ Master, ok bool) {
	for _, m := range v.Masters {
		for word := range strings.SplitSeq(m.slots, " ") {
			if covers(word, slot) {
				return m, true
			}
		}
	}
	return Master{}, false
}

// covers returns whether a word is the slot's number, or a range that includes it.
func covers(word string, slot int) bool {
	first, last, isRange := strings.Cut(word, "-")
	if !isRange {
		last = first
	}
	from, errFrom := strconv.Atoi(first)
	to, errTo := strconv.Atoi(last)
	return errFrom == nil && errTo == nil && from <= slot && slot <= to
}

// IsMigrating returns whether the server is giving a slot away.
func (v View) IsMigrating(slot int) bool { return slices.Contains(v.migrating, slot) }

// isMaster returns whether the server itself owns slots.
func (v View) isMaster() bool {
	return slices.ContainsFunc(v.Masters, func(m Master) bool { return m.ID == v.Self })
}

// MasterIDs returns the IDs of the masters.
func (v View) MasterIDs() (ids []string) {
	for _, m := range v.Masters {
		ids = append(ids, m.ID)
	}
	return ids
}
