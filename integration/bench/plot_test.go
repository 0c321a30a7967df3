package bench

import (
	"bytes"
	"fmt"
	"html"
	"math"
	"strings"
	"time"
)

// The layout of the plot, in pixels.
const (
	plotWidth, plotHeight   = 860, 440
	panelWidth, panelHeight = 350, 260
	panelTop                = 56
	legendTop               = 380
)

// The background is transparent. These colours have a contrast of at least 3:1 to both white and
// GitHub's dark theme.
const ink = "#768390"

var colours = map[string]string{redlockName: "#e5484d", "redsync go-redis": "#3987e5", "redsync rueidis": "#199e70", etcdName: "#a371f7"}

// logAxis maps values to pixels.
type logAxis struct {
	low, high float64
	from, to  float64
}

// at returns the position of v. A value beyond the axis is at its end.
func (a logAxis) at(v float64) float64 {
	return a.from + (a.to-a.from)*math.Log(min(max(v, a.low), a.high)/a.low)/math.Log(a.high/a.low)
}

// ticks returns the values 1 and 3 times a power of ten that are on the axis.
func (a logAxis) ticks() (values []float64) {
	for decade := 1.0; decade <= a.high; decade *= 10 {
		for _, v := range []float64{decade, 3 * decade} {
			if a.low <= v && v <= a.high {
				values = append(values, v)
			}
		}
	}
	return values
}

// svg is a document under construction.
type svg struct{ bytes.Buffer }

// plot returns an SVG document with two panels: p50 and p99 against the offered load.
func plot(title string, curves []curve) []byte {
	highest := 1000
	for _, c := range curves {
		for _, p := range c.points {
			highest = max(highest, p.rate)
		}
	}
	var s svg
	fmt.Fprintf(&s, `<svg xmlns="http://www.w3.org/2000/svg" width="%[1]d" height="%[2]d" viewBox="0 0 %[1]d %[2]d" role="img" `+
		`font-family="Helvetica, Arial, sans-serif" font-size="13">`+"\n<title>%s</title>\n", plotWidth, plotHeight, html.EscapeString(title))
	s.text(plotWidth/2, 18, "middle", title)
	y := logAxis{3, 1000, panelTop + panelHeight, panelTop}
	x := func(left float64) logAxis {
		return logAxis{float64(sweepRates[0]), float64(highest), left, left + panelWidth}
	}
	s.panel("p50", x(64), y, curves, func(p point) time.Duration { return p.p50 })
	s.panel("p99", x(484), y, curves, func(p point) time.Duration { return p.p99 })
	s.legend(curves)
	s.WriteString("</svg>\n")
	return s.Bytes()
}

func (s *svg) panel(name string, x, y logAxis, curves []curve, latency func(point) time.Duration) {
	// 1. The grid.
	s.text((x.from+x.to)/2, y.to-12, "middle", name)
	s.text((x.from+x.to)/2, y.from+38, "middle", "offered load (calls/s)")
	var grid strings.Builder
	for _, v := range x.ticks() {
		fmt.Fprintf(&grid, "M%.0f %.0fV%.0f", x.at(v), y.from, y.to)
		label := fmt.Sprint(v)
		if v >= 1000 {
			label = fmt.Sprint(v/1000, "k")
		}
		s.text(x.at(v), y.from+18, "middle", label)
	}
	for _, v := range y.ticks() {
		fmt.Fprintf(&grid, "M%.0f %.0fH%.0f", x.from, y.at(v), x.to)
		label := fmt.Sprint(v, " ms")
		if v == y.high {
			label = fmt.Sprint("≥ ", v/1000, " s")
		}
		s.text(x.from-6, y.at(v)+4, "end", label)
	}
	fmt.Fprintf(s, `<path d="%s" fill="none" stroke="%s" stroke-opacity=".3"/>`+"\n", &grid, ink)

	// 2. The curves, the first on top.
	for i := len(curves) - 1; i >= 0; i-- {
		var line []string
		var endX, endY float64
		for _, p := range curves[i].points {
			endX, endY = x.at(float64(p.rate)), y.at(latency(p).Seconds()*1000)
			if latency(p) == 0 { // no pair succeeded
				endY = y.to
			}
			line = append(line, fmt.Sprintf("%.1f,%.1f", endX, endY))
		}
		s.line(curves[i].name, strings.Join(line, " "))
		if curves[i].isSaturated() {
			s.dot(endX, endY, colour(curves[i].name))
		}
	}
}

// legend lists the curves in three columns.
func (s *svg) legend(curves []curve) {
	place := func(i int) (x, y float64) { return float64(64 + i%3*270), float64(legendTop + i/3*22) }
	for i, c := range curves {
		x, y := place(i)
		s.line(c.name, fmt.Sprintf("%.0f,%.0f %.0f,%.0f", x, y, x+26, y))
		s.text(x+32, y+4, "start", c.name)
	}
	x, y := place(len(curves))
	s.dot(x+13, y, ink)
	s.text(x+32, y+4, "start", "saturated")
}

// line draws in the style of a variant: redlock is bold, and FailFast is dashed.
func (s *svg) line(variant, points string) {
	style := `stroke-width="1.5"`
	if variant == redlockName {
		style = `stroke-width="3"`
	} else if strings.HasSuffix(variant, " FailFast") {
		style += ` stroke-dasharray="5 3"`
	}
	fmt.Fprintf(s, `<polyline points="%s" fill="none" stroke="%s" %s/>`+"\n", points, colour(variant), style)
}

func colour(variant string) string { return colours[strings.TrimSuffix(variant, " FailFast")] }

func (s *svg) dot(x, y float64, colour string) {
	fmt.Fprintf(s, `<circle cx="%.1f" cy="%.1f" r="4" fill="%s"/>`+"\n", x, y, colour)
}

func (s *svg) text(x, y float64, anchor, text string) {
	fmt.Fprintf(s, `<text x="%.0f" y="%.0f" text-anchor="%s" fill="%s">%s</text>`+"\n", x, y, anchor, ink, html.EscapeString(text))
}
