package movetest

import (
	"bytes"
	"database/sql"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/examples/fenced"
	"github.com/redlock/redlock/fencesql"
	"github.com/redlock/redlock/integration/servers"
	"github.com/stretchr/testify/require"
)

func TestAMoveAndItsRollbackKeepOneOwnerAndRisingFences(t *testing.T) {
	for name, p := range map[string]plan{
		"one to three, clocks ahead":  {from: []int{0}, to: []int{1, 2, 3}, skew: 10 * time.Second},
		"one to three, clocks behind": {from: []int{0}, to: []int{1, 2, 3}, skew: -10 * time.Second, short: true},
		"one to three, sharing it":    {from: []int{0}, to: []int{0, 1, 2}, short: true},
		"a new guard":                 {from: []int{0, 1, 2}, to: []int{0, 1, 2}, longerGuard: time.Minute},
		"one to a cluster":            {from: []int{0}, cluster: true, skew: 10 * time.Second},
		"fencesql, clocks ahead":      {from: []int{0}, to: []int{1, 2, 3}, skew: 10 * time.Second, sql: true, short: true},
		"fencesql, clocks behind":     {from: []int{0}, to: []int{1, 2, 3}, skew: -10 * time.Second, sql: true},
		"script, to a cluster":        {from: []int{0}, cluster: true, skew: -300 * time.Millisecond, script: true},
		"script, clocks ahead":        {from: []int{0}, to: []int{1, 2, 3}, skew: 300 * time.Millisecond, script: true},
		"script, clocks behind":       {from: []int{0}, to: []int{1, 2, 3}, skew: -300 * time.Millisecond, script: true, short: true},
	} {
		t.Run(name, func(t *testing.T) {
			if testing.Short() && !p.short {
				t.Skip("a variant")
			}
			t.Parallel()
			s, turns := newSite(t, p), int64(15)
			if p.script {
				turns = 2
			}
			neighbour := s.start(oldOnly)
			s.awaitTurns(turns, neighbour)
			middle := s.start(both)
			var total int64
			for _, next := range []step{newOnly, oldOnly} {
				s.awaitTurns(turns, middle, neighbour)
				total += neighbour.stop(t)
				s.awaitTurns(2, middle) // the second has begun after the neighbour's last
				neighbour = s.start(next)
			}
			s.awaitTurns(turns, middle, neighbour)
			total += middle.stop(t) + neighbour.stop(t)
			require.Equal(t, fmt.Sprint(total), s.count(), "an update was lost")
		})
	}
}

func TestSkippingTheMiddleStepGivesTwoOwners(t *testing.T) {
	s := newSite(t, plan{from: []int{0}, to: []int{0, 1, 2}})
	a, b := s.start(oldOnly), s.start(newOnly)
	select {
	case <-a.ended:
	case <-b.ended:
		a = b
	}
	require.Contains(t, a.stderr.String(), fenced.ErrStale.Error())
}

func TestDeletingItsUserShutsOutAForgottenFirstStep(t *testing.T) {
	ctx, s := t.Context(), newSite(t, plan{from: []int{0}, to: []int{0, 1, 2}})
	require.NoError(t, s.old.Client().Do(ctx, "acl", "setuser", "first", "on", ">secret", "~lock:*", "+@all").Err())
	first := s.worker.From
	first.Nodes = []string{"redis://first:secret@" + s.old.Addr()}
	forgotten, err := first.open()
	require.NoError(t, err)
	defer forgotten.Close()
	held, err := forgotten.Lock(ctx, "held")
	require.NoError(t, err)
	middle := s.start(both)

	require.NoError(t, s.old.Client().Do(ctx, "acl", "deluser", "first").Err())
	require.Error(t, held.Extend(ctx))
	_, err = forgotten.TryLock(ctx, "free")
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	s.awaitTurns(2, middle)
	middle.stop(t)
}

func TestTheMiddleStepRefusesClocksThatAreFarApart(t *testing.T) {
	for _, skew := range []time.Duration{8 * time.Hour, -8 * time.Hour} {
		s := newSite(t, plan{from: []int{0}, to: []int{1}, skew: skew})
		for _, s.worker.Script = range []bool{false, true} {
			p := s.start(both)
			<-p.ended
			require.Contains(t, p.stderr.String(), "synchronise the clocks")
			require.Empty(t, s.count(), "the work has run")
		}
	}
}

