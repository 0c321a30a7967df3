// Package report draws a history of locks as one web page. The page needs no network, scripts or
// fonts, so you can send it, print it, and read it on a phone.
//
// Time goes from left to right. Each node has a row that shows its faults, and whether clients
// reached it and let it vote. Each client has a row that shows when it held a lock, how much time
// was left at each moment, and its renewals, losses, failed tries and writes.
//
// Events that are too close to each other are drawn as one, so a page with a hundred thousand
// records stays small. Larger pictures show the time around each violation, and around the first
// losses of a long history.
package report

import (
	"cmp"
	_ "embed"
	"errors"
	"fmt"
	"html/template"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redlock/redlock/redlocktest"
)

// Options has what the history does not say. All fields are optional.
type Options struct {
	Title    string    // the heading; default "History"
	Text     string    // a sentence below it
	Promises []Promise // listed with a mark for kept or broken
	// Unfinished is the reason if the run was not finished. Such a run proves nothing, even if all
	// promises were kept.
	Unfinished string
	// Skipped is the reason if the run was not begun. The page lists it, and draws nothing.
	Skipped string
	// Findings are what a reader asks first, such as what has failed. They stand in a table at the
	// top of the page, with a column for each name.
	Findings []Fact
	// From is when the pictures and the list of events begin, on the history's clock. It is ignored
	// if there is an Err, whose cause may be earlier.
	From  time.Duration
	Names map[string]string // short names of nodes, by the Node of the records
	// Err is the result of the history's checks; the page shows each *redlocktest.Violation in it.
	Err   error
	Facts []Fact   // more numbers
	Zoom  []Window // more times to draw larger
}

// Promise is something that the run had to keep, and whether it did.
type Promise struct {
	Text string
	Kept bool
}

// Fact is a number or a short text, with its name.
type Fact struct{ Name, Value string }

// Window is a time to draw larger, on the history's clock.
type Window struct {
	Title    string
	From, To time.Duration
}

// Section is one of several histories on a page.
type Section struct {
	History *redlocktest.History
	Options Options
}

// Page is a page about several histories, one below the other. All fields are optional.
type Page struct {
	Title    string   // the heading
	Text     string   // a sentence below it
	Facts    []Fact   // what the verdict is about, such as the servers and the date
	Warnings []string // what a reader of the verdict must not miss
	Sections []Section
}

// Write writes a page about one history. It returns an error if w fails, or if the history's file
// cannot be read.
func Write(w io.Writer, h *redlocktest.History, opts Options) error {
	return Page{Title: cmp.Or(opts.Title, "History"), Sections: []Section{{h, opts}}}.Write(w)
}

//go:embed page.css
var css string

//go:embed page.html
var pageText string

var pageTemplate = sync.OnceValue(func() *template.Template { return template.Must(template.New("page").Parse(pageText)) })

// page is the data of the template.
type page struct {
	Page
	CSS        template.CSS
	Several    bool
	AllKept    bool
	Unfinished bool // at least one section is unfinished
	Kept, All  int
	Skipped    int       // sections
	Columns    []string  // the names of all findings
	Sections   []section // in place of those of Page
}

type section struct {
	ID, Title, Text string
	Promises        []Promise
	Broken          bool
	Unfinished      string
	Skipped         string
	Findings        []Fact
	Violations      []string
	Facts           []Fact
	Pictures        []drawn
	Events          []event
	More            int // how many events are not listed
}

// Finding returns the value of the finding with this name; "" if there is none.
func (s section) Finding(name string) string {
	for _, f := range s.Findings {
		if f.Name == name {
			return f.Value
		}
	}
	return ""
}

type drawn struct {
	Title string
	Names []name
	SVG   template.HTML // two pictures, for screens and for phones
}

// name is a row's name as HTML. It stays in place when the picture is scrolled.
type name struct {
	Name, Under string
	Style       template.CSS
}

// Write writes the page. It returns an error if w fails, or if a history's file cannot be read.
func (in Page) Write(w io.Writer) error {
	p := page{Page: in, CSS: template.CSS(css), Several: len(in.Sections) > 1, AllKept: true}
	for i, s := range in.Sections {
		sec, err := compose(fmt.Sprintf("s%d", i+1), s)
		if err != nil {
			return err
		}
		p.add(sec)
	}
	return pageTemplate().Execute(w, p)
}

// add adds a section, and counts it for the top of the page.
func (p *page) add(sec section) {
	for _, promise := range sec.Promises {
		p.All++
		if promise.Kept {
			p.Kept++
		}
	}
	for _, f := range sec.Findings {
		if !slices.Contains(p.Columns, f.Name) {
			p.Columns = append(p.Columns, f.Name)
		}
	}
	if sec.Skipped != "" {
		p.Skipped++
	}
	p.AllKept = p.AllKept && !sec.Broken
	p.Unfinished = p.Unfinished || sec.Unfinished != ""
	p.Sections = append(p.Sections, sec)
}

