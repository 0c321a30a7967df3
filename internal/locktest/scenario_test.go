package locktest

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/redlock/redlock/internal/testkit/scenario"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func runScenario(t *testing.T, run func(*testing.T, scenario.Servers)) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		run(t, fakeServers{t, ps})
		require.Zero(t, leftovers(ps))
	})
}

// fakeServers implements scenario.Servers in virtual time.
type fakeServers struct {
	t  *testing.T
	ps Peers
}

func (s fakeServers) Pool(opts ...Option) *Pool         { return warmPool(s.t, s.ps, opts...) }
func (s fakeServers) Keys(servers ...int) int           { return leftovers(s.pick(servers)) }
func (s fakeServers) Owners(key, token string) int      { return owners(s.ps, key, token) }
func (s fakeServers) Delete(key string, servers ...int) { s.pick(servers).del(key) }

func (s fakeServers) Left(key string) time.Duration {
	var each []time.Duration
	s.ps.locked(func(x *peer.Faulty) { each = append(each, x.Keys[key].Expires.Sub(x.Now())) })
	return slices.Min(each)
}

func (s fakeServers) HungPool() *Pool {
	s.ps[:3].blackHole(true)
	return testPool(s.t, s.ps)
}

func (s fakeServers) KeyReleased(key string) {
	synctest.Wait()
	s.ps.locked(func(x *peer.Faulty) { assert.NotContains(s.t, x.Keys, key) })
}

func (s fakeServers) Soon(_ time.Duration, what string, cond func() bool) {
	s.t.Helper()
	synctest.Wait()
	require.True(s.t, cond(), what)
}

func (s fakeServers) Within(d time.Duration, what string, f func()) {
	s.t.Helper()
	start := time.Now()
	f()
	require.LessOrEqual(s.t, time.Since(start), d, what)
}

func (s fakeServers) pick(servers []int) (ps Peers) {
	for _, i := range servers {
		ps = append(ps, s.ps[i])
	}
	return ps
}
