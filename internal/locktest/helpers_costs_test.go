package locktest

import (
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// footprint is a part of the heap profile. The heap's totals would include the fake servers.
type footprint struct{ allocations, liveBytes int64 }

func profileEveryAllocation(t *testing.T) {
	rate := runtime.MemProfileRate
	runtime.MemProfileRate = 1
	t.Cleanup(func() { runtime.MemProfileRate = rate })
}

// footprintOf sums what some packages of this module have allocated, by themselves or through other
// modules.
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

// isLibrary leaves out the test and the fake servers.
func isLibrary(pkg string) bool {
	return !slices.Contains([]string{"/internal/locktest", "/internal/testkit/fakepool", "/internal/testkit/peer", "/internal/resp"}, pkg)
}

// mayBelongToALock also leaves out the buffers that a pool has for each node.
func mayBelongToALock(pkg string) bool {
	return isLibrary(pkg) && !slices.Contains([]string{"/internal/node", "/internal/node/dial", "/internal/node/wire", "/internal/voters"}, pkg)
}

// lineLog notes how many lines were written in each second, and the longest.
type lineLog struct {
	mu      sync.Mutex // guards the fields below
	seconds map[int64]int
	longest int
	text    strings.Builder
}

func (l *lineLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.seconds == nil {
		l.seconds = map[int64]int{}
	}
	l.seconds[time.Now().Unix()]++
	l.longest = max(l.longest, len(line))
	return l.text.Write(line)
}

// told is how many events of a kind the log tells of.
func (l *lineLog) told(kind string) (n int) {
	for line := range strings.Lines(l.text.String()) {
		_, rest, found := strings.Cut(line, `msg="redlock: `+kind+`"`)
		if _, more, several := strings.Cut(rest, " omitted="); several {
			k, _ := strconv.Atoi(strings.TrimSpace(more))
			n += k
		} else if found {
			n++
		}
	}
	return n
}
