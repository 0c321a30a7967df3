package redlocktest_test

import (
	"context"
	"fmt"
	"time"

	"github.com/redlock/redlock/redlocktest"
)

// You can test your own store. Its Increment must compare the fence in the same step. This one does
// not.
func ExampleStore() {
	h := redlocktest.NewHistory()
	store := &forgetful{}
	for i, fence := range []uint64{41, 42, 41} { // the first owner was paused and writes late
		value, err := store.Increment(context.Background(), "counter", fence)
		if err != nil {
			continue // a store that compares fences returns ErrStale
		}
		h.Add(redlocktest.Record{At: time.Duration(i+1) * time.Second, Kind: redlocktest.Wrote,
			Client: fmt.Sprintf("worker-%d", fence), Resources: []string{"counter"}, Fence: fence, Value: value})
	}
	fmt.Print(h.CheckStore())

	// Output:
	// redlocktest: store: the store of "counter" accepted a write with fence 41 after one with fence 42
	//   +0s  worker-42  wrote  "counter", fence 42, value 2
	//   +1s  worker-41  wrote  "counter", fence 41, value 3
}

// forgetful is a store that takes every fence.
type forgetful struct{ value int64 }

func (f *forgetful) Increment(context.Context, string, uint64) (int64, error) {
	f.value++
	return f.value, nil
}
