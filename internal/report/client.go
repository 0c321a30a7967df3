package report

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redlock/redlock/redlocktest"
)

// client draws a client's row, and returns its height.
func (p *picture) client(c *clientStory, y float64) float64 {
	lanes := max(1, min(len(c.resources), p.story.lanes))
	height := float64(flagRow + lanes*laneRow + tickRow + 6)
	p.label(y+flagRow, float64(lanes*laneRow), p.name(c.name), "")
	p.pauses(c, y+flagRow-2, float64(lanes*laneRow)+4)
	free := float64(labels)
	flag := func(x float64, class, text string) {
		w := textWidth(text)
		if at := min(x+7, float64(p.width)-w-2); at >= free {
			p.text("said "+class, at, y+flagRow-5, text)
			free = at + w + 8
		}
	}
	for lane := range lanes {
		top := y + flagRow + float64(lane*laneRow)
		p.path("base", fmt.Sprintf("M%d %sH%d", labels, num(top+laneRow-2), p.width-margin), "")
	}
	for _, b := range c.bands[:min(len(c.bands), maxBands)] {
		if !b.measured && p.inside(b.from, b.to) {
			flag(p.x(b.from)-7, "", b.text)
		}
	}
	p.holds(c, y+flagRow, lanes, flag)
	p.ticks(c, y+flagRow+float64(lanes*laneRow)+2)
	return height
}

// pauses draws the times in which the client's process stood still.
func (p *picture) pauses(c *clientStory, y, height float64) {
	if len(c.bands) <= maxBands {
		for _, b := range c.bands {
			if p.inside(b.from, b.to) {
				x := p.x(b.from)
				p.rect("still", x, y, max(2, p.x(b.to)-x), height, c.name+": "+b.text+" for "+span(b.to-b.from))
			}
		}
		return
	}
	cols := newColumns(p)
	for _, b := range c.bands {
		cols.mark(b.from, b.to, 1)
	}
	for _, r := range cols.runs() {
		p.rect("still", r.x, y, r.width, height, "")
	}
}

// laneOf returns the lane of a resource. The last lane has all resources that do not fit.
func (c *clientStory) laneOf(resource string, lanes int) int {
	lane, _ := slices.BinarySearch(c.resources[:lanes-1], resource)
	return lane
}

// holds draws the client's locks. Those that are too short to see are drawn as one.
func (p *picture) holds(c *clientStory, y float64, lanes int, flag func(x float64, class, text string)) {
	brief := make([]*columns, lanes)
	counts := make([]int, lanes)
	var losses []*hold
	drawn := 0
	for _, h := range c.holds {
		last := h.end
		if h.ending == redlocktest.Lost {
			last = max(last, h.reportedAt)
		}
		if !p.inside(h.deadlines[0].at, last) {
			continue
		}
		lane := c.laneOf(h.resource, lanes)
		top := y + float64(lane*laneRow)
		if p.x(h.end)-p.x(h.deadlines[0].at) < 4 || drawn == maxHolds {
			if brief[lane] == nil {
				brief[lane] = newColumns(p)
			}
			brief[lane].mark(h.deadlines[0].at, h.end, 1)
			counts[lane]++
		} else {
			drawn++
			p.hold(c, h, top)
		}
		if h.ending == redlocktest.Lost && h.reportedAt >= p.from && h.reportedAt <= p.to {
			losses = append(losses, h)
		}
	}
	for lane, cols := range brief {
		if cols == nil {
			continue
		}
		var d strings.Builder
		for _, r := range cols.runs() {
			w := max(r.width, 2) // a width of one pixel is hard to see
			fmt.Fprintf(&d, "M%s %sh%sv%dh-%sz", num(r.x), num(y+float64(lane*laneRow)+4), num(w), laneRow-6, num(w))
		}
		p.path("brief", d.String(), fmt.Sprintf("%s: %d short holds", c.name, counts[lane]))
	}
	p.losses(c, losses, y, lanes, flag)
}

// losses marks the moments at which losses were reported.
func (p *picture) losses(c *clientStory, losses []*hold, y float64, lanes int, flag func(x float64, class, text string)) {
	drawn := map[int]int{} // losses in each column of pixels
	for _, h := range losses {
		x := p.x(h.reportedAt)
		if drawn[int(x)]++; drawn[int(x)] > 1 {
			continue
		}
		x = min(max(x, labels+5), float64(p.width)-6)
		mid := y + float64(c.laneOf(h.resource, lanes)*laneRow) + laneRow/2 - 1
		late := ""
		if d := h.deadline(); d != 0 {
			late = fmt.Sprintf(", %s after its deadline", span(h.reportedAt-d))
			if h.reportedAt < d {
				late = fmt.Sprintf(", %s before its deadline", span(d-h.reportedAt))
			}
		}
		p.path("lost", fmt.Sprintf("M%s %sl10 10m0 -10l-10 10", num(x-5), num(mid-5)), c.name+" is told of the loss"+late+": "+h.text)
		flag(x, "bad", "lost")
	}
}

