package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/redlock/redlock/redlocktest"
)

// Sizes in pixels.
const (
	wide      = 1180 // the whole picture
	narrow    = 424  // for phones: the names are above the picture
	labels    = 148  // the column of names
	margin    = 16   // at the right
	axis      = 30
	nodeRow   = 42
	groupGap  = 14
	laneRow   = 30 // one resource of a client
	flagRow   = 18 // above the lanes: short notes
	tickRow   = 16 // below the lanes: failed tries and writes
	barHeight = 14

	maxClients = 24 // rows; others are not drawn
	maxNodes   = 24
	maxHolds   = 400 // of one client; others are drawn as short ones
	maxBands   = 40  // of one row; if there are more, they are drawn without text
)

// picture draws one piece of the history.
type picture struct {
	svg
	story    *story
	names    map[string]string
	from, to time.Duration
	width    int
	height   float64
	rows     []row
}

// row is the place of a name.
type row struct {
	y, height     float64
	name, address string
}

// draw draws the time between from and to.
func draw(s *story, names map[string]string, from, to time.Duration, width int, id, title string) *picture {
	if to <= from {
		to = from + 1
	}
	p := &picture{story: s, names: names, from: from, to: to, width: width}
	p.body()
	body := p.String()
	p.svg = svg{}
	class := "wide"
	if width < wide {
		class = "narrow"
	}
	fmt.Fprintf(p, `<svg class="%s" role="img" aria-labelledby="%s-title %s-desc" width="%d" height="%s" viewBox="0 0 %d %s">`+"\n", class, id, id, width,
		num(p.height), width, num(p.height))
	fmt.Fprintf(p, "<title id=\"%s-title\">%s</title>\n<desc id=\"%s-desc\">%s</desc>\n", id, escape(title), id, escape(p.describe()))
	p.WriteString(body)
	p.WriteString("</svg>\n")
	return p
}

// x returns the horizontal position of a moment. It is always inside the plot.
func (p *picture) x(at time.Duration) float64 {
	share := (float64(at) - float64(p.from)) / (float64(p.to) - float64(p.from))
	if math.IsNaN(share) {
		share = 0
	}
	return labels + float64(p.plot())*min(1, max(0, share))
}

// plot returns the width of the part to the right of the names.
func (p *picture) plot() int { return p.width - labels - margin }

// inside returns whether the picture shows any part of the time between from and to.
func (p *picture) inside(from, to time.Duration) bool { return to >= p.from && from <= p.to }

func (p *picture) name(node string) string { return cmp.Or(p.names[node], node) }

// body draws everything, from top to bottom.
func (p *picture) body() {
	y := float64(axis)
	nodes, clients := p.story.nodes, p.story.clients
	for _, n := range nodes[:min(len(nodes), maxNodes)] {
		p.node(n, y)
		y += nodeRow
	}
	y += groupGap
	for _, c := range clients[:min(len(clients), maxClients)] {
		y += p.client(c, y)
	}
	p.height = y + 4
	rows := p.String()

	// Draw the grid and the times of faults first, because they are behind the rows.
	p.svg = svg{}
	p.faultTimes()
	p.grid()
	p.WriteString(rows)
}

// grid draws the lines of the time axis.
func (p *picture) grid() {
	every := tick(p.to-p.from, p.plot()/80)
	zero := p.story.from
	first := p.from
	if rest := (first - zero) % every; rest != 0 {
		first += every - rest
	}
	if first < p.from { // the sum did not fit into a Duration
		return
	}
	const most = 30
	for i, at := 0, first; i < most && at <= p.to && at >= first; i, at = i+1, at+every {
		x := p.x(at)
		p.path("grid", fmt.Sprintf("M%s %dV%s", num(x), axis-6, num(p.height)), "")
		label := clockText(at-zero, every)
		class := "tick"
		if x+textWidth(label)/2 > float64(p.width) {
			class = "tick end"
		}
		p.text(class, x, axis-12, label)
	}
}

// tick returns a round time so that at most most of them fit into d.
func tick(d time.Duration, most int) time.Duration {
	for unit := time.Microsecond; ; unit *= 10 {
		if unit > 10*time.Second {
			break
		}
		for _, k := range []time.Duration{1, 2, 5} {
			if d/(k*unit) <= time.Duration(most) {
				return k * unit
			}
		}
	}
	for _, k := range []time.Duration{1, 2, 5, 10, 15, 30, 60, 120, 360, 720, 1440} {
		if d/(k*time.Minute) <= time.Duration(most) {
			return k * time.Minute
		}
	}
	return max(d/10, 1)
}

