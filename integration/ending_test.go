package integration_test

import (
	"context"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/locktest/scenario"
	"github.com/redlock/redlock/internal/timing"
	"github.com/redlock/redlock/internal/token"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// distantPool is a pool with default settings whose servers are 20 ms away, and a rival that is next to them.
type distantPool struct {
	*redlock.Pool
	rival   *redlock.Pool
	proxies []*redlocktest.Proxy
	servers []*redis.Client
}

func newDistantPool(t *testing.T, r *rig) distantPool {
	proxies, urls := r.behindProxies()
	p := distantPool{proxies: proxies, servers: r.Clients()}
	proxies.delay(20 * time.Millisecond)
	r.do(t, all, "FLUSHALL")
	redlocktest.Init(t, p.servers...)
	open := func(urls []string) *redlock.Pool {
		pool, err := redlock.Open(urls, redlock.WithLogger(nil))
		require.NoError(t, err)
		r.pools = append(r.pools, pool)
		warm(t, pool)
		return pool
	}
	p.rival, p.Pool = open(r.URLs()), open(urls)
	return p
}

func (p distantPool) revoke(t *testing.T, l *redlock.Lock) {
	nodes, _, errs := token.Revoke(bg, p.servers, "lock:a", "lock:redlock:readers:lock:a", token.ID(l.Token()), 0, time.Minute)
	require.Greater(t, nodes, len(p.servers)/2, errs)
}

func (p distantPool) delete(t *testing.T) {
	for _, c := range p.servers {
		require.NoError(t, c.Del(bg, "lock:a", "lock:redlock:readers:lock:a").Err())
	}
}

func TestLocksEndSafelyAtADistance(t *testing.T) {
	for name, claim := range map[string]func(t *testing.T, r *rig, p distantPool){
		"Close releases nothing under work": func(t *testing.T, _ *rig, p distantPool) {
			require.NoError(t, p.Do(bg, "a", func(ctx context.Context) error {
				require.NoError(timing.Sensitive(t), p.Close())
				<-ctx.Done()
				requireHeld(t, p.rival, "a")
				return nil
			}))
		},
		"Do tells of a rival, also if the script is gone": func(t *testing.T, r *rig, p distantPool) {
			scenario.RequireLost(t, p.Do(bg, "a", func(ctx context.Context) error {
				r.owned(redlock.FromContext(ctx), len(p.servers), patience)
				p.delete(t)
				mustLock(t, p.rival)
				r.do(t, all, "SCRIPT", "FLUSH")
				return nil
			}), redlock.LossTaken)
		},
		"Unlock tells a reader of its revocation": func(t *testing.T, _ *rig, p distantPool) {
			l, err := p.RLock(bg, "a")
			require.NoError(t, err)
			p.revoke(t, l)
			scenario.RequireLost(t, l.Unlock(bg), redlock.LossRevoked)
		},
		"a revoked lock is not handed over, and keeps its other key": func(t *testing.T, _ *rig, p distantPool) {
			l, err := p.MultiLock(bg, []string{"a", "b"})
			require.NoError(t, err)
			p.revoke(t, l)
			_, err = l.Handoff(bg, time.Minute)
			scenario.RequireLost(t, err, redlock.LossRevoked)
			ctx, cancel := context.WithTimeout(bg, 300*time.Millisecond)
			defer cancel()
			_, err = p.rival.Lock(ctx, "b")
			require.ErrorIs(t, err, context.DeadlineExceeded)
			scenario.RequireLost(t, l.Unlock(bg), redlock.LossRevoked)
			eventually(t, patience, "b is free", func() error { _, err := p.rival.TryLock(bg, "b"); return err })
		},
		"a string outlives an adopter that is cut off": func(t *testing.T, _ *rig, p distantPool) {
			text, err := mustLock(t, p.rival).Handoff(bg, time.Minute)
			require.NoError(t, err)
			for _, proxy := range p.proxies {
				proxy.BlackHoleReplies(true)
			}
			_, err = p.Adopt(bg, text)
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			_, err = p.rival.Adopt(bg, text)
			require.ErrorIs(t, err, redlock.ErrHeld)
			for _, proxy := range p.proxies {
				proxy.BlackHoleReplies(false)
				proxy.Cut()
			}
			eventually(t, patience, "adopted", func() error {
				_, err := p.rival.Adopt(bg, text)
				require.NotErrorIs(t, err, redlock.ErrHandoffSpent)
				return err
			})
			_, err = p.rival.Adopt(bg, text)
			require.ErrorIs(t, err, redlock.ErrHandoffSpent)
		},
	} {
		subtest(t, name, onProcesses, func(t *testing.T, r *rig) {
			p := newDistantPool(t, r)
			claim(t, r, p)
			_, _ = p.Close(), p.rival.Close()
			p.delete(t) // what is left to expire
		})
	}
}
