package integration_test

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/timing"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

const (
	nodeTimeout = 250 * time.Millisecond      // the default
	undoBound   = nodeTimeout + 3*time.Second // how long an unwanted key may stay
	slack       = 100 * time.Millisecond      // how long a busy machine may take to run a goroutine that is due
	patience    = 10 * time.Second            // for everything that has no bound of its own
)

var bg = context.Background()

// fleet keeps five servers of each kind for the whole run. Starting new ones for each test would take most of the run's
// time. Tests do not run in parallel, so each test has the servers to itself.
var fleet = map[servers.Provider]*servers.Set{}

func TestMain(m *testing.M) {
	if os.Getenv(holderEnv) != "" {
		holder()
		return
	}
	code := m.Run()
	if !keeper.end() {
		code = 1
	}
	os.Exit(code)
}

// keeper is the testing.TB of the run as a whole. Its servers outlive a test, and their failures fail the test that is
// using them.
var keeper = &runTB{}

type runTB struct {
	testing.TB // the test that runs now
	cleanups   []func()
	failed     bool
	over       bool
}

func (k *runTB) Name() string     { return "integration" }
func (k *runTB) Cleanup(f func()) { k.cleanups = append(k.cleanups, f) }
func (k *runTB) TempDir() string {
	dir, err := os.MkdirTemp("", "redlock-integration-")
	if err != nil {
		k.Fatalf("%v", err)
	}
	k.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

func (k *runTB) Errorf(format string, args ...any) {
	if k.over {
		fmt.Fprintf(os.Stderr, format+"\n", args...)
		k.failed = true
		return
	}
	k.TB.Helper()
	k.TB.Errorf(format, args...)
}

// end stops the servers and returns whether nothing went wrong.
func (k *runTB) end() bool {
	k.over = true
	for _, f := range slices.Backward(k.cleanups) {
		f()
	}
	return !k.failed
}

// rig holds one test's five servers, and the pools and proxies that the test makes for them.
type rig struct {
	*servers.Set
	t       *testing.T
	pools   []*redlock.Pool
	proxies []*redlocktest.Proxy
	lasts   []func()
	inUse   bool // the test has made a client of its servers
}

// last makes f run after the test's pools are closed.
func (r *rig) last(f func()) { r.lasts = append(r.lasts, f) }

// onEvery runs a claim on every available kind of server.
func onEvery(t *testing.T, claim func(t *testing.T, r *rig)) {
	t.Helper()
	for _, p := range servers.Providers(t) {
		t.Run(string(p), func(t *testing.T) { claim(t, newRig(t, p)) })
	}
}

// onReal is like onEvery, but without embedded nodes. It is for claims that only a true Redis can show.
func onReal(t *testing.T, claim func(t *testing.T, r *rig)) {
	t.Helper()
	for _, p := range servers.Providers(t) {
		t.Run(string(p), func(t *testing.T) {
			if p == servers.Embedded {
				t.Skip("needs a real Redis")
			}
			claim(t, newRig(t, p))
		})
	}
}

// onProcesses is like onReal, but without containers. It is for claims about the server program alone: another way to
// run it shows nothing more.
func onProcesses(t *testing.T, claim func(t *testing.T, r *rig)) {
	t.Helper()
	for _, p := range servers.Providers(t) {
		t.Run(string(p), func(t *testing.T) {
			if p != servers.Processes {
				t.Skip("shown on processes")
			}
			claim(t, newRig(t, p))
		})
	}
}

// offContainers is like onEvery, but without containers. A container that restarts resets connections for a while.
// These resets hide the error that the server itself would have sent.
func offContainers(t *testing.T, claim func(t *testing.T, r *rig)) {
	t.Helper()
	onEvery(t, func(t *testing.T, r *rig) {
		if r.Provider() == servers.Containers {
			t.Skip("a restarted container resets connections for a while")
		}
		claim(t, r)
	})
}

// subtest runs a claim under a name. on is onEvery or one of its like.
func subtest(t *testing.T, name string, on func(*testing.T, func(*testing.T, *rig)), claim func(*testing.T, *rig)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { on(t, claim) })
}

func newRig(t *testing.T, p servers.Provider) *rig {
	keeper.TB = t
	set := fleet[p]
	if set == nil {
		opts := []servers.Option{servers.WithProvider(p)}
		if p != servers.Embedded && servers.Start(t, 1, opts...).Server(0).RedisVersion() >= 700 { // older ones protect nothing
			opts = append(opts, servers.WithArgs("--enable-protected-configs", "yes"))
		}
		set = servers.Start(keeper, 5, opts...)
		fleet[p] = set
	}
	return rigOn(t, set)
}

// rigOn is like newRig, but on a test's own servers.
func rigOn(t *testing.T, set *servers.Set) *rig {
	r := &rig{Set: set, t: t}
	r.do(t, all[:r.Len()], "FLUSHALL")
	before := len(goroutines())
	t.Cleanup(func() { r.finish(before) })
	return r
}