func TestTheScriptTakesItsNodesAndArgumentsAsRunDoes(t *testing.T) {
	s := newSite(t, plan{from: []int{0}, to: []int{0}})
	run := func(args ...string) (string, error) {
		cmd := exec.CommandContext(t.Context(), bothScript, args...)
		cmd.Env = append(os.Environ(), "REDLOCK_NODES="+s.old.URL(), "FROM=--prefix lock:", "TO=--prefix lock2:", "FLAGS=--min-hold 1h")
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	for _, args := range [][]string{{"k", "env"}, {"k", "env", "--", "env"}, {"-n", "k", "--", "env"}, {"k", "--", "./misspelt"}} {
		out, err := run(args...)
		require.EqualError(t, err, "exit status 125", "%q: %s", args, out)
		require.Zero(t, s.old.Client().Exists(t.Context(), "lock:k").Val(), "%q: a minimum hold without a job", args)
	}
	out, err := run("k", "--", "env")
	require.NoError(t, err, out)
	require.Contains(t, out, "REDLOCK_FENCE=")
	require.NotContains(t, out, s.old.URL(), "the job gets the nodes' passwords")
}

// bin is the directory of the redlock command, and first in PATH.
var bin string

var build = sync.OnceValues(func() ([]byte, error) {
	return exec.Command("go", "build", "-C", "../..", "-buildvcs=false", "-ldflags=-s", "-o", bin, "./cmd/redlock").CombinedOutput()
})

func TestMain(m *testing.M) {
	if config := os.Getenv(envWorker); config != "" {
		exitOn(runWorker(config))
		return
	}
	var err error
	bin, err = os.MkdirTemp("", "redlock-move")
	exitOn(err)
	defer os.RemoveAll(bin)
	exitOn(os.Setenv("PATH", bin+string(os.PathListSeparator)+os.Getenv("PATH")))
	m.Run()
}

func exitOn(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// plan is a move between two lists of four servers.
type plan struct {
	from, to    []int
	cluster     bool          // instead of to: three votes on three shards
	skew        time.Duration // of the new servers' clocks
	longerGuard time.Duration
	script      bool
	sql         bool // the store is SQLite, through fencesql
	short       bool // it also runs with -short
}

// site is both keyspaces and the store.
type site struct {
	t      *testing.T
	old    *servers.Server // the first of the old keyspace
	store  *servers.Server
	db     *sql.DB // if not nil, it is the store
	worker worker
}

func newSite(t *testing.T, p plan) *site {
	opts := []servers.Option{servers.WithProvider(servers.Processes)}
	if p.skew != 0 {
		opts = append(opts, servers.WithClock())
	}
	set := servers.Start(t, 5, opts...)
	urls := func(nodes []int) (all []string) {
		for _, i := range nodes {
			all = append(all, set.Server(i).URL())
		}
		return all
	}
	newURLs, stepped, step := urls(p.to), p.to, p.skew
	if p.cluster {
		newURLs, stepped, step = []string{servers.StartCluster(t, servers.ClusterSpec{Shards: 3}).URL(3)}, p.from, -p.skew
	}
	if step != 0 {
		for _, i := range stepped {
			set.Server(i).StepClock(step)
		}
	}
	out, err := build()
	require.NoError(t, err, "%s", out)
	found := func(nodes []string, prefix string, guard time.Duration) keyspace {
		k := keyspace{Nodes: nodes, Prefix: prefix, Guard: guard}
		out, err := exec.Command("redlock", "init", "--yes", "--nodes", strings.Join(k.Nodes, ","), "--prefix", prefix).CombinedOutput()
		require.NoError(t, err, "%s", out)
		return k
	}
	const guard = 30 * time.Second
	from, to, store := found(urls(p.from), "lock:", guard), found(newURLs, "lock2:", guard+p.longerGuard), set.Server(4)
	s := &site{t: t, old: set.Server(p.from[0]), store: store, worker: worker{From: from, To: to, Store: store.Addr(), Script: p.script}}
	if p.sql {
		s.createDatabase()
	}
	return s
}

func (s *site) createDatabase() {
	s.worker.SQLite = "file:" + filepath.Join(s.t.TempDir(), "store.db") + "?_pragma=busy_timeout(20000)&_pragma=synchronous(off)"
	var err error
	s.db, err = sql.Open("sqlite", s.worker.SQLite)
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = s.db.Close() })
	store, err := fencesql.New(s.db, fencesql.SQLite)
	require.NoError(s.t, err)
	_, err = s.db.Exec(store.CreateTableSQL() + "; CREATE TABLE counter AS SELECT 0 AS n")
	require.NoError(s.t, err)
}

func (s *site) count() (n string) {
	if s.db == nil {
		return s.store.Client().HGet(s.t.Context(), resource, "value").Val()
	}
	require.NoError(s.t, s.db.QueryRow("SELECT n FROM counter").Scan(&n))
	return n
}

// process is a running worker. It ends by itself after patience.
type process struct {
	stdin io.Closer
	turns atomic.Int64
	ended chan struct{}

	// Read these once it has ended.
	stderr strings.Builder
	err    error
}

func (s *site) start(at step) *process {
	s.worker.Step = at
	config, err := json.Marshal(s.worker)
	require.NoError(s.t, err)
	p, cmd := &process{ended: make(chan struct{})}, exec.Command(os.Args[0])
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), envWorker+"="+string(config)), p, &p.stderr
	p.stdin, err = cmd.StdinPipe()
	require.NoError(s.t, err)
	require.NoError(s.t, cmd.Start())
	go func() {
		p.err = cmd.Wait()
		close(p.ended)
	}()
	s.t.Cleanup(p.end)
	return p
}

// awaitTurns waits until each process has had so many more turns.
func (s *site) awaitTurns(more int64, ps ...*process) {
	for _, p := range ps {
		for goal := p.turns.Load() + more; p.turns.Load() < goal; {
			select {
			case <-p.ended:
				s.t.Fatalf("a worker has ended: %v\n%s", p.err, &p.stderr)
			case <-time.After(5 * time.Millisecond):
			}
		}
	}
}

func (p *process) Write(output []byte) (int, error) {
	p.turns.Add(int64(bytes.Count(output, []byte("\n"))))
	return len(output), nil
}

func (p *process) end() {
	_ = p.stdin.Close()
	<-p.ended
}

// stop lets the process finish its turn, and returns how many it has had.
func (p *process) stop(t *testing.T) int64 {
	p.end()
	require.NoError(t, p.err, p.stderr.String())
	return p.turns.Load()
}
