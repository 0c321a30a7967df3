package cluster

import (
	"strings"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/reason"
)

// report is what one server says about its cluster. It keeps no part of the reply, which is as
// large as the cluster.
type report struct {
	*directory
	self      string
	isWitness bool           // it is a master with slots
	owners    map[int]Master // of the locator's slots

	asked   clock.Instant // read before the question left
	arrived time.Duration // see Locator.nowLocked
}

var clusterNodes, clusterSlots = []any{"cluster", "nodes"}, []any{"cluster", "slots"}

// ask gets the report of a server. CLUSTER NODES has the view, but only CLUSTER SLOTS has the
// addresses that clients are meant to use. Unless withAddrs is set, it asks for those only if the
// cache lacks them.
func (l *Locator) ask(addr string, withAddrs bool) (report, error) {
	cmds := [][]any{clusterNodes}
	if withAddrs {
		cmds = append(cmds, clusterSlots)
	}
	replies, err := l.transport.Send(l.ctx, addr, cmds...)
	if err != nil {
		return report{}, err
	}
	for _, reply := range replies {
		if reply.Err() != nil {
			return report{}, Refusal(reply.Err())
		}
	}
	nodes, _ := replies[0].Text()
	view, err := ParseView(nodes)
	if err != nil {
		return report{}, err
	} else if len(view.Masters) == 0 {
		return report{}, reason.Text("it knows no master with slots: create the cluster first")
	}

	r := newReport(view, l.slots)
	if withAddrs {
		r.directory = l.share(newDirectory(view, replies[1].Val(), addr), addr)
	} else if r.directory = l.shared(view, addr); r.directory == nil {
		return l.ask(addr, true)
	}
	return r, nil
}

// newReport returns a report without a directory.
func newReport(v View, slots []int) report {
	r := report{self: strings.Clone(v.Self), isWitness: v.isMaster(), owners: map[int]Master{}}
	for _, slot := range slots {
		if m, ok := v.Owner(slot); ok {
			r.owners[slot] = Master{ID: strings.Clone(m.ID), epoch: m.epoch}
		}
	}
	return r
}

func (l *Locator) share(d *directory, origin string) *directory {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.directories.put(d, origin, l.nowLocked())
}

func (l *Locator) shared(v View, origin string) *directory {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.directories.get(v, origin, l.nowLocked())
}

// Refusal returns what to do about a server's error in reply to CLUSTER.
func Refusal(err error) error {
	text := reason.ServerText(err.Error()).Error()
	switch {
	case strings.HasPrefix(text, "NOPERM"):
		return reason.Text("it refuses CLUSTER (" + text + "): grant its user +cluster|slots +cluster|nodes")
	case strings.Contains(text, "cluster support disabled"), strings.Contains(text, "unknown"):
		return reason.Text("it is no cluster node (" + text + "): give a redis:// URL (or, in Go, a plain client)")
	}
	return reason.Text("CLUSTER failed: " + text)
}
