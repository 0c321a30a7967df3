package locking

import (
	"context"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	. "github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/manage"
	"github.com/redlock/redlock/internal/testkit/scenario"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/redlock/redlock/internal/token"
	"github.com/stretchr/testify/require"
)

// distantPool is a pool whose servers are 20 ms away, and a rival that is next to them.
type distantPool struct {
	*redlock.Pool
	rival   *redlock.Pool
	proxies Proxies
	servers []*redis.Client
}

func newDistantPool(t *testing.T, r *Rig) distantPool {
	proxies, urls := r.BehindProxies()
	p := distantPool{proxies: proxies, servers: r.Clients()}
	proxies.Delay(20 * time.Millisecond)
	p.rival, p.Pool = r.WarmPool(), r.WarmPoolOf(urls)
	return p
}

func (p distantPool) revoke(t *testing.T, l *redlock.Lock) {
	nodes, _, errs := manage.Revoke(bg, p.servers, "lock:a", "lock:redlock:readers:lock:a", token.ID(l.Token()), 0, time.Minute)
	require.Greater(t, nodes, len(p.servers)/2, errs)
}

func (p distantPool) delete(t *testing.T) {
	for _, c := range p.servers {
		require.NoError(t, c.Del(bg, "lock:a", "lock:redlock:readers:lock:a").Err())
	}
}

func TestLocksEndSafelyAtADistance(t *testing.T) {
	for name, claim := range map[string]func(t *testing.T, r *Rig, p distantPool){
		"Close releases nothing under work": func(t *testing.T, _ *Rig, p distantPool) {
			require.NoError(t, p.Do(bg, "a", func(ctx context.Context) error {
				require.NoError(timing.Sensitive(t), p.Close())
				<-ctx.Done()
				RequireHeld(t, p.rival, "a")
				return nil
			}))
		},
		"Do tells of a rival, also if the script is gone": func(t *testing.T, r *Rig, p distantPool) {
			scenario.RequireLost(t, p.Do(bg, "a", func(ctx context.Context) error {
				r.AwaitOwners(redlock.FromContext(ctx), len(p.servers))
				p.delete(t)
				MustLock(t, p.rival)
				r.Do(All, "SCRIPT", "FLUSH")
				return nil
			}), redlock.LossTaken)
		},
		"Unlock tells a reader of its revocation": func(t *testing.T, _ *Rig, p distantPool) {
			l, err := p.RLock(bg, "a")
			require.NoError(t, err)
			p.revoke(t, l)
			scenario.RequireLost(t, l.Unlock(bg), redlock.LossRevoked)
		},
		"a revoked lock is not handed over, and keeps its other key": func(t *testing.T, _ *Rig, p distantPool) {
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
			Eventually(t, "b is free", func() error { return Unlocked(p.rival.TryLock(bg, "b")) })
		},
		"a string outlives an adopter that is cut off": func(t *testing.T, _ *Rig, p distantPool) {
			text, err := MustLock(t, p.rival).Handoff(bg, time.Minute)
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
			Eventually(t, "adopted", func() error {
				_, err := p.rival.Adopt(bg, text)
				require.NotErrorIs(t, err, redlock.ErrHandoffSpent)
				return err
			})
			_, err = p.rival.Adopt(bg, text)
			require.ErrorIs(t, err, redlock.ErrHandoffSpent)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := NewRig(t, Timed, Processes)
			p := newDistantPool(t, r)
			claim(t, r, p)
			_, _ = p.Close(), p.rival.Close()
			p.delete(t) // what is left to expire
		})
	}
}

func TestLongLeasesAndHoldsReachDistantServersBeforeTheCallsReturn(t *testing.T) {
	r := NewRig(t)
	proxies, urls := r.BehindProxies()
	p := r.WarmPoolOf(urls, redlock.WithRestartGuard(30*time.Second), redlock.WithFair())
	proxies.Delay(10 * time.Millisecond)

	l, err := p.MultiLock(bg, []string{"a", "b"}, redlock.WithLease(48*time.Hour), redlock.WithMinHold(23*time.Hour))
	Succeeds(t, err)
	require.GreaterOrEqual(t, lasting(r, 48*time.Hour), 3)
	Succeeds(t, l.Unlock(bg))
	require.GreaterOrEqual(t, lasting(r, 23*time.Hour), 3)
	Succeeds(t, p.Close())
	require.Equal(t, 5, lasting(r, 23*time.Hour))
	r.Do(All, "del", "lock:a", "lock:b")
}

