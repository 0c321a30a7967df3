package report

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/redlock/redlock/redlocktest"
)

// story is a history, prepared for drawing.
type story struct {
	from, to time.Duration // the first and the last record
	nodes    []*nodeStory
	clients  []*clientStory
	longest  float64 // the longest validity, in nanoseconds
	lanes    int     // how many resources of one client have their own lane
}

// nodeStory is the row of a node.
type nodeStory struct {
	name   string
	bands  []band
	states []change
}

// clientStory is the row of a client.
type clientStory struct {
	name      string
	resources []string // sorted, and each once, when the story is finished
	holds     []*hold
	tries     []time.Duration // calls that got no lock
	writes    []moment
	bands     []band
}

// band is the time of a fault, or of a pause of a process.
type band struct {
	from, to time.Duration
	text     string
	clients  int // how many clients had the fault; 0: all
	client   string
	measured bool // a pause that the process has measured, not a fault that the test has made
}

// change is the beginning of a state.
type change struct {
	at    time.Duration
	state state
}

// state says what the clients know about a node. If a column has several states, the highest is
// drawn.
type state int

const (
	up state = iota
	noVote
	someLost // some clients cannot reach it
	allLost
)

// moment is a write and its result.
type moment struct {
	at   time.Duration
	kind redlocktest.Kind
}

// hold is one lock, from its acquisition to its end.
type hold struct {
	resource   string
	token      string
	fence      uint64
	deadlines  []step
	end        time.Duration
	ending     redlocktest.Kind // Releasing, Lost or ClientEnded; "" if its end has no record
	text       string
	reportedAt time.Duration // when the loss was reported
}

// step is a deadline, and when it became known.
type step struct{ at, deadline time.Duration }

// deadline returns the last known deadline, or 0.
func (h *hold) deadline() time.Duration { return h.deadlines[len(h.deadlines)-1].deadline }

const (
	maxLanes    = 4  // of one client
	maxAllLanes = 24 // of all clients together; if they need more, each client has one
)

// read makes a story from records, which must be in the order of At.
func read(records []redlocktest.Record, names map[string]string) *story {
	s := &story{}
	if len(records) == 0 {
		return s
	}
	s.from, s.to = records[0].At, records[len(records)-1].At
	r := &reader{story: s, nodes: map[string]*nodeStory{}, clients: map[string]*clientStory{}, open: map[string]map[string]*hold{},
		faults: map[faultKey][]*band{}, views: map[string]*nodeView{}}
	for name := range names {
		r.node(name)
	}
	for _, rec := range records {
		r.add(rec)
	}
	r.finish(names)
	return s
}

type faultKey struct{ node, client, text string }

// nodeView has the clients that do not reach a node, and those for which it has no vote.
type nodeView struct{ lost, noVote map[string]bool }

// reader collects the parts of a story.
type reader struct {
	story      *story
	nodes      map[string]*nodeStory
	clients    map[string]*clientStory
	open       map[string]map[string]*hold // by client and token: the locks that have not ended
	faults     map[faultKey][]*band
	bands      []placedBand
	views      map[string]*nodeView
	nodeEvents []redlocktest.Record
}

// placedBand is a band and its row.
type placedBand struct {
	key faultKey
	*band
}

func (r *reader) node(name string) *nodeStory {
	n := r.nodes[name]
	if n == nil {
		n = &nodeStory{name: name}
		r.nodes[name] = n
		r.story.nodes = append(r.story.nodes, n)
	}
	return n
}

func (r *reader) client(name string) *clientStory {
	c := r.clients[name]
	if c == nil {
		c = &clientStory{name: name}
		r.clients[name] = c
		r.story.clients = append(r.story.clients, c)
	}
	return c
}

// add adds one record.
func (r *reader) add(rec redlocktest.Record) {
	if rec.Node != "" {
		r.node(rec.Node)
	}
	// A client that only measures its timers has no row.
	if rec.Client != "" && rec.Kind != redlocktest.Delayed {
		r.client(rec.Client)
	}
	open := r.open[rec.Client]
	switch rec.Kind {
	case redlocktest.Acquired:
		r.acquired(rec)
	case redlocktest.Extended:
		if h := open[rec.Hold]; h != nil && rec.Deadline != 0 {
			h.deadlines = append(h.deadlines, step{rec.At, rec.Deadline})
		}
	case redlocktest.Releasing, redlocktest.Lost:
		if h := open[rec.Hold]; h != nil {
			h.ending, h.end, h.reportedAt, h.text = rec.Kind, rec.At, rec.At, rec.Text
			delete(open, rec.Hold)
		}
	case redlocktest.ClientEnded:
		for _, h := range open {
			h.ending, h.end = rec.Kind, rec.At
		}
		delete(r.open, rec.Client)
	case redlocktest.Failed:
		c := r.client(rec.Client)
		c.tries = append(c.tries, rec.At)
	case redlocktest.Wrote, redlocktest.WriteRefused, redlocktest.WriteUnknown:
		c := r.client(rec.Client)
		c.writes = append(c.writes, moment{rec.At, rec.Kind})
	case redlocktest.Fault:
		k := faultKey{rec.Node, rec.Client, rec.Text}
		b := &band{from: rec.At, to: math.MaxInt64, text: rec.Text, client: rec.Client}
		r.faults[k] = append(r.faults[k], b)
		r.bands = append(r.bands, placedBand{k, b})
	case redlocktest.Healed:
		k := faultKey{rec.Node, rec.Client, rec.Text}
		for _, b := range r.faults[k] {
			b.to = rec.At
		}
		delete(r.faults, k)
	case redlocktest.Frozen:
		c := r.client(rec.Client)
		c.bands = append(c.bands, band{from: min(rec.Began, rec.At), to: rec.At, text: "stood still", measured: true})
	case redlocktest.NodeEvent:
		r.nodeEvents = append(r.nodeEvents, rec)
	}
}