// finish repairs the servers and checks that the test left nothing behind: no key for longer than an undo may take, and
// no goroutine of ours.
func (r *rig) finish(before int) {
	t := r.t
	for i := range r.Len() {
		s := r.Server(i)
		s.Thaw()
		if s.CanDisconnect() {
			s.Reconnect()
		}
		if s.Client().Ping(bg).Err() != nil {
			s.Restart()
		}
	}
	if !timing.Failed(t) {
		eventually(t, undoBound+slack, "no key of ours is left", func() error { return none(r.keys()) })
	}
	for _, p := range r.pools {
		_ = p.Close() // may return an error about an undo whose second is not over
	}
	for _, p := range r.proxies {
		_ = p.Close()
	}
	for _, f := range slices.Backward(r.lasts) {
		f()
	}
	if !timing.Failed(t) {
		eventually(t, patience, "all goroutines have ended", func() error { return strays(before) })
	}
}

// strays returns an error if a goroutine of the library still runs, or if there are more goroutines than before.
func strays(before int) error {
	all := goroutines()
	for _, g := range all {
		if strings.Contains(g, "github.com/redlock/redlock.") {
			return fmt.Errorf("left behind:\n%s", g)
		}
	}
	if len(all) > before {
		return fmt.Errorf("%d goroutines, %d before:\n%s", len(all), before, strings.Join(all, "\n\n"))
	}
	return nil
}

// goroutines returns the stacks of all goroutines, except those that serve connections which clients keep for a while:
// connections to a Docker engine and to embedded servers.
func goroutines() (stacks []string) {
	buf := make([]byte, 1<<20)
	buf = buf[:runtime.Stack(buf, true)]
	for g := range strings.SplitSeq(string(buf), "\n\n") {
		kept := func(by string) bool { return strings.Contains(g, by) }
		if !slices.ContainsFunc([]string{"net/http.(*persistConn)", "redlocktest.(*link)", "miniredis/v2/server.(*Server)"}, kept) {
			stacks = append(stacks, g)
		}
	}
	return stacks
}

// withoutReplicas is the only way in which test pools differ from the defaults: they have the restart guard, as users' pools do.
func withoutReplicas(opts []redlock.Option) []redlock.Option {
	return append([]redlock.Option{redlock.WithFailover(0)}, opts...)
}

// pool returns a pool of all servers. It is closed with the test. The test's first pool finds the servers initialized.
func (r *rig) pool(opts ...redlock.Option) *redlock.Pool {
	r.t.Helper()
	return r.poolOf(r.URLs(), opts...)
}

// warmPool is like pool, with every node connected.
func (r *rig) warmPool(opts ...redlock.Option) *redlock.Pool {
	r.t.Helper()
	return r.warmPoolOf(r.URLs(), opts...)
}

func (r *rig) warmPoolOf(urls []string, opts ...redlock.Option) *redlock.Pool {
	r.t.Helper()
	p := r.poolOf(urls, opts...)
	warm(r.t, p)
	return p
}

func (r *rig) poolOf(urls []string, opts ...redlock.Option) *redlock.Pool {
	r.t.Helper()
	r.initOnce()
	return r.open(urls, opts...)
}

// open is like poolOf, but leaves the servers as they are: empty ones have no vote until the guard is over.
func (r *rig) open(urls []string, opts ...redlock.Option) *redlock.Pool {
	r.t.Helper()
	p, err := redlock.Open(urls, withoutReplicas(opts)...)
	require.NoError(r.t, err)
	r.pools, r.inUse = append(r.pools, p), true
	return p
}

// poolOn is like poolOf, but takes clients. They are closed after the pool.
func (r *rig) poolOn(clients []*redis.Client, opts ...redlock.Option) *redlock.Pool {
	r.t.Helper()
	r.initOnce()
	p, err := redlock.New(clients, withoutReplicas(opts)...)
	require.NoError(r.t, err)
	r.pools = append(r.pools, p)
	return p
}

// initOnce lets the servers vote at once, unless the test has had a client: from then on, a server that forgets must wait.
func (r *rig) initOnce() {
	r.t.Helper()
	if !r.inUse {
		r.inUse = true
		initialize(r.t, r.Clients()...)
	}
}

// prefixes are the key prefixes that tests use.
var prefixes = []string{"lock:", ""}

// initialize writes the marker of `redlock init` where there is none. Unlike init it accepts keys that a test has planted, and
// fixes no number of nodes.
func initialize(t *testing.T, clients ...*redis.Client) {
	t.Helper()
	for _, c := range clients {
		info, err := c.Info(bg).Result()
		require.NoError(t, err)
		marker := "redlock/2 cleared run=" + infoField(info, "run_id") + "-" + infoField(info, "master_replid2")
		for _, prefix := range prefixes {
			require.NoError(t, c.HSetNX(bg, prefix+stateKey, "marker", marker).Err())
		}
	}
}

