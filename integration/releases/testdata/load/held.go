package main

import (
	"context"
	"fmt"
	"runtime"
	"sync"

	"github.com/redlock/redlock"
)

// bytesPerHeldLock returns by how much a held lock raises the live heap. That includes its caller's
// ctx and goroutine, but no stack.
func bytesPerHeldLock(pool *redlock.Pool) float64 {
	const warmUp, measured = 200, 4000
	holding, release := make(chan struct{}), make(chan struct{})
	var holders sync.WaitGroup
	defer holders.Wait()
	defer close(release)
	work := func(context.Context) error {
		holding <- struct{}{}
		<-release
		return nil
	}
	var before float64
	for i := range warmUp + measured { // one at a time, so that no queue or buffer grows
		if i == warmUp {
			before = liveHeap()
		}
		holders.Go(func() { underLock(pool, fmt.Sprint("held:", i), work) })
		<-holding
	}
	return (liveHeap() - before) / measured
}

func liveHeap() float64 {
	runtime.GC()
	runtime.GC() // a sync.Pool is emptied in two cycles
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc)
}