func (r *reader) acquired(rec redlocktest.Record) {
	h := &hold{resource: strings.Join(rec.Resources, " + "), token: rec.Hold, fence: rec.Fence,
		deadlines: []step{{rec.At, rec.Deadline}}}
	c := r.client(rec.Client)
	c.holds, c.resources = append(c.holds, h), append(c.resources, h.resource)
	if r.open[rec.Client] == nil {
		r.open[rec.Client] = map[string]*hold{}
	}
	r.open[rec.Client][rec.Hold] = h
	if rec.Deadline != 0 {
		r.story.longest = max(r.story.longest, float64(rec.Deadline)-float64(rec.At))
	}
}

// finish adds everything that depends on all records.
func (r *reader) finish(names map[string]string) {
	s, lanes := r.story, 0
	for _, c := range s.clients {
		for _, h := range c.holds {
			if h.ending == "" { // there is no record of its end
				h.end = s.to
			}
			if d := h.deadline(); d != 0 && d < h.end {
				h.end = d
			}
			h.end = max(h.end, h.deadlines[0].at)
		}
		slices.Sort(c.resources)
		c.resources = slices.Compact(c.resources)
		lanes += max(1, min(len(c.resources), maxLanes))
	}
	if s.lanes = maxLanes; lanes > maxAllLanes {
		s.lanes = 1
	}
	r.placeBands()
	r.findStates()
	byName := func(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) }
	slices.SortFunc(s.clients, func(a, b *clientStory) int { return byName(a.name, b.name) })
	slices.SortFunc(s.nodes, func(a, b *nodeStory) int { return byName(cmp.Or(names[a.name], a.name), cmp.Or(names[b.name], b.name)) })
}

// placeBands puts each band into its row. If the same fault of a node was recorded for several
// clients, it makes one band of them.
func (r *reader) placeBands() {
	type same struct {
		node, text string
		// from and to are in tenths of a second, because a test makes the fault for one client
		// after the other.
		from, to int64
	}
	shared := map[same]int{} // by fault: its index in the node's bands, plus 1
	const apart = int64(100 * time.Millisecond)
	for _, p := range r.bands {
		b := *p.band
		b.to = min(b.to, r.story.to)
		b.to = max(b.to, b.from)
		switch {
		case p.key.node != "" && p.key.client != "":
			n := r.node(p.key.node)
			k := same{p.key.node, p.key.text, int64(b.from) / apart, int64(b.to) / apart}
			if i := shared[k]; i > 0 {
				n.bands[i-1].clients++
				continue
			}
			b.clients = 1
			n.bands = append(n.bands, b)
			shared[k] = len(n.bands)
		case p.key.node != "":
			n := r.node(p.key.node)
			n.bands = append(n.bands, b)
		case p.key.client != "":
			c := r.client(p.key.client)
			c.bands = append(c.bands, b)
		default: // everything is broken
			for _, n := range r.story.nodes {
				n.bands = append(n.bands, b)
			}
		}
	}
	for _, n := range r.story.nodes {
		for i := range n.bands {
			if b := &n.bands[i]; b.clients == 1 && len(r.story.clients) > 1 {
				b.text += " for " + b.client
			}
		}
	}
}

// findStates finds the states of each node, as all clients together know them.
func (r *reader) findStates() {
	observers := map[string]bool{}
	for _, rec := range r.nodeEvents {
		observers[rec.Client] = true
	}
	for _, c := range r.story.clients {
		if len(c.holds) > 0 {
			// A client that had locks and reported no node reaches all of them.
			observers[c.name] = true
		}
	}
	for _, rec := range r.nodeEvents {
		if rec.Node == "" {
			continue
		}
		v := r.views[rec.Node]
		if v == nil {
			v = &nodeView{map[string]bool{}, map[string]bool{}}
			r.views[rec.Node] = v
		}
		switch rec.Text {
		case "lost":
			v.lost[rec.Client] = true
		case "back":
			delete(v.lost, rec.Client)
		case "vote lost":
			v.noVote[rec.Client] = true
		case "vote back":
			delete(v.noVote, rec.Client)
		}
		n := r.node(rec.Node)
		n.states = append(n.states, change{rec.At, v.state(len(observers))})
	}
}

func (v *nodeView) state(clients int) state {
	switch {
	case len(v.lost) >= clients:
		return allLost
	case len(v.lost) > 0:
		return someLost
	case len(v.noVote) > 0:
		return noVote
	}
	return up
}
