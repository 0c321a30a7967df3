package cluster

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/reason"
)

// memory is how long a report is kept. A pool in use takes a census at least twice in that time.
const memory = time.Minute

// census is the last word of each server. It sends nothing and reads no clock. Its times are those of Locator.nowLocked.
//
// An address may pass to a server of another cluster. So ours is the one to which most seeds lead, as for a new process, and a report
// counts only if it is about that cluster.
type census struct {
	seeds   []string
	servers map[string]*server // by address: the seeds, and those that a report has named
	members map[string]string  // of our cluster: addresses by ID. Empty until a seed has answered
	inUse   bool               // a location in that cluster was returned: from then on a tie of the seeds changes nothing
}

// server is what is known of one address.
type server struct {
	addr    string
	busy    bool          // its answer is outstanding
	askedAt time.Duration // last
	report  *report       // nil: none yet, or err
	err     error
}

func newCensus(seeds []string) census {
	return census{seeds: slices.Compact(slices.Sorted(slices.Values(seeds))), servers: map[string]*server{}}
}

func (c *census) server(addr string) *server {
	if c.servers[addr] == nil {
		c.servers[addr] = &server{addr: addr, askedAt: -clock.Forever}
	}
	return c.servers[addr]
}

// forget drops old reports. If that leaves none, the seeds decide again: known masters may have left and formed a cluster of their own.
func (c *census) forget(before time.Duration) {
	dropped := false
	for _, s := range c.servers {
		if s.report != nil && s.report.arrived < before {
			s.report, dropped = nil, true
		}
	}
	if dropped && !c.hasReport(before) {
		c.inUse = false
	}
}

// wanted returns whom to ask: the seeds and the masters. If widely is set, or there is only one master, also the replicas.
func (c *census) wanted(since time.Duration, widely bool) (all []*server) {
	addrs := slices.Clone(c.seeds)
	reports := c.reports(since)
	if len(reports) == 0 {
		reports = c.reports(-clock.Forever)
	}
	for _, r := range reports {
		for _, m := range r.Masters {
			addrs = append(addrs, r.addrs[m.ID])
		}
		widely = widely || len(r.Masters) == 1
	}
	if widely {
		addrs = slices.AppendSeq(addrs, maps.Values(c.members))
	}
	slices.Sort(addrs)
	for _, addr := range slices.Compact(addrs) {
		if addr != "" {
			all = append(all, c.server(addr))
		}
	}
	return all
}

// add takes a server's answer.
func (c *census) add(s *server, r report, err error) {
	if s.busy, s.report, s.err = false, &r, err; err != nil {
		s.report = nil
	}
	if ours, others := c.countSeeds(); len(others) > ours {
		c.members, c.inUse = others[0].addrs, false
	}
	if s.report == nil || !c.isOurs(s.report) {
		return
	}

	// Remember the servers that the reports name, and forget the rest. An ID may have several addresses: one that is forgotten while a
	// report names it would be asked again at once.
	members, named := map[string]string{}, map[string]bool{}
	for _, r := range append(c.reports(-clock.Forever), &r) {
		for id, addr := range r.addrs {
			members[id], named[addr] = addr, true
		}
	}
	c.members = members
	maps.DeleteFunc(c.servers, func(addr string, s *server) bool {
		return !s.busy && !named[addr] && !slices.Contains(c.seeds, addr)
	})
}

// isOurs returns whether most of a report's masters are members, or it names most members, as after the cluster has grown. One is too
// few: a server keeps its ID when it joins another cluster.
func (c *census) isOurs(r *report) bool {
	known, kept := 0, 0
	for _, m := range r.Masters {
		if c.members[m.ID] != "" || r.addrs[m.ID] == "" {
			known++
		}
	}
	if known > len(r.Masters)/2 {
		return true
	}
	for id := range c.members {
		if r.addrs[id] != "" {
			kept++
		}
	}
	return kept > len(c.members)/2
}

// countSeeds returns how many seeds lead to our cluster, and the reports of those that lead to others.
func (c *census) countSeeds() (ours int, others []*report) {
	for _, addr := range c.seeds {
		switch r := c.server(addr).report; {
		case r == nil:
		case c.isOurs(r):
			ours++
		default:
			others = append(others, r)
		}
	}
	return ours, others
}

// lead returns by how many seeds our cluster is ahead, if all that have no report and are being asked lead to another. While no
// seed has a report it is a tie.
func (c *census) lead() int {
	ours, others := c.countSeeds()
	if ours+len(others) == 0 {
		return 0
	}
	for _, addr := range c.seeds {
		if s := c.server(addr); s.busy && s.report == nil {
			ours--
		}
	}
	return ours - len(others)
}

// reports returns those of our cluster that have arrived since then, the oldest first.
func (c *census) reports(since time.Duration) (all []*report) {
	for _, s := range c.servers {
		if r := s.report; r != nil && r.arrived >= since && c.isOurs(r) {
			all = append(all, r)
		}
	}
	slices.SortFunc(all, func(a, b *report) int {
		return cmp.Or(cmp.Compare(a.asked.Mono, b.asked.Mono), cmp.Compare(a.Self, b.Self))
	})
	return all
}

func (c *census) hasReport(since time.Duration) bool { return len(c.reports(since)) > 0 }

// locate returns the owner that most other masters have named since then, and whether those are half of all. Between equals the
// cluster's own rule decides: the higher epoch.
func (c *census) locate(slot int, since time.Duration) (at Location, enough bool, _ error) {
	if ours, others := c.countSeeds(); len(others) > 0 && len(others) >= ours && !c.inUse {
		return Location{}, false, reason.Text("its seeds lead to different clusters: list the servers of one")
	}
	fresh := c.reports(since)
	all, masters := c.reports(-clock.Forever), 0
	for _, r := range all {
		masters = max(masters, len(r.Masters))
	}
	most, epoch := -1, int64(0)
	for _, r := range fresh {
		owner, ok := r.Owner(slot)
		if !ok || r.addrs[owner.ID] == "" {
			continue
		}
		if n := len(witnesses(fresh, slot, owner.ID)); cmp.Or(cmp.Compare(n, most), cmp.Compare(owner.epoch, epoch)) > 0 {
			at, most, epoch, enough = Location{Addr: r.addrs[owner.ID], ID: owner.ID}, n, owner.epoch, n >= masters/2
		}
	}
	switch {
	case len(fresh) == 0:
		return Location{}, false, c.silence()
	case at.ID == "":
		return Location{}, false, reason.Format("no master serves slot %d: check the cluster with redis-cli --cluster check", slot)
	}
	at.Witnesses = witnesses(all, slot, at.ID)
	return at, enough, nil
}

// witnesses returns the other masters that name a server as the owner of a slot. reports has the oldest first.
func witnesses(reports []*report, slot int, id string) map[string]clock.Instant {
	all := map[string]clock.Instant{}
	for _, r := range reports {
		if owner, _ := r.Owner(slot); owner.ID == id && r.Self != id && r.isMaster() {
			all[r.Self] = r.asked
		}
	}
	return all
}

// silence returns why there is no report.
func (c *census) silence() error {
	for _, addr := range c.seeds {
		if err := c.server(addr).err; err != nil {
			return reason.Format("the cluster's servers cannot be asked for its master: %s: %v", addr, err)
		}
	}
	return reason.Text("the cluster's servers cannot be asked for its master")
}
