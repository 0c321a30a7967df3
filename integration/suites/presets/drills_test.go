//go:build linux

package presets

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/redlock/redlock/integration/harness"
	"github.com/stretchr/testify/require"
)

// drill is one run of a contest.
type drill struct {
	harness.Drill
	topology harness.Topology
	seed     uint64
	slack    time.Duration // see harness.WithSlack; dozens of servers share the machine
}

// runDrills runs so many drills at a time, and logs the worst costs of each kind of fault. They
// mostly wait, so -parallel does not limit them.
func runDrills(t *testing.T, atOnce int, drills ...drill) *costs {
	all := &costs{worst: map[costKey]*worstCost{}}
	var running sync.WaitGroup
	turns := make(chan struct{}, atOnce)
	for i, d := range drills {
		turns <- struct{}{}
		running.Go(func() {
			defer func() { <-turns }()
			t.Run(fmt.Sprint(i, " ", d.Faults[0].Name), func(t *testing.T) {
				site := d.topology.Start(t)
				if testing.Short() {
					// Other tests share the machine. A fault that is not masked still pauses locks
					// for longer.
					site.NodeTimeout, d.slack, d.MaxPause = site.TTL/4, site.TTL/4, site.Wait()*3/4
				}
				summary := harness.Run(t, site, &d.Drill, new(harness.Contest), d.Checks(), harness.WithSeed(d.seed+uint64(i)), harness.WithSlack(d.slack))
				all.add(len(site.Nodes), summary.Acquired, d.Costs)
			})
		})
	}
	running.Wait()
	t.Log(all)
	return all
}

// costs sums up drills.
type costs struct {
	mu            sync.Mutex // guards the fields below while drills run
	worst         map[costKey]*worstCost
	faults, locks int
}

type costKey struct {
	votes int
	fault string
}

type worstCost struct {
	harness.FailoverTimes
	faults, held, lost int
	pause, firstPause  time.Duration
	minority           bool // the other nodes must mask it
}

func (all *costs) add(votes, locks int, more []harness.Cost) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.faults, all.locks = all.faults+len(more), all.locks+locks
	for _, c := range more {
		key := costKey{votes, c.Name}
		w := cmp.Or(all.worst[key], &worstCost{minority: votes > 1 && c.Scope == harness.OnNode})
		w.faults, w.held, w.lost = w.faults+1, w.held+c.Held, w.lost+len(c.Lost)
		w.pause, w.firstPause = max(w.pause, c.Pause), max(w.firstPause, c.FirstPause)
		if c.FailoverTimes != nil {
			w.Promoted, w.OldWrote, w.Voted = max(w.Promoted, c.Promoted), max(w.OldWrote, c.OldWrote), max(w.Voted, c.Voted)
		}
		all.worst[key] = w
	}
}

// String returns a table.
func (all *costs) String() string {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprint(table, "\nvotes\tfault\ttimes\tlongest pause\tfor a newcomer\theld locks kept\tpromoted after\told master's last write\tvotes after")
	byVotes := func(a, b costKey) int { return cmp.Or(a.votes-b.votes, strings.Compare(a.fault, b.fault)) }
	for _, key := range slices.SortedFunc(maps.Keys(all.worst), byVotes) {
		w := all.worst[key]
		fmt.Fprintf(table, "\n%d\t%s\t%d\t%s\t%s\t%d of %d\t", key.votes, key.fault, w.faults, seconds(w.pause), seconds(w.firstPause), w.held-w.lost, w.held)
		if w.Voted > 0 {
			fmt.Fprintf(table, "%s\t%s\t%s", seconds(w.Promoted), seconds(w.OldWrote), seconds(w.Voted))
		}
	}
	_ = table.Flush()
	return text.String()
}

// result returns the figures as the beginning of a sentence.
func (all *costs) result(t *testing.T) string {
	require.NotZero(t, all.faults, "not one fault was done")
	verdict, lost, pause := "No violation", 0, time.Duration(0)
	if t.Failed() {
		verdict = "A FAILED RUN"
	}
	var alone worstCost
	for key, w := range all.worst {
		if w.minority {
			lost, pause = lost+w.lost, max(pause, w.pause, w.firstPause)
		} else if key.votes == 1 {
			alone.lost, alone.held = alone.lost+w.lost, alone.held+w.held
		}
	}
	return fmt.Sprintf("%s in %d faults and %d locks. With three votes, the faults of one node lost %d held locks, and paused new ones for at most %s. "+
		"With one vote, faults of any length lost %d of %d held locks",
		verdict, all.faults, all.locks, lost, seconds(pause), alone.lost, alone.held)
}

func seconds(d time.Duration) string { return fmt.Sprintf("%.1f s", d.Seconds()) }

// named picks faults from a list.
func named(faults []*harness.Fault, names ...string) (picked []*harness.Fault) {
	for _, name := range names {
		picked = append(picked, faults[slices.IndexFunc(faults, func(f *harness.Fault) bool { return f.Name == name })])
	}
	return picked
}

// cycle returns n faults: the given ones, again and again.
func cycle(faults []*harness.Fault, n int) []*harness.Fault {
	return slices.Repeat(faults, n/len(faults)+1)[:n]
}

// number returns the positive number in an environment variable, or usual if that is not set.
func number(t *testing.T, variable string, usual int) int {
	if os.Getenv(variable) == "" {
		return usual
	}
	n, err := strconv.Atoi(os.Getenv(variable))
	require.NoError(t, err, variable)
	require.Positive(t, n, variable)
	return n
}
