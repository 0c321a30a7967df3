package locktest

import (
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

func TestAHeldLockTakesAtMost700Bytes(t *testing.T) {
	const n = 500
	profileEveryAllocation(t)
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		p := warmPool(t, ps, WithLabel("host-7:4211"))
		var locks []*Lock
		hold := func(more int) footprint {
			for range more {
				locks = append(locks, mustAcquire(t, p, "account:"+strconv.Itoa(len(locks))))
				time.Sleep(defaultTTL / 3 / n) // a burst would grow the nodes' buffers
			}
			time.Sleep(defaultTTL / 3)
			require.GreaterOrEqual(t, p.Stats().Renewed, uint64(len(locks)))
			return footprintOf(mayBelongToALock)
		}
		before := hold(n / 5) // with what a busy pool needs once
		each := (hold(n).liveBytes - before.liveBytes) / n
		t.Logf("%d bytes for each lock", each)
		require.LessOrEqual(t, each, int64(700))
		runtime.KeepAlive(locks)
	})
}

func TestLockAndUnlockAllocateLittleAboveTheTransport(t *testing.T) {
	const n = 100
	profileEveryAllocation(t)
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		p := warmPool(t, ps)
		isOwner := func(pkg string) bool {
			return slices.Contains([]string{"", "/internal/lease", nodeSet, "/internal/agenda", "/internal/token", "/internal/fence"}, pkg)
		}
		before := footprintOf(isOwner)
		for range n {
			require.NoError(t, mustLock(t, p).Unlock(bg))
			time.Sleep(time.Millisecond) // for the slower nodes
		}
		each := (footprintOf(isOwner).allocations - before.allocations) / n
		t.Logf("%d allocations for each pair", each)
		require.LessOrEqual(t, each, int64(19), "16, and the timers that sync.Pool drops under the race detector")
	})
}

func TestAnObserverCannotRenameALock(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		l := mustLock(t, testPool(t, ps, WithObserver(Observer{Acquired: func(e Event) { e.Resources[0] = "masked" }})))
		synctest.Wait()
		require.Equal(t, []string{"a"}, l.Resources())
	})
}

// footprint is a part of the heap profile. The heap's totals would include the fake servers.
type footprint struct{ allocations, liveBytes int64 }

func profileEveryAllocation(t *testing.T) {
	rate := runtime.MemProfileRate
	runtime.MemProfileRate = 1
	t.Cleanup(func() { runtime.MemProfileRate = rate })
}

// footprintOf sums what some packages of this module have allocated, by themselves or through other modules.
func footprintOf(counts func(pkg string) bool) (sum footprint) {
	for range 3 { // the profile lags by two collections
		runtime.GC()
	}
	n, _ := runtime.MemProfile(nil, true)
	records := make([]runtime.MemProfileRecord, n+1000)
	n, ok := runtime.MemProfile(records, true)
	if !ok {
		panic("the heap profile has outgrown its buffer")
	}
	for _, r := range records[:n] {
		if pkg, ok := innermostPackage(r.Stack()); ok && counts(pkg) {
			sum.allocations += r.AllocObjects
			sum.liveBytes += r.InUseBytes()
		}
	}
	return sum
}

// nodeSet counts as a package of its own: unlike the rest of the transport, it has no buffers.
const nodeSet = "/internal/node.(*Set)"

// innermostPackage returns the first package of this module on a stack, without the module's path.
func innermostPackage(stack []uintptr) (pkg string, ok bool) {
	frames := runtime.CallersFrames(stack)
	for more := true; more && !ok; {
		var f runtime.Frame
		f, more = frames.Next()
		pkg, ok = strings.CutPrefix(f.Function, "github.com/redlock/redlock")
	}
	if strings.HasPrefix(pkg, nodeSet) {
		return nodeSet, ok
	}
	pkg, _, _ = strings.Cut(pkg, ".")
	return pkg, ok
}

// mayBelongToALock leaves out the test, the fake servers, and the buffers that a pool has for each node.
func mayBelongToALock(pkg string) bool {
	return !slices.Contains([]string{"/internal/locktest", "/internal/testkit/fakepool", "/internal/testkit/peer", "/internal/resp",
		"/internal/node", "/internal/node/dial", "/internal/node/wire", "/internal/voters"}, pkg)
}
