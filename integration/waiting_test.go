package integration_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/locktest/scenario"
	"github.com/redlock/redlock/internal/timing"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	onePoll  = time.Second            // the longest time between two polls if no message comes
	promptly = 200 * time.Millisecond // far less than a poll, far more than a message takes
)

// never is a WithRetry whose pauses never run out: only messages and the pool's poll wake the call.
var never = redlock.WithRetry(365*24*time.Hour, 365*24*time.Hour)

// queue is the key of the queue for "a".
const queue = "lock:redlock:queue:lock:a"

// await is a Lock call that waits.
type await struct {
	t   *testing.T
	got chan *redlock.Lock
	at  time.Time // when Lock returned; read it after got
}

// awaits makes a pool wait for "a". The call ends with the test.
func awaits(t *testing.T, p *redlock.Pool, opts ...redlock.LockOption) *await {
	t.Helper()
	before := p.Stats().Waiting
	ctx, cancel := context.WithCancel(bg)
	t.Cleanup(cancel)
	w := &await{t: t, got: make(chan *redlock.Lock, 1)}
	go func() {
		l, err := p.Lock(ctx, "a", opts...)
		w.at = time.Now()
		if err != nil && ctx.Err() == nil {
			ifSlow(t, err).Error(err)
		}
		w.got <- l
	}()
	eventually(t, patience, "it waits", func() error { return is(p.Stats().Waiting > before) })
	return w
}

// takes unlocks l and returns how long after that the waiting call got the lock. It then gives the lock back.
func (w *await) takes(l *redlock.Lock) time.Duration {
	w.t.Helper()
	began := time.Now()
	succeeds(w.t, l.Unlock(bg))
	return w.since(began)
}

func (w *await) since(began time.Time) time.Duration {
	w.t.Helper()
	select {
	case l := <-w.got:
		require.NotNil(w.t, l)
		succeeds(w.t, l.Unlock(bg))
		return w.at.Sub(began)
	case <-time.After(patience):
		w.t.Fatal("the waiter does not get the lock")
		return 0
	}
}

// heard waits until every tape has exactly one subscription, and not one of those before.
func heard(t *testing.T, tapes []*tape, before ...*taped) {
	t.Helper()
	eventually(t, patience, "it hears of releases from every server", func() error {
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
	onEvery(t, func(t *testing.T, r *rig) {
		p := r.warmPool()

		// 1. In another process.
		h := r.holder(r.URLs(), 30*time.Second)
		require.True(t, h.ask("hold").Held)
		w := awaits(t, p, never)
		h.tell("free")
		freed := h.hear()
		require.False(t, freed.Held, freed.Err)
		assert.Less(timing.Sensitive(t), w.since(freed.Freed), promptly)

		// 2. In another pool, time and again.
		other := r.warmPool()
		var took []time.Duration
		for range 30 {
			l := mustLock(t, other)
			took = append(took, awaits(t, p, never).takes(l))
		}
		t.Logf("Unlock to Lock: p50 %v, at worst %v", percentile(took, 0.5), took[len(took)-1])
		assert.Less(timing.Sensitive(t), took[len(took)-1], promptly)
	})
}

// cuts are ways to end all subscriptions.
func (r *rig) cuts(tapes []*tape) map[string]func() {
	ways := map[string]func(){"by the network": func() {
		for _, tp := range tapes {
			tp.deafen()
		}
	}}
	if r.Provider() != servers.Embedded {
		ways["by the server"] = func() {
			r.do(r.t, all, "CLIENT", "KILL", "TYPE", "pubsub")
		}
	}
	return ways
}

func TestWaitingOutlivesACutSubscription(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		tapes, urls := r.behindTapes()
		p, other := r.warmPool(), r.warmPoolOf(urls)
		for how, cut := range r.cuts(tapes) {
			// 1. The subscription is restored, and messages about later releases arrive.
			l := mustLock(t, p)
			w := awaits(t, other, never)
			heard(t, tapes)
			before := subscriptions(tapes)
			cut()
			heard(t, tapes, before...)
			assert.Less(timing.Sensitive(t), w.takes(l), promptly, how)

			// 2. A release without any subscription costs a poll at most.
			l = mustLock(t, p)
			w = awaits(t, other, never)
			heard(t, tapes)
			cut()
			assert.LessOrEqual(timing.Sensitive(t), w.takes(l), onePoll+slack, how)
		}
	})
}

