package operations

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	. "github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/manage"
	"github.com/redlock/redlock/internal/testkit/scenario"
	"github.com/redlock/redlock/internal/token"
	"github.com/stretchr/testify/require"
)

func TestAnOperatorSeesWhoHoldsWhatAndWhoWaits(t *testing.T) {
	r := NewRig(t)
	a, b := r.Pool(redlock.WithLabel("host-a 1/2")), r.Pool(redlock.WithLabel("host-b"))
	l := MustLock(t, a)
	r.AwaitOwners(l, 5)
	read, err := a.RLock(bg, "prices")
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(bg)
	defer cancel()
	var waiters sync.WaitGroup
	for _, name := range []string{"a", "prices"} {
		waiters.Go(func() { _, _ = b.Lock(ctx, name) })
	}
	// With these settings the operator never gets a lock.
	operator := r.Pool(redlock.WithRestartGuard(time.Hour))
	var h *redlock.Holding
	Eventually(t, "b waits", func() error {
		h, err = operator.Inspect(bg, "a")
		require.NoError(t, err)
		return Is(len(h.Waiting) == 1)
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
}

func TestHoldingsFindsEachLockAndPermitOnceAmongManyKeys(t *testing.T) {
	r := NewRig(t)
	p := r.Pool()
	for _, client := range r.Clients() {
		const eachKey = "for i = 1, 3000 do redis.call(ARGV[1], 'data:' .. i, unpack(ARGV, 2)) end return 1"
		require.NoError(t, client.Eval(bg, eachKey, nil, "SET", "").Err())
		defer client.Eval(bg, eachKey, nil, "DEL")
	}
	hold := func(name string, permits int) (all []*redlock.Lock) {
		for range permits {
			l, err := p.TryLock(bg, name, redlock.WithPermits(permits))
			require.NoError(t, err)
			all = append(all, l)
		}
		return all
	}
	held := slices.Concat(hold("api:a", 3), hold("api:b", 1), hold("mail", 2))
	for _, l := range held {
		if l.Permits() == 3 && l.Permit() == 0 { // that semaphore then has no key under its own name
			require.NoError(t, l.Unlock(bg))
		} else {
			defer l.Unlock(bg)
		}
	}
	for pattern, want := range map[string]map[string]int{
		"*":      {"api:a": 2, "api:b": 1, "mail": 2},
		"**":     {"api:a": 2, "api:b": 1, "mail": 2},
		"api:*":  {"api:a": 2, "api:b": 1},
		"*:mail": {}, // though the key of a permit ends so
	} {
		holders := map[string]int{}
		for h, err := range p.Holdings(bg, pattern) {
			require.NoError(t, err)
			holders[h.Resource] += len(h.Holders)
		}
		require.Equal(t, want, holders, pattern)
	}
}

func TestARevokedLockIsLostAtItsNextRenewalAndNobodyHasItBefore(t *testing.T) {
	r := NewRig(t)
	a, b := r.Pool(redlock.WithTTL(4*time.Second)), r.Pool(redlock.WithTTL(4*time.Second))
	for _, reads := range []bool{false, true} {
		lock := a.Lock
		if reads {
			lock = a.RLock
		}
		l, err := lock(bg, "a")
		require.NoError(t, err)
		Until(t, "the lock is on all", func() bool { return l.Margin() == 2 })
		h, err := b.Inspect(bg, "a")
		require.NoError(t, err)
		require.Len(t, h.Holders, 1)
		clients := r.Clients()
		for _, other := range []string{"00000000", ""} {
			nodes, _, errs := manage.Revoke(bg, clients, "lock:a", "lock:redlock:readers:lock:a", other, h.Holders[0].Left, time.Minute)
			require.Zero(t, nodes, "%v", errs)
		}
		require.NoError(t, l.Extend(bg), "it was another lock's ID")
		nodes, _, errs := manage.Revoke(bg, clients, "lock:a", "lock:redlock:readers:lock:a", h.Holders[0].ID, h.Holders[0].Left, time.Minute)
		require.Equal(t, 5, nodes, "%v", errs)
		_, err = b.TryLock(bg, "a")
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.ErrorContains(t, err, "revoked: free within")
		next := MustLock(t, b)
		scenario.RequireLost(t, l.Err(), redlock.LossRevoked)
		require.NoError(t, next.Unlock(bg))
	}
}

func TestAllMarksOfARevokedLockLastAsLongAsTheLongest(t *testing.T) {
	r := NewRig(t)
	p := r.Pool()
	value := token.New(time.Now(), "me")
	clients := r.Clients()
	// The first node lacks the lock, and the others got their last renewals at different times.
	for i := 1; i < r.Len(); i++ {
		require.NoError(t, clients[i].Set(bg, "lock:a", value, time.Duration(i)*10*time.Second).Err())
	}
	revoke := func(clients []*redis.Client) (int, time.Duration) {
		nodes, lasts, errs := manage.Revoke(bg, clients, "lock:a", "lock:redlock:readers:lock:a", token.ID(value), time.Second, time.Minute)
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
	r.Do(All, "DEL", "lock:a")
}

func TestALockCanBeRevokedOnAFullServer(t *testing.T) {
	r := NewRig(t, Processes)
	l, c := MustLock(t, r.Pool(redlock.WithTTL(4*time.Second))), r.Server(0).Client()
	r.AwaitOwners(l, 5)
	require.NoError(t, c.ConfigSet(bg, "maxmemory", "1mb").Err())
	defer c.ConfigSet(bg, "maxmemory", "0")
	nodes, _, errs := manage.Revoke(bg, []*redis.Client{c}, "lock:a", "lock:redlock:readers:lock:a", token.ID(l.Token()), 0, time.Minute)
	require.NoError(t, errs[0])
	require.Equal(t, 1, nodes)
	require.NoError(t, l.Unlock(bg))
	r.Do(All[:1], "DEL", "lock:a") // the mark
}

func TestAHolderIsNotToldThatItWasRevokedWhenAnotherWas(t *testing.T) {
	r := NewRig(t)
	// These are too few nodes to keep the next holder out.
	r.Do(All[:2], "SET", "lock:a", strings.Repeat("!", 22)+" 1797564678123 host-a", "EX", 60)
	l := MustLock(t, r.Pool())
	require.NoError(t, r.Server(2).Client().Set(bg, "lock:a", "another's", time.Minute).Err())
	scenario.RequireLost(t, l.Extend(bg), redlock.LossTaken)
	scenario.RequireLost(t, l.Unlock(bg), redlock.LossTaken)
	r.Do(Majority, "DEL", "lock:a")
}

func TestCheckSaysWhichNodesVoteAndWhyNot(t *testing.T) {
	r := NewRigWith(t, []servers.Option{servers.WithAOF()})
	r.Init()
	guarded := redlock.WithRestartGuard(30 * time.Second)
	user, p := r.Pool(guarded), r.Pool(guarded)
	require.NoError(t, MustLock(t, user).Unlock(bg))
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

	h, err = r.Pool(redlock.WithRestartGuard(time.Minute)).Check(bg)
	require.NoError(t, err)
	require.True(t, h.Nodes[0].Disagrees)
	require.Contains(t, h.Nodes[0].Problem, "its clients have")
}

func TestCheckNamesTheRightsThatAreMissing(t *testing.T) {
	r := NewRigWith(t, []servers.Option{servers.WithAOF()}, Processes)
	urls := r.LeastUser(LeastCommands)
	p := r.PoolOf(urls)
	l := MustLock(t, p)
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

	r.LeastUser(strings.NewReplacer("+zadd ", "", "+publish ", "").Replace(LeastCommands))
	require.Empty(t, check().Problem)
	require.Len(t, check().Advice, 1)
	require.Contains(t, check().Advice[0], "grant it +zadd +publish")
	r.LeastUser(strings.NewReplacer("+set ", "", "+del ", "").Replace(LeastCommands))
	require.Contains(t, check().Problem, "grant it +del +set")
	r.LeastUser(LeastCommands)
	require.NoError(t, l.Unlock(bg))
}

func TestAHungNodeHidesTheOthersFromNobodyWhoIsInAHurry(t *testing.T) {
	r := NewRig(t, Timed)
	p := r.Pool()
	r.Freeze(4)
	defer r.Thaw(4)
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
}
