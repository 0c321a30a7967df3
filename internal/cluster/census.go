package cluster

import (
	"cmp"
	"iter"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/reason"
)

// memory is how long a report is kept. A pool in use takes a census at least twice in that time.
const memory = time.Minute

// census is the last word of each server. It sends nothing and reads no clock. Its times are those
// of Locator.nowLocked.
//
// An address may pass to a server of another cluster. So ours is the one to which most seeds lead,
// as for a new process, and a report counts only if it is about that cluster.
type census struct {
	seeds   []*server
	servers []*server // sorted by address: the seeds, and those that a report has named
	members members   // of our cluster. Empty until a seed has answered
	// inUse says that a location in that cluster was returned: from then on a tie of the seeds
	// changes nothing.
	inUse bool
}

// server is what is known of one address.
type server struct {
	addr               string
	isSeed             bool
	isMaster, isMember bool          // by some report of our cluster
	busy               bool          // its answer is outstanding
	askedAt            time.Duration // last
	report             *report       // nil: none yet, or err
	ours               bool          // the report is about our cluster
	err                error
}

func newCensus(seeds []string) (c census) {
	for _, addr := range seeds {
		c.server(addr).isSeed = true
	}
	c.seeds = slices.Clone(c.servers)
	return c
}

func (c *census) server(addr string) *server {
	i, found := slices.BinarySearchFunc(c.servers, addr, func(s *server, addr string) int { return cmp.Compare(s.addr, addr) })
	if !found {
		c.servers = slices.Insert(c.servers, i, &server{addr: addr, askedAt: -clock.Forever})
	}
	return c.servers[i]
}

// forget drops old reports. If that leaves none, the seeds decide again: known masters may have
// left and formed a cluster of their own.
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

// wanted returns whom to ask: the seeds and, once there is a report, the masters. If widely is set,
// or there is only one master, it returns all members.
func (c *census) wanted(widely bool) (all []*server) {
	informed := false
	for r := range c.reports(-clock.Forever) {
		informed, widely = true, widely || len(r.masters) == 1
	}
	for _, s := range c.servers {
		if s.isSeed || s.isMaster && informed || s.isMember && widely {
			all = append(all, s)
		}
	}
	return all
}

// mayStayConnected returns whether the connection that has brought a report can serve the next
// census. A connection outlives the DNS record or the virtual address by which it was made, and a
// seed must lead where it would lead a new process.
func (c *census) mayStayConnected(s *server, r *report) bool {
	if !s.isSeed {
		return c.members.match(r.directory)
	}
	_, notAnIP := netip.ParseAddrPort(s.addr)
	return notAnIP == nil && r.addrs[r.self] == s.addr && r.key.host == ""
}

// add takes a server's answer.
func (c *census) add(s *server, r report, err error) {
	if s.busy, s.report, s.err = false, &r, err; err != nil {
		s.report = nil
	}
	s.ours = err == nil && c.members.match(r.directory)
	if ours, others := c.countSeeds(); len(others) > ours {
		c.members, c.inUse = membersOf(others[0].directory), false
		c.classify()
	}
	if !s.ours {
		return
	}
	sources := map[*directory]bool{}
	for r := range c.reports(-clock.Forever) {
		sources[r.directory] = true
	}
	if !maps.Equal(sources, c.members.sources) {
		c.members.set(sources)
		c.classify()
	}
}

// classify brings the servers into line with the members, and forgets the rest.
func (c *census) classify() {
	for addr := range c.members.addrs {
		c.server(addr)
	}
	for _, s := range c.servers {
		s.isMember, s.isMaster = c.members.addrs[s.addr] > 0, c.members.masterAddrs[s.addr] > 0
		s.ours = s.report != nil && c.members.match(s.report.directory)
	}
	c.servers = slices.DeleteFunc(c.servers, func(s *server) bool { return !s.busy && !s.isMember && !s.isSeed })
}

// countSeeds returns how many seeds lead to our cluster, and the reports of those that lead to
// others.
func (c *census) countSeeds() (ours int, others []*report) {
	for _, s := range c.seeds {
		switch r := s.report; {
		case r == nil:
		case s.ours:
			ours++
		default:
			others = append(others, r)
		}
	}
	return ours, others
}

// lead returns by how many seeds our cluster is ahead, if all that have no report and are being
// asked lead to another. While no seed has a report it is a tie.
func (c *census) lead() int {
	ours, others := c.countSeeds()
	if ours+len(others) == 0 {
		return 0
	}
	for _, s := range c.seeds {
		if s.busy && s.report == nil {
			ours--
		}
	}
	return ours - len(others)
}

// reports yields those of our cluster that have arrived since then.
func (c *census) reports(since time.Duration) iter.Seq[*report] {
	return func(yield func(*report) bool) {
		for _, s := range c.servers {
			if s.report != nil && s.ours && s.report.arrived >= since && !yield(s.report) {
				return
			}
		}
	}
}

func (c *census) hasReport(since time.Duration) bool {
	for range c.reports(since) {
		return true
	}
	return false
}

// locate returns the owner that most other masters have named since then, and whether those are
// half of all. Between equals the cluster's own rule decides: the higher epoch. The location has no
// Witnesses yet.
func (c *census) locate(slot int, since time.Duration) (at Location, enough bool, _ error) {
	if ours, others := c.countSeeds(); len(others) > 0 && len(others) >= ours && !c.inUse {
		return Location{}, false, reason.Text("its seeds lead to different clusters: list the servers of one")
	}
	masters := 0
	for r := range c.reports(-clock.Forever) {
		masters = max(masters, len(r.masters))
	}
	most, epoch := -1, int64(0)
	var weighed []Master
	for r := range c.reports(since) {
		owner, ok := r.owners[slot]
		if !ok || slices.Contains(weighed, owner) || r.addrs[owner.ID] == "" {
			continue
		}
		weighed = append(weighed, owner)
		if n := len(c.witnesses(since, slot, owner.ID)); cmp.Or(cmp.Compare(n, most), cmp.Compare(owner.epoch, epoch)) > 0 {
			at, most, epoch, enough = Location{Addr: r.addrs[owner.ID], ID: owner.ID}, n, owner.epoch, n >= masters/2
		}
	}
	switch {
	case !c.hasReport(since):
		return Location{}, false, c.silence()
	case at.ID == "":
		return Location{}, false, reason.Format("no master serves slot %d: check the cluster with redis-cli --cluster check", slot)
	}
	return at, enough, nil
}

// witnesses returns the other masters that have named a server as the owner of a slot since then,
// and when each was last asked.
func (c *census) witnesses(since time.Duration, slot int, id string) map[string]clock.Instant {
	all := map[string]clock.Instant{}
	for r := range c.reports(since) {
		if owner, ok := r.owners[slot]; !ok || owner.ID != id || r.self == id || !r.isWitness {
			continue
		}
		// A server may have several addresses.
		if other, twice := all[r.self]; !twice || other.Mono < r.asked.Mono {
			all[r.self] = r.asked
		}
	}
	return all
}

// silence returns why there is no report.
func (c *census) silence() error {
	for _, s := range c.seeds {
		if s.err != nil {
			return reason.Because(s.err, reason.Format("the cluster's servers cannot be asked for its master: %s: %v", s.addr, s.err))
		}
	}
	return reason.Text("the cluster's servers cannot be asked for its master")
}
