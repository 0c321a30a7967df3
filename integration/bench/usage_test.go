package bench

import (
	"runtime"
	"syscall"
	"time"
)

// cores sleeps for d, and returns how many cores this process used meanwhile.
func cores(d time.Duration) float64 {
	before, start := cpu(), time.Now()
	time.Sleep(d)
	return float64(cpu()-before) / float64(time.Since(start))
}

// cpu returns the processor time that this process has used.
func cpu() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// footprint is the memory of this process in bytes, with its stacks.
type footprint struct {
	live  float64 // heap objects (HeapAlloc)
	inUse float64 // the spans that hold them, with their free slots (HeapInuse)
}

// memory returns the footprint after two garbage collections. The second empties each sync.Pool.
func memory() footprint {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return footprint{float64(m.HeapAlloc + m.StackInuse), float64(m.HeapInuse + m.StackInuse)}
}

// each returns the growth since base, divided by n.
func (f footprint) each(base footprint, n int) (live, inUse float64) {
	return (f.live - base.live) / float64(n), (f.inUse - base.inUse) / float64(n)
}
