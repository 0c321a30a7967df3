package harness

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/integration/harness/judge"
	"github.com/redlock/redlock/integration/harness/worker"
	"github.com/redlock/redlock/integration/servers"
	"github.com/stretchr/testify/require"
)

// Locks is a workload of processes that contend for resources, and write to a fenced store. See
// package worker.
type Locks struct {
	Library   worker.Library // "": ours
	Clients   int            // processes
	Workers   int            // goroutines in each
	Resources int
	// Held, if positive, makes each client a service that keeps so many locks; see
	// [worker.Assignment].
	Held int
	// URLs is the clients' first list of nodes; nil: all of the site's, through proxies of their
	// own.
	URLs []string

	world     *World // this group is set by Start
	store     *servers.Server
	processes []*Process

	lists [][]string // by client: the nodes of its next process. Only the schedule changes them

	mu      sync.Mutex       // guards the field below
	tallies [][]worker.Tally // by client and run
}

// Start starts the store, which no fault touches, and the processes.
func (l *Locks) Start(w *World) {
	l.Library = cmp.Or(l.Library, worker.Redlock)
	l.world, l.store, l.tallies = w, servers.Start(w.T, 1).Server(0), make([][]worker.Tally, l.Clients)
	w.note(func(n *judge.Notes) { n.Foreign = l.Library == worker.Redsync })
	for i := range l.Clients {
		name := fmt.Sprint("c", i)
		if l.lists = append(l.lists, l.URLs); l.URLs == nil {
			l.lists[i] = w.Connect(name)
		}
		a := worker.Assignment{
			Name: name, Index: i, Library: l.Library, Store: l.store.Addr(), Seed: w.Seed + uint64(i),
			TTL: w.TTL, Guard: w.Guard, Failover: w.Failover, NodeTimeout: w.NodeTimeout, RedsyncTimeout: w.nodeTimeout(),
			Workers: l.Workers, Resources: l.Resources, Held: l.Held,
		}
		l.processes = append(l.processes, w.Spawn(name, func(run int) *exec.Cmd {
			a.Nodes, a.Run, a.History = l.lists[i], run, filepath.Join(w.Dir, fmt.Sprintf("%s.%d.jsonl", name, run))
			cmd := a.Command()
			cmd.Stdout = l.listen(i, run)
			return cmd
		}))
	}
}

// Ready returns nil if each client has had its probe, a lock that nobody else wants.
func (l *Locks) Ready(since time.Duration) (err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, runs := range l.tallies {
		if runs[len(runs)-1].Probed < since {
			err = errors.Join(err, fmt.Errorf("%s gets no lock; its log: %q", l.processes[i].Name, l.processes[i].Log()))
		}
	}
	return err
}

// Redeploy stops a client's process, and starts its successor with another list of nodes.
func (l *Locks) Redeploy(client int, urls []string) error {
	l.lists[client] = urls
	if err := l.processes[client].Stop(); err != nil {
		return err
	}
	return l.processes[client].Start()
}

// AllVote returns nil if a client counts the votes of all nodes in its list.
func (l *Locks) AllVote(client int) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	runs, nodes := l.tallies[client], len(l.lists[client])
	if voting := runs[len(runs)-1].Voting; voting < nodes {
		return fmt.Errorf("%d of %d nodes vote for %s", voting, nodes, l.processes[client].Name)
	}
	return nil
}

// Stop ends the processes, and reads the store. So the last update of each counter is checked, too.
func (l *Locks) Stop() {
	w, store := l.world, l.store.Client()
	w.stopProcesses(l.processes)
	for _, resource := range store.Keys(w.T.Context(), "*").Val() {
		value, err := store.HGet(w.T.Context(), resource, "value").Int64()
		if !errors.Is(err, redis.Nil) {
			require.NoError(w.T, err)
		}
		w.Final(resource, value)
	}
}

// Tally returns the work of all processes so far.
func (l *Locks) Tally() (sum worker.Tally) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, t := range slices.Concat(l.tallies...) {
		sum.Acquired, sum.Failed, sum.Lost = sum.Acquired+t.Acquired, sum.Failed+t.Failed, sum.Lost+t.Lost
		sum.Writes, sum.Refused = sum.Writes+t.Writes, sum.Refused+t.Refused
	}
	return sum
}

func (l *Locks) String() string {
	return fmt.Sprintf("%d processes of %s with %d workers each", l.Clients, l.Library, l.Workers)
}

// listen returns the standard output of a new process.
func (l *Locks) listen(client, run int) *lineWriter {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.tallies[client] = append(l.tallies[client], worker.Tally{})
	return &lineWriter{each: func(line []byte) error {
		l.mu.Lock()
		defer l.mu.Unlock()
		return json.Unmarshal(line, &l.tallies[client][run])
	}}
}

// lineWriter calls a function with each line that is written to it.
type lineWriter struct {
	each    func(line []byte) error
	pending []byte
}

func (w *lineWriter) Write(p []byte) (int, error) {
	w.pending = append(w.pending, p...)
	for {
		line, rest, whole := bytes.Cut(w.pending, []byte("\n"))
		if !whole {
			return len(p), nil
		}
		w.pending = rest
		if err := w.each(line); err != nil {
			return 0, err
		}
	}
}
