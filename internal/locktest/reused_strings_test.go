package locktest

import (
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	. "github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

// borrowed returns a string like those of Fiber and fasthttp, whose bytes are overwritten by reuse.
func borrowed(text string) (s string, reuse func()) {
	buffer := []byte(text)
	return unsafe.String(&buffer[0], len(buffer)), func() { clear(buffer) }
}

func TestALockKeepsItsNameAndLabelWhenTheirBytesAreReused(t *testing.T) {
	kinds := map[string]LockOption{"a lock": nil, "a permit": WithPermits(2), "a minimum hold": WithMinHold(time.Second)}
	inBubbles(t, kinds, func(t *testing.T, _ string, kind LockOption) {
		ps, labels := NewPeers(t, 3), make(chan string, 1)
		p := testPool(t, ps, WithKeyPrefix(""), WithObserver(Observer{Released: func(e Event) { labels <- e.Label }}))
		name, reuseName := borrowed("account:1")
		label, reuseLabel := borrowed("request 7")
		l := mustAcquire(t, p, name, kind, WithLabel(label))
		synctest.Wait()
		reuseName()
		reuseLabel()
		require.Equal(t, []string{"account:1"}, l.Resources())
		require.NoError(t, l.Extend(bg))
		require.NoError(t, l.Unlock(bg))
		require.Equal(t, "request 7", <-labels)
	})
}

// The line of a resource outlives the call that has opened it.
func TestAWaiterIsServedAfterTheFirstCallersNameIsReused(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p, rival := testPool(t, ps, WithKeyPrefix("")), testPool(t, ps, WithKeyPrefix(""))
		held := mustLock(t, rival)
		name, reuse := borrowed("a")
		first := resultOf(t, func() error { return p.Do(bg, name, nothing, WithMaxWait(onePoll)) })
		synctest.Wait()
		second := resultOf(t, func() error { return p.Do(timeout(t, 2*onePoll), "a", nothing) })
		refusal := (<-first).(*QuorumError)
		synctest.Wait()
		reuse()
		require.Equal(t, []string{"a"}, refusal.Resources)
		require.NoError(t, held.Unlock(bg))
		require.NoError(t, <-second)
	})
}

func TestAPoolAndItsAnswersKeepNoStringOfTheCaller(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		prefix, reuse := borrowed("lock:")
		p := warmPool(t, ps, WithKeyPrefix(prefix))
		reuse()
		mustLock(t, p)
		requireHeld(t, testPool(t, ps), "a")

		name, reuse := borrowed("a")
		holding, err := p.Inspect(bg, name)
		require.NoError(t, err)
		reuse()
		require.Equal(t, "a", holding.Resource)

		url, reuse := borrowed("redis://127.0.0.1:1")
		opened, err := Open([]string{url}, WithLogger(nil))
		require.NoError(t, err)
		defer opened.Close()
		reuse()
		require.Equal(t, "127.0.0.1:1", opened.Stats().Nodes[0].Node)
	})
}