// hold draws one lock. Its height shows how much time was left at each moment.
func (p *picture) hold(c *clientStory, h *hold, top float64) {
	const high = laneRow - 6
	bottom := top + laneRow - 2
	left := func(s step, at time.Duration) float64 {
		if s.deadline == 0 || p.story.longest <= 0 {
			return 1
		}
		return min(1, max(0, (float64(s.deadline)-float64(at))/p.story.longest))
	}
	x, to := p.x(h.deadlines[0].at), p.x(h.end)
	title := fmt.Sprintf("%s holds %s with fence %d, from %s to %s, renewed %d times; %s", c.name, h.resource, h.fence,
		span(h.deadlines[0].at-p.story.from), span(h.end-p.story.from), len(h.deadlines)-1, endText(h))
	p.rect("hold", x, bottom-high, to-x, high, title)
	if (to-x)/float64(len(h.deadlines)) < 3 { // the renewals are too close to each other
		p.rect("life", x, bottom-high/2, to-x, high/2, title)
	} else {
		var d, renewals strings.Builder
		fmt.Fprintf(&d, "M%s %s", num(x), num(bottom))
		for i, s := range h.deadlines {
			next := h.end
			if i+1 < len(h.deadlines) {
				next = h.deadlines[i+1].at
			}
			from, until := max(s.at, p.from), min(next, p.to)
			if until < from {
				continue
			}
			fmt.Fprintf(&d, "L%s %sL%s %s", num(p.x(from)), num(bottom-high*left(s, from)), num(p.x(until)), num(bottom-high*left(s, until)))
			if i > 0 && s.at >= p.from && s.at <= p.to {
				fmt.Fprintf(&renewals, "M%s %sv-%d", num(p.x(s.at)), num(bottom), int(high))
			}
		}
		fmt.Fprintf(&d, "L%s %sz", num(to), num(bottom))
		p.path("life", d.String(), title)
		p.path("renewal", renewals.String(), "renewed")
	}
	switch {
	case h.ending == redlocktest.Releasing && h.end <= p.to:
		p.path("released", fmt.Sprintf("M%s %sv-%d", num(to), num(bottom+2), int(high)+4), c.name+" releases it")
	case h.ending == redlocktest.Lost && h.reportedAt > h.end && h.end <= p.to:
		p.path("late", fmt.Sprintf("M%s %sH%s", num(to), num(bottom-high/2), num(p.x(h.reportedAt))), "its deadline has passed, but the loss was not reported yet")
	}
	if w := textWidth(short(h.resource, 24)); len(c.resources) > 1 && to-x > w+8 {
		p.rect("plate", x+3, bottom-high+1, w+2, 13, "")
		p.text("in", x+4, bottom-high+11, short(h.resource, 24))
	}
}

func endText(h *hold) string {
	switch h.ending {
	case redlocktest.Releasing:
		return "released"
	case redlocktest.Lost:
		return "lost: " + h.text
	case redlocktest.ClientEnded:
		return "its process ended"
	}
	return "no record of its end"
}

// ticks draws failed tries and writes.
func (p *picture) ticks(c *clientStory, y float64) {
	cols := newColumns(p)
	n := 0
	for _, at := range c.tries {
		if p.inside(at, at) {
			n++
			cols.mark(at, at, 1)
		}
	}
	var d strings.Builder
	for _, r := range cols.runs() {
		for x := r.x; x < r.x+r.width; x += 3 { // with less space between, they look like a bar
			fmt.Fprintf(&d, "M%s %sv6", num(x+0.5), num(y+2))
		}
	}
	p.path("try", d.String(), fmt.Sprintf("%s: %d failed tries", c.name, n))
	drawn := map[int]bool{}
	for _, w := range c.writes {
		x := min(max(p.x(w.at), labels+4), float64(p.width)-5)
		key := int(x)/3*4 + map[redlocktest.Kind]int{redlocktest.Wrote: 0, redlocktest.WriteRefused: 1, redlocktest.WriteUnknown: 2}[w.kind]
		if w.at < p.from || w.at > p.to || drawn[key] {
			continue
		}
		drawn[key] = true
		tri := fmt.Sprintf("M%s %sl4 8h-8z", num(x), num(y+3))
		switch w.kind {
		case redlocktest.Wrote:
			p.path("wrote", tri, c.name+" writes to the store")
		case redlocktest.WriteRefused:
			p.path("refused", tri, c.name+" writes too late, and the store refuses")
			if w := textWidth("refused") + 8; x+w < float64(p.width) {
				p.text("said bad", x+7, y+12, "refused")
			} else {
				p.text("said bad", x-w, y+12, "refused")
			}
		default:
			p.path("unknown", tri, c.name+" writes, but does not know whether the store accepted it")
		}
	}
}
