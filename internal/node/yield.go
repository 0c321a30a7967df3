package node

import (
	"runtime"
	"time"

	"github.com/redlock/redlock/internal/clock"
)

// yielder lets batches gather. The callers that were just answered are about to ask again, and the
// first of them has woken the node: unless that yields the processor, this caller gets a pipeline
// to itself.
type yielder struct {
	answered    int // requests of the last batch
	pausedUntil clock.Mono
}

const (
	maxYields = 2 // before one batch

	// Beside other busy goroutines a yield takes long, and would hold up renewals. After a long one
	// there is a pause without any.
	longYield  = 2 * time.Millisecond
	yieldPause = time.Second
)

// awaitCallers yields until enough reports that the callers are back, within those limits.
func (y *yielder) awaitCallers(now func() clock.Mono, enough func(callers int) bool) {
	for i := 0; i < maxYields && y.answered > 1 && !enough(y.answered); i++ {
		began := now()
		if began < y.pausedUntil {
			return
		}
		runtime.Gosched()
		if ended := now(); ended.Sub(began) > longYield {
			y.pausedUntil = ended.Add(yieldPause)
		}
	}
}
