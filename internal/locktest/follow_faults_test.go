package locktest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestFollowersKeepAllGuaranteesWhileANodeFails(t *testing.T) {
	skipIfShort(t)
	inBubbles(t, map[string]func(Peers){
		"no fault":        func(Peers) {},
		"cut connections": func(ps Peers) { ps[:1].cut() },
		"lost replies":    func(ps Peers) { ps[:1].dropReply("evalsha") },
		"a black hole":    func(ps Peers) { ps[:1].blackHole(true); time.Sleep(time.Second); ps[:1].blackHole(false) },
		"a stall":         func(ps Peers) { ps[:1].stall(400 * time.Millisecond) },
		"a restart":       func(ps Peers) { ps[0].Reboot(true) },
		"flushed scripts": func(ps Peers) { ps.locked(func(x *peer.Faulty) { clear(x.Scripts) }) },
	}, func(t *testing.T, _ string, fault func(Peers)) {
		ps := NewPeers(t, 3)
		pools, books := busyPools(t, ps, 2), &accountBook{t: t}
		ps.stagger(followTrip, followTrip/4)
		stop := keepBusy(24, func(ctx context.Context, caller int) {
			resources := []string{"a", fmt.Sprint(rand.IntN(50))}[:1+caller/2%2]
			err := pools[caller%2].MultiDo(ctx, resources, books.work, WithGrace(bookGrace), WithMaxWait(rand.N(time.Second)))
			assert.NotErrorIs(t, err, ErrLost)
		})
		for range 3 {
			time.Sleep(500 * time.Millisecond)
			fault(ps)
		}
		stop()
		require.Greater(t, books.followers, 20)
		time.Sleep(2*neededNodeTimeout + time.Second) // a connection may hang, and has to be replaced first
		require.Zero(t, leftovers(ps))
	})
}

const bookGrace = 50 * time.Millisecond

// accountBook checks the owners of one resource.
type accountBook struct {
	t *testing.T

	mu        sync.Mutex // guards the fields below
	isOwned   bool
	fence     uint64
	freeAt    time.Time
	followers int
}

// work is one owner's. It may renew its lock, reserve a fencing token, or be interrupted.
func (b *accountBook) work(ctx context.Context) (err error) {
	l := FromContext(ctx)
	b.mu.Lock()
	assert.False(b.t, b.isOwned || time.Now().Before(b.freeAt), "two owners")
	assert.Greater(b.t, l.Fence(), b.fence)
	if b.isOwned = true; time.Now().Equal(b.freeAt) {
		b.followers++
	}
	b.mu.Unlock()

	fence, delay := l.Fence(), time.Duration(0)
	switch rand.IntN(20) {
	case 0, 1, 2:
		_ = l.Extend(ctx)
	case 3:
		if l.ReserveFence(ctx, fence+100_000) == nil {
			fence += 100_000
		}
	case 4:
		err, delay = context.DeadlineExceeded, bookGrace
	default:
		time.Sleep(rand.N(3 * followTrip))
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.isOwned, b.fence, b.freeAt = false, fence, time.Now().Add(delay)
	return err
}
