package redlocktest

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/redlock/redlock/internal/permit"
)

// The rules that a history must keep.
const (
	ruleExclusive = "exclusive" // no two clients have a lock of one resource at the same time
	ruleFences    = "fences"    // fences rise
	ruleStore     = "store"     // the store lost no update
	ruleHonest    = "honest"    // losses are reported in time, and have a cause
	ruleClean     = "clean"     // nothing is left on the nodes
)

// Violation is a broken rule, with the fewest records that show it. The checks return it as their
// error; find it with errors.As.
type Violation struct {
	Rule    string   // "exclusive", "fences", "store", "honest" or "clean", after the check
	Text    string   // what is wrong, in a sentence
	Records []Record // the records that show it, and no others, in the order of At
	More    int      // how many other violations of the rule there are
}

// Error returns the sentence, and then one line for each record, with times relative to the first.
func (v *Violation) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "redlocktest: %s: %s", v.Rule, v.Text)
	if v.More > 0 {
		fmt.Fprintf(&b, " (and %d more)", v.More)
	}
	b.WriteByte('\n')
	if len(v.Records) == 0 {
		return b.String()
	}
	zero := v.Records[0].At
	table := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	for _, r := range v.Records {
		_, _ = fmt.Fprintf(table, "  %s\t%s\t%s\t%s\n", relativeTime(zero, r.At), cmp.Or(r.Client, r.Node, "-"), r.Kind, r.describe(zero))
	}
	_ = table.Flush()
	return b.String()
}

// relativeTime returns at relative to zero.
func relativeTime(zero, at time.Duration) string {
	if at < zero {
		return (at - zero).String()
	}
	return "+" + (at - zero).String()
}

// describe returns everything that a message shows of the record after its kind.
func (r Record) describe(zero time.Duration) string {
	var parts []string
	add := func(format string, args ...any) { parts = append(parts, fmt.Sprintf(format, args...)) }
	if len(r.Resources) > 0 {
		add("%s", quoted(r.Resources))
	}
	if r.Permits > 0 {
		add("permit %d of %d", r.Permit, r.Permits)
	}
	if r.Fence > 0 {
		add("fence %d", r.Fence)
	}
	if r.Kind == Wrote {
		add("value %d", r.Value)
	}
	if r.Client != "" && r.Node != "" {
		add("node %s", r.Node)
	}
	if r.Began > 0 {
		add("since %s", relativeTime(zero, r.Began))
	}
	if r.Deadline > 0 {
		add("valid until %s", relativeTime(zero, r.Deadline))
	}
	if r.Kind == Delayed {
		add("%v late", r.Late)
	}
	if r.Text != "" {
		add("%s", r.Text)
	}
	return strings.Join(parts, ", ")
}

func quoted(names []string) string {
	all := make([]string, len(names))
	for i, name := range names {
		all[i] = strconv.Quote(name)
	}
	return strings.Join(all, " ")
}

// CheckOption configures a check.
type CheckOption func(*checkOptions)

type checkOptions struct {
	slack  time.Duration
	window time.Duration // 0: the default, which depends on the lock
	finals map[string]int64
}

// withSlack sets how late a loss may be reported without a measured reason. The default is 50 ms.
func withSlack(d time.Duration) CheckOption { return func(o *checkOptions) { o.slack = d } }

// WithCauseWindow sets how long after its end a fault may still cost a lock. This is the TTL plus
// the restart delay. The default is two and a half times the longest validity that the lock had,
// which is enough for a delay of one TTL.
func WithCauseWindow(d time.Duration) CheckOption { return func(o *checkOptions) { o.window = d } }

// WithFinal sets what the store has for resource after the last write. It must be the value of that
// write.
func WithFinal(resource string, value int64) CheckOption {
	return func(o *checkOptions) { o.finals[resource] = value }
}

// analysis is a history, prepared for the checks.
type analysis struct {
	checkOptions
	records []Record
	spans   []*span
	merged  bool // see History.merged
}

func (h *History) prepare(opts []CheckOption) (*analysis, error) {
	records, err := h.load()
	if err != nil {
		return nil, err
	}
	if err := checkRecords(records); err != nil {
		return nil, err
	}
	c := &analysis{records: records, spans: spansOf(records), merged: h.merged, checkOptions: checkOptions{
		slack: 50 * time.Millisecond, finals: map[string]int64{}}}
	for _, o := range opts {
		o(&c.checkOptions)
	}
	return c, nil
}

