package redlock

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A lock's validity counts from its first request, so a fast node must not be asked long before the quorum is.
func TestABurstOfAcquiresGoesAtThePaceOfTheQuorum(t *testing.T) {
	const callers, ttl, slow = 2500, time.Second, time.Millisecond // a slow node needs 2.5 TTLs for them
	for name, row := range map[string]struct {
		work    [3]time.Duration // of each node, for a request
		flushed bool             // the first node has no vote
		within  time.Duration
	}{
		"one is fast":                      {work: [3]time.Duration{0, slow, slow}, within: 8 * time.Second},
		"two are fast, one without a vote": {work: [3]time.Duration{0, 0, slow}, flushed: true, within: 8 * time.Second},
		"one is slow":                      {work: [3]time.Duration{0, 0, slow}, within: 300 * time.Millisecond},
		"one hangs":                        {work: [3]time.Duration{0, 0, 10 * slow}, within: 300 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				ps := farPeers(t, 0)
				p := testPool(t, ps)
				require.NoError(t, mustLock(t, p).Unlock(bg))
				if row.flushed {
					ps[0].Flush()
					mustLock(t, p)
				}
				time.Sleep(time.Second)
				for i, x := range ps {
					x.Do(func() { x.Work = row.work[i] })
				}

				began, errs := time.Now(), make([]error, callers)
				var calls sync.WaitGroup
				for i := range callers {
					calls.Go(func() {
						l, err := p.TryLock(bg, fmt.Sprint("r", i), WithTTL(ttl))
						if errs[i] = err; err == nil {
							errs[i] = l.Unlock(bg)
						}
					})
				}
				calls.Wait()
				for _, err := range errs {
					require.NoError(t, err, "a free resource")
				}
				require.Less(t, time.Since(began), row.within)
			})
		})
	}
}