func clockText(d, every time.Duration) string {
	switch {
	case every >= time.Hour && d%time.Hour == 0:
		return fmt.Sprintf("%d h", d/time.Hour)
	case every >= time.Minute && d%time.Minute == 0:
		return fmt.Sprintf("%d min", d/time.Minute)
	case every >= time.Second:
		return fmt.Sprintf("%d s", d/time.Second)
	case every >= time.Millisecond:
		return fmt.Sprintf("%.3g s", d.Seconds())
	}
	return d.String()
}

// faultTimes marks the times of all faults, behind all rows.
func (p *picture) faultTimes() {
	cols := newColumns(p)
	mark := func(bands []band) {
		for _, b := range bands {
			if !b.measured {
				cols.mark(b.from, b.to, 1)
			}
		}
	}
	for _, n := range p.story.nodes {
		mark(n.bands)
	}
	for _, c := range p.story.clients {
		mark(c.bands)
	}
	for _, r := range cols.runs() {
		if r.value == 1 {
			p.rect("trouble", r.x, axis-6, r.width, p.height-axis+6, "")
		}
	}
}

// label writes a row's name to its left.
func (p *picture) label(y, height float64, name, under string) {
	p.rows = append(p.rows, row{y, height, name, under})
	p.text("name", 0, y+height/2+4, short(name, 20))
}

// node draws a node's row: its faults, and below them whether clients reach it and let it vote.
func (p *picture) node(n *nodeStory, y float64) {
	p.label(y+14, nodeRow-14, p.name(n.name), n.name)
	p.bands(n.bands, y, 14, p.name(n.name))
	cols, now, since := newColumns(p), up, p.story.from
	// The last state also fills the space after the last record.
	for _, c := range append(slices.Clip(n.states), change{max(p.story.to, p.to), up}) {
		cols.mark(since, c.at, int(now))
		now, since = c.state, c.at
	}
	p.rect("up", labels, y+18, float64(p.plot()), barHeight, p.name(n.name)+" is up and has its vote")
	for _, r := range cols.runs() {
		switch class, title := stateText(state(r.value)); {
		case class != "":
			p.rect("blank", r.x, y+18, r.width, barHeight, "")
			p.rect(class, r.x, y+18, r.width, barHeight, p.name(n.name)+" "+title)
			if word := stateWord[state(r.value)]; r.width > textWidth(word)+10 {
				p.rect("plate", r.x+4, y+19, textWidth(word)+4, barHeight-2, "")
				p.text("in", r.x+6, y+18+barHeight-3, word)
			}
		}
	}
}

var stateWord = map[state]string{noVote: "no vote", someLost: "partly", allLost: "away"}

func stateText(s state) (class, title string) {
	switch s {
	case noVote:
		return "novote", "has no vote, because it may have forgotten locks"
	case someLost:
		return "partly", "cannot be reached by some clients"
	case allLost:
		return "away", "cannot be reached"
	}
	return "", ""
}

// bands draws the faults of a row, with their names.
func (p *picture) bands(bands []band, y, height float64, of string) {
	var visible []band
	for _, b := range bands {
		if p.inside(b.from, b.to) {
			visible = append(visible, b)
		}
	}
	if len(visible) > maxBands {
		cols := newColumns(p)
		for _, b := range visible {
			cols.mark(b.from, b.to, 1)
		}
		for _, r := range cols.runs() {
			if r.value == 1 {
				p.rect("fault", r.x, y+height-3, r.width, 3, fmt.Sprintf("%s: %d faults in all", of, len(visible)))
			}
		}
		return
	}
	free := float64(labels)
	for _, b := range visible {
		x, to := p.x(b.from), p.x(b.to)
		title := fmt.Sprintf("%s: %s, from %s to %s", of, b.text, span(b.from-p.story.from), span(b.to-p.story.from))
		p.rect("fault", x, y+height-3, max(2, min(to, float64(p.width))-x), 3, title)
		w := textWidth(b.text)
		at := min(x, float64(p.width)-w-2)
		if at >= free {
			p.text("said", at, y+height-5, b.text)
			free = at + w + 8
		}
	}
}

// describe describes the picture for people who cannot see it.
func (p *picture) describe() string {
	var b strings.Builder
	fmt.Fprintf(&b, "Time goes from left to right, %s in all. ", span(p.to-p.from))
	fmt.Fprintf(&b, "One row for each of %d nodes: what was done to it, and whether its clients could reach it and let it vote. ", len(p.story.nodes))
	fmt.Fprintf(&b, "One row for each of %d clients: when it held a lock and how much of the lock's life was left. ", len(p.story.clients))
	for _, c := range p.story.clients[:min(len(p.story.clients), maxClients)] {
		held, lost := 0, 0
		for _, h := range c.holds {
			if p.inside(h.deadlines[0].at, h.end) {
				held++
				if h.ending == redlocktest.Lost {
					lost++
				}
			}
		}
		fmt.Fprintf(&b, "%s held %d, lost %d. ", c.name, held, lost)
	}
	return b.String()
}