func TestWaitingNoticesAReleaseBeforeItCouldHear(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		tapes, urls := r.behindTapes()
		p, other := r.warmPool(), r.warmPoolOf(urls)
		l := mustLock(t, p)
		for _, tp := range tapes {
			tp.shutOff()
		}
		w := awaits(t, other, never)
		for _, tp := range tapes {
			eventually(t, patience, "it has tried, and would subscribe", func() error { return is(tp.keptOut() == 1) })
		}
		succeeds(t, l.Unlock(bg))
		for _, tp := range tapes {
			tp.reopen()
		}
		assert.Less(timing.Sensitive(t), w.since(time.Now()), promptly, "it asks what it may have missed as soon as it hears")
	})
}

func TestWaitingLosesAPollToLostMessages(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		tapes, urls := r.behindTapes()
		p, other := r.warmPool(), r.warmPoolOf(urls)
		for _, tp := range tapes {
			tp.mute(true)
		}
		var all []*taped
		for _, opts := range [][]redlock.LockOption{{never}, {never, redlock.WithFair()}} {
			l := mustLock(t, p)
			r.owned(l, 5, patience)
			w := awaits(t, other, opts...)
			r.queuedOn(r.Len(), 1) // a server sends a message only to those in its queue
			heard(t, tapes)
			if all == nil {
				all = subscriptions(tapes)
			}
			r.eachHears(1)
			assert.LessOrEqual(timing.Sensitive(t), w.takes(l), onePoll+slack)
		}
		require.Equal(t, all, subscriptions(tapes), "the connections themselves live")
		lost := 0
		for _, tp := range tapes {
			lost += tp.mute(false)
		}
		require.GreaterOrEqual(t, lost, 2*r.Len(), "of each release one from every server")
	})
}

// eachHears waits until n processes are subscribed to every server for the messages that announce their turn.
func (r *rig) eachHears(n int) {
	r.t.Helper()
	eventually(r.t, patience, fmt.Sprint(n, " subscribed to every server"), func() error {
		for i := range r.Len() {
			names, err := r.Server(i).Client().PubSubChannels(bg, "*redlock:turn:@*").Result()
			if err != nil || len(names) != n {
				return fmt.Errorf("server %d: %v, %v", i, names, err)
			}
		}
		return nil
	})
}

// queued waits until n processes are in the queues of a majority. A server that was slow to answer a new process may
// not have it in its queue.
func (r *rig) queued(n int64) {
	r.t.Helper()
	r.queuedOn(len(majority), n)
}

// queuedOn waits until n processes are in the queues of at least so many servers.
func (r *rig) queuedOn(least int, n int64) {
	r.t.Helper()
	eventually(r.t, patience, fmt.Sprint(n, " in ", least, " queues"), func() error {
		servers := 0
		for i := range r.Len() {
			if r.Server(i).Client().ZCard(bg, queue).Val() == n {
				servers++
			}
		}
		return is(servers >= least)
	})
}

func TestWaitingBehindAProcessThatIsGone(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		const ttl = 30 * time.Second
		p, next := r.warmPool(redlock.WithTTL(ttl)), r.warmPool(redlock.WithTTL(ttl))
		for i, gone := range []struct {
			how   string
			end   func(h *process)
			bound time.Duration
		}{
			{"killed", (*process).kill, promptly},
			{"frozen", (*process).freeze, onePoll + slack},
		} {
			r.gone()
			r.each(all, func(s *servers.Server) { s.Client().Del(bg, queue) }) // see keysOn
			l := mustLock(t, p)
			r.owned(l, 5, nodeTimeout)
			first := r.holder(r.URLs(), ttl)
			first.tell("queue")
			r.queued(1)
			r.eachHears(1 + i) // next goes on for some seconds
			w := awaits(t, next, never, redlock.WithFair())
			r.queued(2)
			gone.end(first)
			took := w.takes(l)
			t.Logf("%s: the next one has it after %v", gone.how, took)
			assert.LessOrEqual(timing.Sensitive(t), took, gone.bound, gone.how)
			_ = first.cmd.Process.Kill()
		}
	})
}

