package locking

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/redlock/redlock"
	. "github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/testkit/scenario"
	"github.com/stretchr/testify/require"
)

// heard waits until every tape has exactly one subscription, and not one of those before.
func heard(t *testing.T, tapes []*tape, before ...*taped) {
	t.Helper()
	Eventually(t, "it hears of releases from every server", func() error {
		for i, tp := range tapes {
			subs := tp.subscribers()
			if len(subs) != 1 || len(before) > 0 && subs[0] == before[i] {
				return fmt.Errorf("server %d: %d subscriptions", i, len(subs))
			}
		}
		return nil
	})
}

func subscriptions(tapes []*tape) (all []*taped) {
	for _, tp := range tapes {
		all = append(all, tp.subscribers()...)
	}
	return all
}

func TestWaitingEndsWithTheReleaseElsewhere(t *testing.T) {
	r := NewRig(t)
	p := r.WarmPool()

	// 1. In another process.
	h := startHolder(t, r, r.URLs(), 30*time.Second)
	require.True(t, h.ask("hold").Held)
	w := StartWaiter(t, p, Never)
	h.tell("free")
	freed := h.hear()
	require.False(t, freed.Held, freed.Err)
	w.Gets(freed.Freed, Promptly)

	// 2. In another pool, time and again.
	other := r.WarmPool()
	var took []time.Duration
	for range 30 {
		l := MustLock(t, other)
		took = append(took, StartWaiter(t, p, Never).Takes(l, Promptly))
	}
	require.Less(t, percentile(took, 0.5), OnePoll/2, "it is woken by its poll, not by the release")
}

// cuts are ways to end all subscriptions.
func cuts(r *Rig, tapes []*tape) map[string]func() {
	return map[string]func(){
		"by the network": func() {
			for _, tp := range tapes {
				tp.deafen()
			}
		},
		"by the server": func() { r.Do(All, "CLIENT", "KILL", "TYPE", "pubsub") },
	}
}

func TestWaitingOutlivesACutSubscription(t *testing.T) {
	r := NewRig(t)
	tapes, urls := behindTapes(t, r)
	p, other := r.WarmPool(), r.WarmPoolOf(urls)
	for how, cut := range cuts(r, tapes) {
		t.Log("cut", how)
		// 1. The subscription is restored, and messages about later releases arrive.
		var took []time.Duration
		for range 5 {
			l := MustLock(t, p)
			w := StartWaiter(t, other, Never)
			heard(t, tapes)
			before := subscriptions(tapes)
			cut()
			heard(t, tapes, before...)
			took = append(took, w.Takes(l, Promptly))
		}
		require.Less(t, percentile(took, 0.5), OnePoll/2, "it is woken by its poll, not by the release")

		// 2. A release without any subscription costs a poll at most.
		l := MustLock(t, p)
		w := StartWaiter(t, other, Never)
		heard(t, tapes)
		cut()
		w.Takes(l, OnePoll+Slack)
	}
}

func TestWaitingBehindAProcessThatIsGone(t *testing.T) {
	// The node timeout decides how long a frozen waiter keeps its turn.
	t.Setenv(holderTimeoutEnv, NodeTimeout.String())
	for how, gone := range map[string]struct {
		end   func(h *process)
		bound time.Duration
	}{
		"killed": {(*process).kill, Promptly},
		"frozen": {(*process).freeze, OnePoll + Slack},
	} {
		t.Run(how, func(t *testing.T) {
			r := NewRig(t, Timed)
			l, next := MustLock(t, r.WarmPool()), r.WarmPool()
			r.AwaitOwners(l, 5)
			first := startHolder(t, r, r.URLs(), 30*time.Second)
			first.tell("queue")
			r.AwaitQueued(1, 3)
			r.AwaitSubscribers(1)
			w := StartWaiter(t, next, Never, redlock.WithFair())
			r.AwaitQueued(2, 3)
			gone.end(first)
			w.Takes(l, gone.bound)
		})
	}
}

func TestWaitingFallsBackToPollingWithoutChannels(t *testing.T) {
	r := NewRig(t, Timed)
	if !r.HasChannelRights() {
		servers.Differs(t, "ACLs have no channel permissions")
	}
	urls := r.LeastUser(LeastCommands)
	r.Do(All, "ACL", "SETUSER", "redlock", "resetchannels")
	events := &scenario.Recorder{}
	ofNodes := func() []redlock.Event { // there may be one about two pools in a process, too
		return slices.DeleteFunc(events.Of("warning"), func(e redlock.Event) bool { return e.Node == "" })
	}
	p, other := r.WarmPoolOf(urls), r.WarmPoolOf(urls, redlock.WithObserver(events.Observer()))
	const pause = 100 * time.Millisecond
	for _, opts := range [][]redlock.LockOption{{}, {redlock.WithFair()}} {
		for range 3 {
			l := MustLock(t, p)
			w := StartWaiter(t, other, append(opts, redlock.WithRetry(pause/10, pause))...)
			Until(t, "it was told", func() bool { return len(ofNodes()) == r.Len() })
			w.Takes(l, pause+Slack)
			r.Gone()
		}
	}
	told := map[string]bool{}
	for _, e := range ofNodes() {
		require.ErrorContains(t, e.Err, "run redlock doctor")
		require.NotContains(t, e.Err.Error(), LeastPassword)
		told[e.Node] = true
	}
	require.Len(t, told, r.Len(), "each node is named")
	require.Len(t, ofNodes(), r.Len(), "and once")
}
