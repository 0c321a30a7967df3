package integration_test

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/locktest/scenario"
)

func runScenario(t *testing.T, run func(*testing.T, scenario.Servers)) {
	onEvery(t, func(t *testing.T, r *rig) { run(t, realServers{r}) })
}

// realServers implements scenario.Servers in real time.
type realServers struct{ *rig }

func (s realServers) Pool(opts ...redlock.Option) *redlock.Pool     { return s.warmPool(opts...) }
func (s realServers) Owners(key, token string) int                  { return s.owners(key, token) }
func (s realServers) Delete(key string, servers ...int)             { s.del(key, servers...) }
func (s realServers) Within(d time.Duration, what string, f func()) { within(s.t, d, what, f) }

func (s realServers) HungPool() *redlock.Pool {
	p := s.poolOn(s.clients(func(int) redis.Options { return redis.Options{} })) // go-redis's defaults: no ctx deadline ends a read
	warm(s.t, p)
	s.freeze(majority...)
	return p
}

func (s realServers) Keys(servers ...int) (n int) {
	for _, i := range servers {
		n += len(s.keysOn(i))
	}
	return n
}

func (s realServers) Soon(limit time.Duration, what string, cond func() bool) {
	s.t.Helper()
	eventually(s.t, limit, what, func() error { return is(cond()) })
}