func infoField(info, name string) string {
	_, rest, _ := strings.Cut(info, "\n"+name+":")
	value, _, _ := strings.Cut(rest, "\r")
	return value
}

// startOver closes the test's pools and deletes the markers, so that the next pool may have other nodes or settings.
func (r *rig) startOver() {
	r.t.Helper()
	for _, p := range r.pools {
		_ = p.Close() // may return an error about an undo whose second is not over
	}
	for _, c := range r.Clients() {
		for _, prefix := range prefixes {
			require.NoError(r.t, c.Del(bg, prefix+stateKey).Err())
		}
	}
	r.pools, r.inUse = nil, false
}

// warm connects a pool to all its nodes, so that the test begins with nodes that are up.
func warm(t *testing.T, p *redlock.Pool) {
	t.Helper()
	eventually(t, patience, "every node is connected", func() error { return connect(p) })
}

// connect makes every node of a pool answer an acquire and a release. Afterwards no request is under way.
func connect(p *redlock.Pool) error {
	before := p.Stats().Nodes
	l, err := p.Lock(bg, "warm")
	if err != nil {
		return err
	}
	answered := func(k uint64) bool {
		for i, n := range p.Stats().Nodes {
			if n.Requests < before[i].Requests+k {
				return false
			}
		}
		return true
	}
	soon := time.Now().Add(nodeTimeout)
	wait := func(k uint64) {
		for !answered(k) && time.Now().Before(soon) {
			time.Sleep(time.Millisecond)
		}
	}
	wait(1)
	if err := l.Unlock(bg); err != nil {
		return err
	}
	wait(2)
	if !answered(2) {
		return fmt.Errorf("some node has not answered: %+v", p.Stats().Nodes)
	}
	return nil
}

type proxySet []*redlocktest.Proxy

func (ps proxySet) delay(d time.Duration) {
	for _, p := range ps {
		p.Delay(d)
	}
}

// behindProxies puts a proxy in front of each server and returns them with their URLs.
func (r *rig) behindProxies() (proxySet, []string) {
	r.t.Helper()
	var urls []string
	first := len(r.proxies)
	for i := range r.Len() {
		p, err := redlocktest.NewProxy(r.Server(i).Addr())
		require.NoError(r.t, err)
		r.proxies = append(r.proxies, p)
		urls = append(urls, "redis://"+p.Addr())
	}
	return r.proxies[first:], urls
}

// each calls f for some of the servers, all at once.
func (r *rig) each(indices []int, f func(s *servers.Server)) {
	var wg sync.WaitGroup
	for _, i := range indices {
		wg.Go(func() { f(r.Server(i)) })
	}
	wg.Wait()
}

func (r *rig) freeze(indices ...int) { r.each(indices, (*servers.Server).Freeze) }
func (r *rig) thaw(indices ...int)   { r.each(indices, (*servers.Server).Thaw) }

var (
	all      = []int{0, 1, 2, 3, 4}
	majority = []int{0, 1, 2}
	minority = []int{3, 4}
)

// do requires that a command succeeds on some servers. t may be a subtest of the rig's test.
func (r *rig) do(t *testing.T, indices []int, command ...any) {
	t.Helper()
	for _, i := range indices {
		require.NoError(t, r.Server(i).Client().Do(bg, command...).Err())
	}
}

func (r *rig) del(key string, indices ...int) {
	r.do(r.t, indices, "DEL", key)
}

// owners returns how many servers have the token in the key.
func (r *rig) owners(key, token string) int {
	n := 0
	for i := range r.Len() {
		if r.Server(i).Client().Get(bg, key).Val() == token {
			n++
		}
	}
	return n
}

// stateKey is the end of a hash's name. The hash holds a server's marker and fence counters, and stays on every server.
const stateKey = "redlock:node"

// keys returns all keys on the servers, apart from that hash.
func (r *rig) keys() []string {
	var found []string
	for i := range r.Len() {
		found = append(found, r.keysOn(i)...)
	}
	return found
}

// keysOn returns the keys on one server, without the queues. A call that one node denied may get the lock from the
// others; it then stays in that node's queue until the next release there.
func (r *rig) keysOn(i int) (found []string) {
	c := r.Server(i).Client()
	keys, err := c.Keys(bg, "*").Result()
	if err != nil {
		found = append(found, err.Error())
	}
	for _, k := range keys {
		if !strings.HasSuffix(k, stateKey) && !strings.Contains(k, "redlock:queue:") {
			found = append(found, fmt.Sprintf("%s on server %d: %s for another %v", k, i, c.Get(bg, k).Val(), c.PTTL(bg, k).Val()))
		}
	}
	return found
}

func none(found []string) error {
	if len(found) == 0 {
		return nil
	}
	return fmt.Errorf("there are:\n%s", strings.Join(found, "\n"))
}