// Check runs all checks, and joins their errors. Call it when nothing records any more. A million
// records take a few seconds.
//
// A record that makes no sense is an error of every check, because leaving it out could hide a
// violation. Examples are an unknown [Kind], the end of a lock that nobody acquired, and a [Healed]
// without its [Fault].
func (h *History) Check(opts ...CheckOption) error {
	return h.run(opts, (*analysis).exclusive, (*analysis).fences, (*analysis).store, (*analysis).honest, (*analysis).clean)
}

// CheckExclusive checks that no two clients had a lock of the same resource at the same time. Of a
// semaphore, each holder must have a permit to itself whose number is below its limit, so that
// there are never more holders than permits.
//
// A lock begins when Lock returns. It ends at the first of these: the call of Unlock, the last
// known deadline, the report of its loss, the end of its process. If there is no such record, it
// ends with the last record of its client or at its deadline, whichever is earlier. So record
// [ClientEnded] if a client was killed and starts again; otherwise it still has its old locks. If
// the lock was seen valid after all that, it ends at that moment.
func (h *History) CheckExclusive() error { return h.run(nil, (*analysis).exclusive) }

// CheckFences checks that fences rise from owner to owner. For each resource, there must be an
// order of all acquires and releases, each at some moment of its call, in which the lock has one
// owner at a time, and each owner has a higher fence than the one before.
//
// A release without a confirmation may have happened at any later moment. A call that failed may
// have had the lock for a while. If one lock of a resource has a fence, all of them need one. The
// check takes time in proportion to the number of locks, even if many have the same times, as in
// virtual time.
func (h *History) CheckFences() error { return h.run(nil, (*analysis).fences) }

// CheckStore checks the answers of the store. Each [Wrote] value must be one more than the one
// before, in the order of fences and of time. A [WriteUnknown] may or may not be among them.
func (h *History) CheckStore(opts ...CheckOption) error { return h.run(opts, (*analysis).store) }

// CheckHonest checks that each loss was reported by the lock's deadline, and had a cause.
//
// A report is in time if it comes no more than slack after the deadline. Time in which the process
// was [Frozen] does not count, nor does the delay of its timers ([Delayed]). If a client still has
// its lock that long after the deadline and got no report, that is a violation, even if it then
// calls Unlock.
//
// A lock that says it is valid after its deadline is a violation, too. That is the deadline of the
// [Checked] record. If the record has none, the last known deadline counts, plus one validity for a
// renewal that was not recorded, and the delays above. A [Lost] record may name a deadline that is
// later by the same amount.
//
// A cause is a [Fault] of a node or of that client which still lasted, or ended within
// [WithCauseWindow]. A pause of the process for a quarter of the lock's validity is a cause, too.
// The end of a lease or of the longest hold needs no other cause if it comes at the deadline, not
// before.
func (h *History) CheckHonest(slack time.Duration, opts ...CheckOption) error {
	return h.run(append([]CheckOption{withSlack(slack)}, opts...), (*analysis).honest)
}

// CheckClean checks that [History.FindLeftovers] found no key.
func (h *History) CheckClean() error { return h.run(nil, (*analysis).clean) }

func (h *History) run(opts []CheckOption, checks ...func(*analysis) *Violation) error {
	c, err := h.prepare(opts)
	if err != nil {
		return err
	}
	var found []error
	for _, check := range checks {
		if v := check(c); v != nil {
			slices.SortStableFunc(v.Records, func(a, b Record) int { return cmp.Compare(a.At, b.At) })
			found = append(found, v)
		}
	}
	return errors.Join(found...)
}

// byResource returns the spans of each resource, in the order of their acquisition. It also returns
// the resources' names in order, so that results are always the same. Each permit of a semaphore is
// a resource.
func (c *analysis) byResource() (map[string][]*span, []string) {
	all := map[string][]*span{}
	var names []string
	for _, s := range c.spans {
		for _, name := range s.acquired.Resources {
			name = permit.Name(name, s.acquired.Permit)
			if all[name] == nil {
				names = append(names, name)
			}
			all[name] = append(all[name], s)
		}
	}
	slices.Sort(names)
	return all, names
}
