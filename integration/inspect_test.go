package integration_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/locktest/scenario"
	"github.com/redlock/redlock/internal/token"
	"github.com/redlock/redlock/internal/voters"
	"github.com/stretchr/testify/require"
)

func TestAnOperatorSeesWhoHoldsWhatAndWhoWaits(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		a, b := r.pool(redlock.WithLabel("host-a 1/2")), r.pool(redlock.WithLabel("host-b"))
		l := mustLock(t, a)
		r.owned(l, 5, patience)
		read, err := a.RLock(bg, "prices")
		require.NoError(t, err)
		ctx, cancel := context.WithCancel(bg)
		defer cancel()
		var waiters sync.WaitGroup
		for _, name := range []string{"a", "prices"} {
			waiters.Go(func() { _, _ = b.Lock(ctx, name) })
		}
		operator := r.pool(redlock.WithRestartGuard(time.Hour)) // with these settings it never gets a lock
		var h *redlock.Holding
		eventually(t, patience, "b waits", func() error {
			h, err = operator.Inspect(bg, "a")
			require.NoError(t, err)
			return is(len(h.Waiting) == 1)
		})
		require.Len(t, h.Holders, 1)
		require.Equal(t, "host-a 1/2", h.Holders[0].Label)
		require.Equal(t, 5, h.Holders[0].Nodes)
		require.WithinRange(t, h.Holders[0].Since, time.Now().Add(-time.Minute), time.Now())
		require.Equal(t, "host-b", h.Waiting[0].Label)
		require.Empty(t, h.Stragglers)
		require.Empty(t, h.Silent)

		var names []string
		for h, err := range operator.Holdings(bg, "*") {
			require.NoError(t, err)
			require.Len(t, h.Holders, 1, h.Resource)
			names = append(names, h.Resource)
		}
		slices.Sort(names)
		require.Equal(t, []string{"a", "prices"}, names, "and no keys of our own")
		cancel()
		waiters.Wait()
		require.NoError(t, read.Unlock(bg))
		require.NoError(t, l.Unlock(bg))
	})
}

func TestARevokedLockIsLostAtItsNextRenewalAndNobodyHasItBefore(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		a, b := r.pool(redlock.WithTTL(3*time.Second)), r.pool(redlock.WithTTL(3*time.Second))
		for _, reads := range []bool{false, true} {
			lock := a.Lock
			if reads {
				lock = a.RLock
			}
			l, err := lock(bg, "a")
			require.NoError(t, err)
			eventually(t, patience, "the lock is on all", func() error { return is(l.Margin() == 2) })
			h, err := b.Inspect(bg, "a")
			require.NoError(t, err)
			require.Len(t, h.Holders, 1)
			clients := r.Clients()
			for _, other := range []string{"00000000", ""} {
				nodes, _, errs := token.Revoke(bg, clients, "lock:a", "lock:redlock:readers:lock:a", other, h.Holders[0].Left, time.Minute)
				require.Zero(t, nodes, "%v", errs)
			}
			require.NoError(t, l.Extend(bg), "it was another lock's ID")
			nodes, _, errs := token.Revoke(bg, clients, "lock:a", "lock:redlock:readers:lock:a", h.Holders[0].ID, h.Holders[0].Left, time.Minute)
			require.Equal(t, 5, nodes, "%v", errs)
			_, err = b.TryLock(bg, "a")
			require.ErrorIs(t, err, redlock.ErrHeld)
			require.ErrorContains(t, err, "revoked: free within")
			next := mustLock(t, b)
			var lost *redlock.LostError
			require.ErrorAs(t, l.Err(), &lost)
			require.Equal(t, redlock.LossRevoked, lost.Reason)
			require.NoError(t, next.Unlock(bg))
		}
	})
}

func TestAllMarksOfARevokedLockLastAsLongAsTheLongest(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		p := r.pool()
		value := token.New(time.Now(), "me")
		clients := r.Clients()
		for i := 1; i < r.Len(); i++ { // the first node lacks the lock, and the others got their last renewals at different times
			require.NoError(t, clients[i].Set(bg, "lock:a", value, time.Duration(i)*10*time.Second).Err())
		}
		revoke := func(clients []*redis.Client) (int, time.Duration) {
			nodes, lasts, errs := token.Revoke(bg, clients, "lock:a", "lock:redlock:readers:lock:a", token.ID(value), time.Second, time.Minute)
			require.Equal(t, make([]error, len(clients)), errs)
			return nodes, lasts
		}
		nodes, _ := revoke(clients[:3]) // then it was interrupted
		require.Equal(t, 2, nodes)
		h, err := p.Inspect(bg, "a")
		require.NoError(t, err)
		require.Len(t, h.Holders, 1)
		require.Equal(t, 4, h.Holders[0].Nodes, "marked or not")
		require.False(t, h.Holders[0].Revoked, "its holder may go on")

		nodes, lasts := revoke(clients)
		require.Equal(t, 4, nodes)
		require.InDelta(t, 40, lasts.Seconds(), 5)
		for _, c := range clients[1:] {
			require.InDelta(t, 40, c.PTTL(bg, "lock:a").Val().Seconds(), 5)
		}
		require.Zero(t, clients[0].Exists(bg, "lock:a").Val())
		h, err = p.Inspect(bg, "a")
		require.NoError(t, err)
		require.True(t, h.Holders[0].Revoked)
		require.Equal(t, token.ID(value), h.Holders[0].ID)
		r.del("lock:a", all...)
	})
}

