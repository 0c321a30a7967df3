package cluster

import "maps"

// members is the servers of one cluster: the union of some directories. It counts how many name
// each, so a change costs only as much as the directories that come and go.
type members struct {
	sources     map[*directory]bool
	ids         counts // set replaces this map, so others may go on reading it
	addrs       counts // an ID may have several
	masterAddrs counts
}

// counts has no entry of 0.
type counts map[string]int

func (c counts) add(key string, n int) {
	if c[key] += n; c[key] == 0 {
		delete(c, key)
	}
}

func membersOf(d *directory) members {
	m := members{ids: counts{}, addrs: counts{}, masterAddrs: counts{}}
	m.set(map[*directory]bool{d: true})
	return m
}

// set replaces the directories.
func (m *members) set(sources map[*directory]bool) {
	m.ids = maps.Clone(m.ids)
	for d := range sources {
		if !m.sources[d] {
			m.count(d, 1)
		}
	}
	for d := range m.sources {
		if !sources[d] {
			m.count(d, -1)
		}
	}
	m.sources = sources
}

func (m *members) count(d *directory, n int) {
	for id, addr := range d.addrs {
		m.ids.add(id, n)
		m.addrs.add(addr, n)
	}
	for _, id := range d.masters {
		if addr := d.addrs[id]; addr != "" {
			m.masterAddrs.add(addr, n)
		}
	}
}

// match returns whether most of a directory's masters are members, or it names most members, as
// after the cluster has grown. One is too few: a server keeps its ID when it joins another cluster.
func (m *members) match(d *directory) bool {
	if m.sources == nil || m.sources[d] {
		return m.sources[d]
	}
	known, kept := 0, 0
	for _, id := range d.masters {
		if m.ids[id] > 0 || d.addrs[id] == "" {
			known++
		}
	}
	for id := range d.addrs {
		if m.ids[id] > 0 {
			kept++
		}
	}
	return known > len(d.masters)/2 || kept > len(m.ids)/2
}