func TestDistantServersThatAllRestartKeepEveryKindOfLock(t *testing.T) {
	r := NewRig(t, Timed, Processes)
	const ttl = 4 * time.Second // time for slow restarts
	r.Init()
	proxies, urls := r.BehindProxies()
	p := r.Open(urls, redlock.WithTTL(ttl), redlock.WithRestartGuard(ttl), redlock.WithFair())
	proxies.Delay(10 * time.Millisecond)
	AwaitVotes(t, p, All...)
	onAll := func(l *redlock.Lock, err error) *redlock.Lock {
		Succeeds(t, err)
		Until(t, "the lock is on all", func() bool { return l.Margin() == 2 })
		return l
	}
	writer, reader := onAll(p.Lock(bg, "a")), onAll(p.RLock(bg, "r"))
	lease, hold := onAll(p.Lock(bg, "l", redlock.WithLease(time.Hour))), onAll(p.Lock(bg, "h", redlock.WithMinHold(time.Hour)))
	Succeeds(t, hold.Unlock(bg))

	r.Each(All, (*servers.Server).Restart)
	r.AwaitOwners(writer, 5)
	handoff, err := writer.Handoff(bg, time.Minute) // waits for the votes
	Succeeds(t, err)
	next, err := p.Adopt(bg, handoff)
	Succeeds(t, err)
	require.Greater(t, next.Fence(), writer.Fence())
	for _, l := range []*redlock.Lock{next, reader, lease} {
		Succeeds(t, l.Unlock(bg))
	}
	Succeeds(t, p.Close())
	require.GreaterOrEqual(t, r.Owners("lock:h", hold.Token()), 3)
	r.Do(All, "DEL", "lock:h")
}

// A job on distant servers has every option for the wait and the work. Its pool is new, its caller
// hangs up, and it reaches its time limit.
func TestAJobWithAllOptionsRunsOnceOnDistantServers(t *testing.T) {
	r := NewRigWith(t, []servers.Option{servers.WithAOF()}, Timed)
	const once, limit, grace = 22 * time.Hour, 4 * time.Second, 3 * time.Second
	proxies, urls := r.BehindProxies()
	rival := r.WarmPoolOf(urls)
	proxies.Delay(20 * time.Millisecond)

	ctx, hangUp := context.WithCancel(bg)
	defer hangUp()
	p := r.PoolOf(urls)
	Succeeds(t, p.MultiDo(ctx, []string{"a", "b"}, func(ctx context.Context) error {
		require.GreaterOrEqual(t, lasting(r, once), 3, "before the job")
		hangUp()
		<-ctx.Done()
		require.ErrorIs(t, context.Cause(ctx), redlock.ErrLost)
		left := time.Until(redlock.FromContext(ctx).ValidUntil())
		require.Less(t, left, grace+time.Second, "the work is stopped too soon")
		require.Greater(timing.Sensitive(t), left, grace-time.Second)
		return nil
	}, redlock.WithMaxWait(time.Millisecond), redlock.WithRunToCompletion(), redlock.WithOnce(once), redlock.WithMaxHold(limit),
		redlock.WithGrace(grace), redlock.WithFair()))
	Succeeds(t, p.Close())
	require.GreaterOrEqual(t, lasting(r, once), 3, "after the job")

	_, err := rival.Lock(bg, "a", redlock.WithMaxWait(100*time.Millisecond))
	require.ErrorIs(IfSlow(t, err), err, redlock.ErrHeld)
	require.NotErrorIs(t, err, context.DeadlineExceeded)
	r.Do(All, "del", "lock:a", "lock:b")
}

// lasting counts the servers on which the key of "b" lasts for about d.
func lasting(r *Rig, d time.Duration) (servers int) {
	for _, c := range r.Clients() {
		if (c.PTTL(bg, "lock:b").Val() - d).Abs() < 10*time.Minute {
			servers++
		}
	}
	return servers
}
