package report

import "time"

// columns are the pixels of the plot from left to right. Each keeps the highest value that was
// marked there.
type columns struct {
	p     *picture
	worst []int
}

func newColumns(p *picture) *columns { return &columns{p, make([]int, p.plot())} }

func (c *columns) mark(from, to time.Duration, value int) {
	if value == 0 || !c.p.inside(from, to) {
		return
	}
	first, last := int(c.p.x(from))-labels, int(c.p.x(to))-labels
	for i := max(0, first); i <= min(last, len(c.worst)-1); i++ {
		c.worst[i] = max(c.worst[i], value)
	}
}

// run is some neighbouring columns with the same value.
type run struct {
	x, width float64
	value    int
}

func (c *columns) runs() []run {
	var all []run
	for i := 0; i < len(c.worst); {
		j := i
		for j < len(c.worst) && c.worst[j] == c.worst[i] {
			j++
		}
		if c.worst[i] != 0 {
			all = append(all, run{labels + float64(i), float64(j - i), c.worst[i]})
		}
		i = j
	}
	return all
}