func TestALockCanBeRevokedOnAFullServer(t *testing.T) {
	onProcesses(t, func(t *testing.T, r *rig) {
		l, c := mustLock(t, r.pool(redlock.WithTTL(3*time.Second))), r.Server(0).Client()
		r.owned(l, 5, nodeTimeout+slack)
		require.NoError(t, c.ConfigSet(bg, "maxmemory", "1mb").Err())
		defer c.ConfigSet(bg, "maxmemory", "0")
		nodes, _, errs := token.Revoke(bg, []*redis.Client{c}, "lock:a", "lock:redlock:readers:lock:a", token.ID(l.Token()), 0, time.Minute)
		require.NoError(t, errs[0])
		require.Equal(t, 1, nodes)
		require.NoError(t, l.Unlock(bg))
	})
}

func TestAHolderIsNotToldThatItWasRevokedWhenAnotherWas(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		for i := range 2 { // too few nodes to keep the next holder out
			require.NoError(t, r.Server(i).Client().Set(bg, "lock:a", strings.Repeat("!", 22)+" 1797564678123 host-a", time.Minute).Err())
		}
		l := mustLock(t, r.pool())
		require.NoError(t, r.Server(2).Client().Set(bg, "lock:a", "another's", time.Minute).Err())
		var lost *redlock.LostError
		require.ErrorAs(t, l.Extend(bg), &lost)
		require.Equal(t, redlock.LossTaken, lost.Reason, "%v", lost)
		scenario.RequireLost(t, l.Unlock(bg), redlock.LossTaken)
		r.del("lock:a", majority...)
	})
}

func TestCheckSaysWhichNodesVoteAndWhyNot(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		clients := r.Clients()
		require.NoError(t, voters.Init(bg, clients, "lock:"))
		guarded := redlock.WithRestartGuard(30 * time.Second)
		user, p := r.pool(guarded), r.pool(guarded)
		require.NoError(t, mustLock(t, user).Unlock(bg))
		require.NoError(t, user.Close())
		h, err := p.Check(bg)
		require.NoError(t, err)
		require.Equal(t, 5, h.Votes(), "%+v", *h.Nodes[0])
		require.Equal(t, "master", h.Nodes[0].Role)
		require.Positive(t, h.Nodes[0].RoundTrip)
		require.Empty(t, h.Nodes[0].Advice)

		require.NoError(t, r.Server(1).Client().FlushAll(bg).Err())
		r.Server(2).Kill()
		h, err = p.Check(bg)
		require.NoError(t, err)
		require.Equal(t, 3, h.Votes())
		require.Contains(t, h.Nodes[1].Problem, "after a service asks for a lock")
		require.Contains(t, h.Nodes[2].Problem, "refused")
		require.Empty(t, r.Server(1).Client().Keys(bg, "*").Val(), "Check writes nothing that stays")

		h, err = r.pool(redlock.WithRestartGuard(time.Minute)).Check(bg)
		require.NoError(t, err)
		require.Contains(t, h.Nodes[0].Problem, "its clients have agreed on")
	})
}

func TestCheckNamesTheRightsThatAreMissing(t *testing.T) {
	onProcesses(t, func(t *testing.T, r *rig) {
		urls := r.leastUser(leastCommands)
		p := r.poolOf(urls)
		l := mustLock(t, p)
		check := func() *redlock.NodeHealth {
			h, err := p.Check(bg)
			require.NoError(t, err)
			return h.Nodes[0]
		}
		require.Empty(t, check().Problem)
		require.Empty(t, check().Advice)
		h, err := p.Inspect(bg, "a")
		require.NoError(t, err)
		require.Len(t, h.Holders, 1)
		for _, err := range p.Holdings(bg, "*") {
			require.ErrorContains(t, err, "it cannot be searched for locks: NOPERM")
		}

		r.grant(strings.NewReplacer("+zadd ", "", "+publish ", "").Replace(leastCommands))
		require.Empty(t, check().Problem)
		require.Len(t, check().Advice, 1)
		require.Contains(t, check().Advice[0], "grant it +zadd +publish")
		r.grant(strings.NewReplacer("+set ", "", "+del ", "").Replace(leastCommands))
		require.Contains(t, check().Problem, "grant it +del +set")
		r.grant(leastCommands)
		require.NoError(t, l.Unlock(bg))
	})
}

func TestAHungNodeHidesTheOthersFromNobodyWhoIsInAHurry(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		p := r.pool()
		r.freeze(4)
		defer r.thaw(4)
		hurry := func() context.Context {
			ctx, cancel := context.WithTimeout(bg, time.Second)
			t.Cleanup(cancel)
			return ctx
		}
		h, err := p.Check(hurry())
		require.NoError(t, err)
		require.Equal(t, 4, h.Votes(), "%+v", *h.Nodes[0])
		one, err := p.Inspect(hurry(), "a")
		require.NoError(t, err)
		require.Len(t, one.Silent, 1)
		for _, err := range p.Holdings(hurry(), "*") {
			require.NoError(t, err)
		}
	})
}