// compose makes one section.
func compose(id string, in Section) (section, error) {
	o := in.Options
	s := section{ID: id, Title: cmp.Or(o.Title, "History"), Text: o.Text, Promises: o.Promises, Unfinished: o.Unfinished, Findings: o.Findings}
	if o.Skipped != "" {
		return section{Title: s.Title, Skipped: o.Skipped}, nil
	}
	if err := in.History.Err(); err != nil {
		return s, err
	}
	records := in.History.Records()
	st := read(records, o.Names)
	violations := violationsOf(o.Err)
	s.Broken = o.Err != nil || slices.ContainsFunc(o.Promises, func(p Promise) bool { return !p.Kept })
	for _, v := range violations {
		s.Violations = append(s.Violations, nameAll(o.Names, strings.TrimSpace(v.Error())))
	}
	if o.Err != nil && len(violations) == 0 {
		s.Violations = []string{nameAll(o.Names, o.Err.Error())}
	}
	s.Facts = append(factsOf(in.History.Summary()), o.Facts...)
	if len(records) == 0 {
		return s, nil
	}
	if o.Err == nil && st.from < o.From && o.From < st.to {
		st.from = o.From
		records = slices.DeleteFunc(slices.Clone(records), func(r redlocktest.Record) bool { return r.At < o.From })
	}
	// Leave some space after the last record.
	all := Window{From: st.from, To: st.to + (st.to-st.from)/60}
	for i, win := range append([]Window{all}, chooseWindows(st, o, violations)...) {
		title := cmp.Or(win.Title, "All of it")
		piece := func(width int, name string) *picture {
			return draw(st, o.Names, win.From, win.To, width, fmt.Sprintf("%s-%s%d", id, name, i+1), s.Title+": "+title)
		}
		p := piece(wide, "p")
		d := drawn{Title: title, SVG: template.HTML(p.String() + piece(narrow, "n").String())}
		for _, r := range p.rows {
			d.Names = append(d.Names, name{r.name, r.address, template.CSS(fmt.Sprintf("top:%spx;height:%spx", num(r.y), num(r.height)))})
		}
		s.Pictures = append(s.Pictures, d)
	}
	if len(s.Pictures) == 1 {
		s.Pictures[0].Title = ""
	}
	s.Events, s.More = eventsOf(records, st.from, o.Names)
	return s, nil
}

// violationsOf returns all violations in an error, even if that joins several.
func violationsOf(err error) (found []*redlocktest.Violation) {
	var joined interface{ Unwrap() []error }
	if v := (*redlocktest.Violation)(nil); errors.As(err, &joined) {
		for _, e := range joined.Unwrap() {
			found = append(found, violationsOf(e)...)
		}
	} else if errors.As(err, &v) {
		found = append(found, v)
	}
	return found
}

func nameAll(names map[string]string, text string) string {
	for _, node := range slices.Backward(slices.SortedFunc(maps.Keys(names), func(a, b string) int { return cmp.Compare(len(a), len(b)) })) {
		text = strings.ReplaceAll(text, node, names[node])
	}
	return text
}

// factsOf returns the most important numbers.
func factsOf(s redlocktest.Summary) []Fact {
	facts := []Fact{
		{"time", span(s.Span)},
		{"locks acquired", fmt.Sprint(s.Acquired)},
		{"failed tries", fmt.Sprint(s.Failed)},
		{"renewals seen", fmt.Sprint(s.Extended)},
		{"losses reported", fmt.Sprint(s.Lost)},
		{"faults recorded", fmt.Sprint(s.Faults)},
	}
	add := func(when bool, name, value string) {
		if when {
			facts = append(facts, Fact{name, value})
		}
	}
	add(s.Faults > 0, "kinds of faults", kinds(s.FaultsBy))
	add(s.Lost > 0, "longest time from a deadline to the report of the loss, without pauses of the process", span(s.MaxLateness))
	add(s.Acquired > 0, "longest wait of the clients above for a lock that they got", span(s.LongestWait))
	add(s.Acquired > 0, "longest hold", span(s.LongestHold))
	add(s.Wrote+s.Refused+s.Unknown > 0, "writes to the store", fmt.Sprintf("%d accepted, %d refused, %d unknown", s.Wrote, s.Refused, s.Unknown))
	add(s.MaxDelay > 0, "worst delay of this machine's timers", span(s.MaxDelay))
	add(s.LongestFreeze > 0, "longest pause of a process", span(s.LongestFreeze))
	add(s.Leftovers > 0, "keys left behind", fmt.Sprint(s.Leftovers))
	return facts
}

func kinds(by map[string]int) string {
	var all []string
	for k, n := range by {
		all = append(all, fmt.Sprintf("%s %d", k, n))
	}
	slices.Sort(all)
	if len(all) > 20 {
		all = append(all[:20], "…")
	}
	return strings.Join(all, ", ")
}
