package locktest

import (
	"testing"
	"time"

	. "github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

// Of five nodes one is down, two grant and two deny. That is neither a refusal nor an outage: the
// call is due when those two keys go.

var waitingCalls = map[string]func(*Pool, ...LockOption) (*Lock, error){
	"Lock":  func(p *Pool, opts ...LockOption) (*Lock, error) { return p.Lock(bg, "a", opts...) },
	"RLock": func(p *Pool, opts ...LockOption) (*Lock, error) { return p.RLock(bg, "a", opts...) },
	"MultiLock": func(p *Pool, opts ...LockOption) (*Lock, error) {
		return p.MultiLock(bg, []string{"A", "a", "b"}, opts...)
	},
	"fair Lock": func(p *Pool, opts ...LockOption) (*Lock, error) { return p.Lock(bg, "a", append(opts, WithFair())...) },
}

func TestAnOutvotedWaiterIsWokenByTheRelease(t *testing.T) {
	inBubbles(t, waitingCalls, func(t *testing.T, _ string, call func(*Pool, ...LockOption) (*Lock, error)) {
		ps := NewPeers(t, 5)
		slowly(ps)
		p, other := warmPool(t, ps), warmPool(t, ps)
		l := mustLock(t, p)
		time.Sleep(time.Millisecond)
		ps[2:4].del("lock:a")
		ps[4:].refuse()

		const holds = 2500 * time.Millisecond
		start, before := time.Now(), counts(ps[:1], "acquire")
		time.AfterFunc(holds, func() { _ = l.Unlock(bg) }) // it may report the loss
		require.NoError(t, unlocked(call(other, never)))
		require.InDelta(t, holds, time.Since(start), float64(10*time.Millisecond), "it waits for a free resource")
		require.Less(t, counts(ps[:1], "acquire")-before, 15, "it does not back off")
	})
}

func TestAnOutvotedWaiterAsksWhenTheKeysExpire(t *testing.T) {
	inBubbles(t, waitingCalls, func(t *testing.T, _ string, call func(*Pool, ...LockOption) (*Lock, error)) {
		ps := NewPeers(t, 5)
		slowly(ps)
		p := warmPool(t, ps)
		ps[4:].refuse()

		const lasts = 200 * time.Millisecond // before the first poll
		start := time.Now()
		ps[:2].setFor("lock:a", "a dead holder", lasts)
		require.NoError(t, unlocked(call(p, never)))
		require.InDelta(t, lasts, time.Since(start), float64(10*time.Millisecond), "it waits for a free resource")
	})
}