func TestWaitingFallsBackToPollingWithoutChannels(t *testing.T) {
	onReal(t, func(t *testing.T, r *rig) {
		if !hasChannelRights(r.Server(0)) {
			servers.Differs(t, "users have no rights for channels")
		}
		urls := r.leastUser(leastCommands)
		r.do(t, all, "ACL", "SETUSER", "redlock", "resetchannels")
		events := &scenario.Recorder{}
		ofNodes := func() []redlock.Event { // there may be one about two pools in a process, too
			return slices.DeleteFunc(events.Of("warning"), func(e redlock.Event) bool { return e.Node == "" })
		}
		p, other := r.warmPoolOf(urls), r.warmPoolOf(urls, redlock.WithObserver(events.Observer()))
		const pause = 100 * time.Millisecond
		for _, opts := range [][]redlock.LockOption{{}, {redlock.WithFair()}} {
			for range 3 {
				l := mustLock(t, p)
				w := awaits(t, other, append(opts, redlock.WithRetry(pause/10, pause))...)
				eventually(t, patience, "it was told", func() error { return is(len(ofNodes()) == r.Len()) })
				assert.LessOrEqual(timing.Sensitive(t), w.takes(l), pause+slack)
				r.gone()
			}
		}
		told := map[string]bool{}
		for _, e := range ofNodes() {
			require.ErrorContains(t, e.Err, "allow its user the channels and the commands of queues, see docs/operations.md")
			require.NotContains(t, e.Err.Error(), leastPassword)
			told[e.Node] = true
		}
		require.Len(t, told, r.Len(), "each node is named")
		require.Len(t, ofNodes(), r.Len(), "and once")
	})
}

func TestWaitingTakesOneConnectionToEachServer(t *testing.T) {
	onReal(t, func(t *testing.T, r *rig) {
		listening := func(n int) error {
			for i := range r.Len() {
				list, err := r.Server(i).Client().Do(bg, "CLIENT", "LIST", "TYPE", "pubsub").Text()
				if got := strings.Count(list, "\n"); err != nil || got != n {
					return fmt.Errorf("server %d: %v: %s", i, err, list)
				}
			}
			return nil
		}
		patient := redlock.WithNodeTimeout(5 * time.Second) // on a busy machine
		p, other := r.warmPool(patient), r.warmPool(patient)
		const resources, n = 100, 10_000
		var locks []*redlock.Lock
		for i := range resources {
			l := mustAcquire(t, p, fmt.Sprint("r", i))
			locks = append(locks, l)
			_, err := other.TryLock(bg, l.Resources()[0])
			require.ErrorIs(t, err, redlock.ErrHeld)
		}
		require.NoError(t, listening(0), "nobody waits")
		var waiters sync.WaitGroup
		for i := range n {
			waiters.Go(func() {
				if err := unlocked(other.Lock(bg, fmt.Sprint("r", i%resources))); err != nil {
					ifSlow(t, err).Error(err)
				}
			})
		}
		eventually(t, patience, "all wait", func() error { return is(other.Stats().Waiting == n) })
		r.eachHears(1)
		require.NoError(t, listening(1))
		began := time.Now()
		for _, l := range locks {
			succeeds(t, l.Unlock(bg))
		}
		waiters.Wait()
		t.Logf("%d handovers in %v", n, time.Since(began))
		eventually(t, patience, "nobody waits any more", func() error { return listening(0) })
	})
}
