package judge

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/redlock/redlock/redlocktest"
)

// Harness is the name in the history of the process that runs the test.
const Harness = "harness"

// NodeName returns the name of a node in the history.
func NodeName(i int) string { return fmt.Sprint("n", i) }

// Evidence is all that a run has left in its directory.
type Evidence struct {
	Notes
	Dir     string
	History *redlocktest.History // of all processes
	Records []redlocktest.Record

	sum Summary // some checks add to it
}

// Notes are the facts about a run that its histories do not have.
type Notes struct {
	Topology, Workload string
	Seed               uint64
	Nodes              int
	TTL                time.Duration
	NodeTimeout        time.Duration // how long a round waits for a node that the quorum can spare
	NeededTimeout      time.Duration // the same for one that it needs
	Recovery           time.Duration // the longest time for which a healed node may have no vote
	// Slack is how late a loss may be reported, beyond the delay that its process measured.
	Slack time.Duration

	Foreign   bool             // the locks are another library's, without fencing tokens
	InProcess []string         // the clients that ran in the harness's process
	Finals    map[string]int64 // the store's counters at the end
	Crashed   []string         // processes that ended by themselves, and how
	NotBack   string           // why the workload was not served after the last fault

	Calm      bool              // no fault was planned
	Kinds     []string          // the kinds of fault that a random plan could draw
	Effects   map[string]Effect // of each kind that was injected
	NotDone   []string          // steps whose fault could not be caused
	NotMended []string          // steps that could not be healed
	Aborted   string            // a step that has failed the test halfway, and may have left servers dead
	LeftOut   []string          // steps for which no time remained
	Repeated  int64             // requests that were sent again
	Lossy     int64             // promoted replicas that lacked writes

	Began, Ended time.Duration // the first fault could come; the workload was told to stop
}

// Effect is the set of things that a kind of fault may do to locks.
type Effect uint

// The effects of faults.
const (
	// TakesNode means that the node is unreachable or has no vote, until it has recovered.
	TakesNode Effect = 1 << iota
	// TakesMajority means the same of most nodes, for some client: locks may be lost, and none may
	// be available.
	TakesMajority
	// Silences means that a majority does not answer, so a lock that is held for a TTL meanwhile
	// must be lost.
	Silences
	// ForgetsUnseen means that the node may lose keys before it loses its vote, which is safe only
	// while all others are healthy.
	ForgetsUnseen
	Revives   // deleted keys may come back, or keys may live longer
	FailsOver // a replica is promoted
	// Pauses means that the process stands still, all or most of the time, which may cost it its
	// locks.
	Pauses
	DeletesKeys // held locks are deleted on the servers
	// AnswersLate, with TakesNode, means that the node only stalls, and then answers every request.
	AnswersLate
)

// Has returns whether e includes one of the given effects.
func (e Effect) Has(some Effect) bool { return e&some != 0 }

const notesFile = "run.json"

// Save writes the notes to a run's directory.
func (n Notes) Save(dir string) error { return writeJSON(filepath.Join(dir, notesFile), n) }

// Load reads the notes and merges the histories in a run's directory.
func Load(dir string) (*Evidence, error) {
	e := &Evidence{Dir: dir}
	text, err := os.ReadFile(filepath.Join(dir, notesFile))
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(text, &e.Notes); err != nil {
		return nil, err
	}
	paths, err := filepath.Glob(filepath.Join(dir, "*.jsonl"))
	if err != nil {
		return nil, err
	}
	if e.History, err = redlocktest.ReadHistory(paths...); err != nil {
		return nil, err
	}
	recorded := e.History.Records()
	for _, rec := range slices.Concat(unknownWrites(recorded), sharedStalls(recorded, e.InProcess)) {
		e.History.Add(rec)
	}
	e.Records = e.History.Records()
	return e, nil
}

// Split returns the run twice: without the clients whose names begin with prefix, and with only
// those, which use another library. Both have the faults, and what the harness has measured.
func (e *Evidence) Split(prefix string) (ours, theirs *Evidence) {
	part := func(foreign bool) *Evidence {
		p := &Evidence{Notes: e.Notes, Dir: e.Dir, History: redlocktest.NewHistory()}
		for _, rec := range e.Records {
			if rec.Client == "" || rec.Client == Harness || strings.HasPrefix(rec.Client, prefix) == foreign {
				p.History.Add(rec)
			}
		}
		p.Foreign, p.Records = foreign, p.History.Records()
		return p
	}
	return part(false), part(true)
}

// Stalled returns for how long the harness's process did not run between from and to, plus twice
// the largest delay of its timers.
func (e *Evidence) Stalled(from, to time.Duration) time.Duration {
	var frozen, late time.Duration
	for _, rec := range e.Records {
		switch {
		case rec.Client != Harness || rec.Began >= to || rec.At <= from:
		case rec.Kind == redlocktest.Frozen:
			frozen += min(rec.At, to) - max(rec.Began, from)
		default:
			late = max(late, rec.Late)
		}
	}
	return frozen + 2*late
}

// unknownWrites returns a record for each hold that a client had when it was killed: its process
// may have written without living long enough to record it.
func unknownWrites(records []redlocktest.Record) (unknown []redlocktest.Record) {
	held := map[string]map[string]redlocktest.Record{} // client, hold
	for _, rec := range records {
		switch rec.Kind {
		case redlocktest.Acquired:
			if held[rec.Client] == nil {
				held[rec.Client] = map[string]redlocktest.Record{}
			}
			held[rec.Client][rec.Hold] = rec
		case redlocktest.Releasing:
			delete(held[rec.Client], rec.Hold)
		case redlocktest.ClientEnded:
			for _, h := range held[rec.Client] {
				for _, resource := range h.Resources {
					unknown = append(unknown, redlocktest.Record{
						At: rec.At, Kind: redlocktest.WriteUnknown, Client: h.Client, Hold: h.Hold, Fence: h.Fence,
						Resources: []string{resource}, Text: "killed",
					})
				}
			}
			delete(held, rec.Client)
		}
	}
	return unknown
}

// sharedStalls returns a copy of each stall of the harness's process for each client that lived in
// it at the time.
func sharedStalls(records []redlocktest.Record, clients []string) (copies []redlocktest.Record) {
	first, last := map[string]time.Duration{}, map[string]time.Duration{}
	var stalls []redlocktest.Record
	for _, rec := range records {
		if rec.Client == Harness && rec.Kind != redlocktest.NodeEvent {
			stalls = append(stalls, rec)
		}
		if last[rec.Client] = rec.At; first[rec.Client] == 0 {
			first[rec.Client] = rec.At
		}
	}
	for _, client := range slices.Compact(slices.Sorted(slices.Values(clients))) {
		for _, rec := range stalls {
			if rec.Client = client; rec.At >= first[client] && rec.Began <= last[client] {
				copies = append(copies, rec)
			}
		}
	}
	return copies
}

func writeJSON(path string, value any) error {
	text, err := json.MarshalIndent(value, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(path, append(text, '\n'), 0o644)
}
