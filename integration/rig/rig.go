// Package rig sets up a test of the library on five real servers of its own, and checks that the
// test leaves no key and no goroutine behind. It serves the suites that script one fault at a time;
// test files import it with a dot.
//
// The servers are of the kind that REDLOCK_TEST_PROVIDER names, or else of the first kind
// available. Tests that use a rig must not run in parallel, because it takes every new goroutine
// for the test's.
package rig

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// Indices of servers.
var (
	All      = []int{0, 1, 2, 3, 4}
	Majority = []int{0, 1, 2}
	Minority = []int{3, 4}
)

var bg = context.Background()

// Rig is one test's servers, with the pools and proxies that the test makes for them.
type Rig struct {
	*servers.Set
	t       *testing.T
	timed   bool
	inUse   bool     // the test has made a client of its servers
	closers []func() // see AtEnd
}

// A Trait says what a test needs.
type Trait int

const (
	// Slow tests take too long for go test -short.
	Slow Trait = iota
	// Timed tests are about timeouts or speed. Their pools have the default node timeout, and go
	// test -short skips them.
	Timed
	// Processes is for claims about the server program alone, which a container would only repeat
	// or obscure.
	Processes
	// Clocks gives each server a clock that the test can set.
	Clocks
	// ContainersInCI makes the test run on containers under go test -short with CI=true.
	ContainersInCI
)

// NewRig starts five empty servers, or skips the test if its traits rule that out.
func NewRig(t *testing.T, traits ...Trait) *Rig {
	t.Helper()
	return NewRigWith(t, nil, traits...)
}

// NewRigWith is NewRig with options for the servers.
func NewRigWith(t *testing.T, opts []servers.Option, traits ...Trait) *Rig {
	t.Helper()
	if slices.Contains(traits, Clocks) {
		opts = append(opts, servers.WithClock())
	}
	opts = append(opts, servers.WithProvider(provider(t, traits)))
	r := &Rig{Set: servers.Start(t, len(All), opts...), t: t, timed: slices.Contains(traits, Timed)}
	before := goroutines()
	t.Cleanup(func() {
		defer checkGoroutines(t, before)
		// Close also if a check below ends this function: an open pool would look like a second
		// leak.
		defer r.close()
		r.checkKeys()
	})
	return r
}

// provider returns the kind of server for a test with these traits, or skips the test.
func provider(t *testing.T, traits []Trait) servers.Provider {
	t.Helper()
	has := func(trait Trait) bool { return slices.Contains(traits, trait) }
	if has(Slow) || has(Timed) {
		SkipIfShort(t)
	}
	if has(ContainersInCI) && servers.ShortInCI() {
		return servers.Containers
	}
	p := servers.Preferred(t)
	if (has(Processes) || has(Clocks)) && p != servers.Processes {
		t.Skipf("not for the provider %s", p)
	}
	return p
}

// SkipIfShort leaves a test out of go test -short.
func SkipIfShort(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("takes long, or needs a quiet machine")
	}
}

// AtEnd makes f run when the test ends, after the check for keys. Like deferred calls, such
// functions run in reverse order.
func (r *Rig) AtEnd(f func()) { r.closers = append(r.closers, f) }

func (r *Rig) close() {
	for _, f := range r.closers {
		defer f()
	}
}

// Another starts one more server of the same kind. The rig does not check its keys.
func (r *Rig) Another(opts ...servers.Option) *servers.Server {
	r.t.Helper()
	return servers.Start(r.t, 1, append(opts, servers.WithProvider(r.Provider()))...).Server(0)
}

// Each calls f for some of the servers, all at once.
func (r *Rig) Each(indices []int, f func(s *servers.Server)) {
	var wg sync.WaitGroup
	for _, i := range indices {
		wg.Go(func() { f(r.Server(i)) })
	}
	wg.Wait()
}

// Freeze makes some of the servers hang.
func (r *Rig) Freeze(indices ...int) { r.Each(indices, (*servers.Server).Freeze) }

// Thaw ends Freeze.
func (r *Rig) Thaw(indices ...int) { r.Each(indices, (*servers.Server).Thaw) }

// Step moves the clocks of some of the servers. It needs Clocks.
func (r *Rig) Step(d time.Duration, indices ...int) {
	r.Each(indices, func(s *servers.Server) { s.StepClock(d) })
}

// Do requires that a command succeeds on some of the servers.
func (r *Rig) Do(indices []int, command ...any) {
	r.t.Helper()
	for _, i := range indices {
		require.NoError(r.t, r.Server(i).Client().Do(bg, command...).Err())
	}
}

// KillConnections makes all servers close their clients' connections, except subscriptions.
func (r *Rig) KillConnections() {
	r.Each(All, func(s *servers.Server) { s.Client().Do(bg, "CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes") })
}

// Proxies stand in front of the servers, in their order.
type Proxies []*redlocktest.Proxy

// BehindProxies puts a proxy in front of each server, and returns them with their URLs.
func (r *Rig) BehindProxies() (ps Proxies, urls []string) {
	r.t.Helper()
	for _, s := range r.All() {
		p, err := redlocktest.NewProxy(s.Addr())
		require.NoError(r.t, err)
		r.AtEnd(func() { _ = p.Close() })
		ps, urls = append(ps, p), append(urls, "redis://"+p.Addr())
	}
	return ps, urls
}

// Delay adds d to the round-trip time of each.
func (ps Proxies) Delay(d time.Duration) {
	for _, p := range ps {
		p.Delay(d)
	}
}
