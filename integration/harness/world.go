package harness

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/harness/judge"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// World is the state of a run: all that faults may break, and workloads may use.
type World struct {
	// Set before the first fault, then read-only.
	*Site
	T         testing.TB
	Seed      uint64
	Rand      *rand.Rand           // for the schedule's goroutine
	Dir       string               // every *.jsonl in it is part of the history
	History   *redlocktest.History // of this process
	Workload  Workload
	Processes []*Process
	links     []network
	contest   *Contest  // nil unless the workload has one
	everyday  *Everyday // nil unless that is the workload

	steps, repeated, lossy atomic.Int64

	mu      sync.Mutex // guards the fields below
	notes   judge.Notes
	clients []*Client
}

// network is the links of one client.
type network struct {
	client string
	to     []link // by node
}

// Option changes a run.
type Option func(*World)

// WithOutput keeps the histories and the summary in dir. By default they are deleted with the test.
func WithOutput(dir string) Option { return func(w *World) { w.Dir = dir } }

// WithSeed decides the random choices of faults and workloads. The default is 1.
func WithSeed(seed uint64) Option { return func(w *World) { w.Seed = seed } }

// WithSlack sets how late a loss may be reported, beyond the delay that its process has measured.
// The default is 20 ms, the resolution of that measurement. Under -short it is 250 ms: a busy
// machine can delay one thread of a process and not the one that measures.
func WithSlack(d time.Duration) Option { return func(w *World) { w.notes.Slack = d } }

// NewWorld starts a topology, without clients. Only tests of single faults need it: Run makes its
// own.
func NewWorld(t testing.TB, topology Topology, opts ...Option) *World {
	t.Helper()
	w := &World{T: t, Seed: 1, Dir: t.TempDir(), notes: judge.Notes{Slack: 20 * time.Millisecond, Effects: map[string]judge.Effect{}}}
	if testing.Short() {
		w.notes.Slack = 250 * time.Millisecond
	}
	for _, opt := range opts {
		opt(w)
	}
	w.Rand = rand.New(rand.NewPCG(w.Seed, 1))

	require.NoError(t, os.MkdirAll(w.Dir, 0o755))
	old, err := filepath.Glob(filepath.Join(w.Dir, "*.jsonl"))
	require.NoError(t, err)
	require.Empty(t, old, "these are histories of an earlier run: remove them, or name another directory")
	w.History, err = redlocktest.OpenHistory(filepath.Join(w.Dir, judge.Harness+".jsonl"))
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, w.History.Close()) })

	w.Site = topology.Start(t)
	return w
}

// Connect returns the URLs for one client. If each node has a plain address, they lead through
// proxies that are this client's alone.
func (w *World) Connect(client string) (urls []string) {
	if slices.ContainsFunc(w.URLs, func(u string) bool { return !strings.HasPrefix(u, "redis://") }) {
		return w.URLs
	}
	own := network{client: client}
	for _, u := range w.URLs {
		proxy := servers.Proxy(w.T, Host(u))
		own.to, urls = append(own.to, proxy), append(urls, withHost(u, proxy.Addr()))
	}
	w.links = append(w.links, own)
	return urls
}

// Await polls until done returns nil. It aborts the test after a time that no busy machine
// explains.
func (w *World) Await(what string, done func() error) {
	w.T.Helper()
	limit := 2*w.Recovery() + time.Minute
	if err := Poll(limit, done); err != nil {
		w.T.Fatalf("not within %v: %s: %v", limit, what, err)
	}
}

// AwaitCalm waits until all nodes are whole, and the workload has been served since.
func (w *World) AwaitCalm() {
	w.T.Helper()
	for _, n := range w.Nodes {
		require.NoError(w.T, n.AwaitWhole())
	}
	since := w.History.Now()
	w.Await("the workload is served", func() error { return w.Workload.Ready(since) })
}

// Final notes a counter of the workload's store, once nobody writes any more. It must be the value
// of the last write.
func (w *World) Final(resource string, value int64) {
	w.note(func(n *judge.Notes) {
		if n.Finals == nil {
			n.Finals = map[string]int64{}
		}
		n.Finals[resource] = value
	})
}

// Notes returns what is known of the run so far.
func (w *World) Notes() judge.Notes {
	w.mu.Lock()
	defer w.mu.Unlock()
	n := w.notes
	n.Effects, n.Finals = maps.Clone(n.Effects), maps.Clone(n.Finals)
	n.Topology, n.Seed, n.Nodes, n.TTL, n.Recovery = w.Name, w.Seed, len(w.Nodes), w.TTL, w.Recovery()
	n.NodeTimeout, n.NeededTimeout = w.nodeTimeout(), w.neededTimeout()
	n.Workload, n.Repeated, n.Lossy = describe(w.Workload), w.repeated.Load(), w.lossy.Load()
	return n
}

func (w *World) note(change func(*judge.Notes)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change(&w.notes)
}

// awaitBack notes it if the workload is not served soon. Under -short it allows for a busy machine.
func (w *World) awaitBack(sleep sleepFunc) {
	since, limit := w.History.Now(), max(3*time.Second, w.TTL)
	if testing.Short() {
		limit += time.Minute
	}
	if err := poll(sleep, limit, func() error { return w.Workload.Ready(since) }); err != nil {
		w.note(func(n *judge.Notes) { n.NotBack = fmt.Sprintf("after %v: %v", limit, err) })
	}
}

// stop ends all clients.
func (w *World) stop() {
	assert.NoError(w.T, concurrently(1, func(int) error { w.Workload.Stop(); return nil }))
	w.stopProcesses(w.Processes)
	w.mu.Lock()
	clients := slices.Clone(w.clients)
	w.mu.Unlock()
	for _, c := range clients {
		c.Close()
	}
}

func (w *World) stopProcesses(all []*Process) {
	assert.NoError(w.T, concurrently(len(all), func(i int) error { return all[i].Stop() }))
}

// evidence reads the run back from its directory.
func (w *World) evidence() *judge.Evidence {
	require.NoError(w.T, w.Notes().Save(w.Dir))
	e, err := judge.Load(w.Dir)
	require.NoError(w.T, err)
	return e
}

// describe names a workload for the summary.
func describe(workload Workload) string {
	if named, ok := workload.(fmt.Stringer); ok {
		return named.String()
	}
	return strings.TrimPrefix(fmt.Sprintf("%T", workload), "*")
}
