// Package fleet runs hundreds of pools with default settings on real TLS servers, and measures what
// an event costs when all of them meet it at once. A server does its handshakes on one thread, so
// pools that abandon or double their dials can keep it down after the fault has ended.
package fleet

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/harness/worker"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

const (
	// recoveryLimit leaves time for a key to expire whose release was lost.
	recoveryLimit = 45 * time.Second
	// startGap lies between pools that do not start together: about one handshake with RSA-4096.
	startGap = 10 * time.Millisecond
)

// Fleet is the pools of one library on a site. Only one goroutine at a time may use it.
type Fleet struct {
	History *redlocktest.History // of all its pools

	site     *Site
	library  worker.Library
	mix      Mix
	workload *workload // nil: no pool is open
}

// Result is what an event has cost a fleet.
type Result struct {
	Err      error         // why the fleet has not recovered
	Recovery time.Duration // from the end of the fault until the last symptom
	Watched  time.Duration // the time in which the figures below were counted
	Dials    float64       // per pool, periodic ones included and refused ones not
	Calls    Calls
}

// New returns a fleet whose pools start with its first event, and end with the test.
func New(t testing.TB, site *Site, library worker.Library, mix Mix) *Fleet {
	f := &Fleet{History: redlocktest.NewHistory(), site: site, library: library, mix: mix}
	t.Cleanup(f.stop)
	return f
}

// Play lets an event happen, and returns once the fleet has recovered. If it does not, Play closes
// the pools so that the servers can, and the next event gets new ones.
func (f *Fleet) Play(t testing.TB, e Event) (r Result) {
	// 1. A calm fleet, or none.
	if e.newPools {
		f.stop()
	} else {
		f.warmUp(t)
		f.workload.takeCalls() // those so far do not count
	}
	began, dials := time.Now(), f.site.dials(t)

	// 2. The event.
	var repairing sync.WaitGroup // ends when the servers answer
	for _, repair := range e.inject(t, f.site) {
		repairing.Go(repair)
	}
	ended := time.Now()
	if e.newPools {
		f.start(t, 0)
	}
	r.Recovery, r.Err = f.workload.awaitRecovery(ended, recoveryLimit+e.noVote)

	// 3. Its cost.
	r.Calls = f.workload.takeCalls()
	if r.Err != nil {
		f.stop()
	}
	repairing.Wait()
	r.Dials = float64(f.site.dials(t)-dials) / float64(f.mix.Pools())
	r.Watched = time.Since(began)
	return r
}

// warmUp starts the pools gently, unless they run.
func (f *Fleet) warmUp(t testing.TB) {
	if f.workload != nil {
		return
	}
	f.start(t, startGap*time.Duration(len(f.site.masters)))
	if _, err := f.workload.awaitRecovery(time.Now(), recoveryLimit); err != nil {
		f.stop()
		t.Fatalf("before the event: %v", err)
	}
}

func (f *Fleet) start(t testing.TB, gap time.Duration) {
	pools := make([]pool, f.mix.Pools())
	for i := range pools {
		var err error
		pools[i], err = f.site.open(f.library, f.History.Client(fmt.Sprint("pool-", i)))
		require.NoError(t, err)
	}
	f.workload = startWorkload(pools, f.mix, gap)
}

func (f *Fleet) stop() {
	if f.workload != nil {
		f.workload.stop()
		f.workload = nil
	}
}
