package redlocktest_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/redlocktest"
)

// All nodes hang during an import, which has to stop.
func Example() {
	nodes, err := redlocktest.New(3) // in a test: redlocktest.Start(t, 3), which also closes them
	if err != nil {
		panic(err)
	}
	defer nodes.Close()
	pool, err := redlock.Open(nodes.URLs(), redlock.WithTTL(time.Second))
	if err != nil {
		panic(err)
	}
	defer pool.Close()

	err = pool.Do(context.Background(), "import", func(ctx context.Context) error {
		for _, n := range nodes.All() {
			n.Freeze()
		}
		<-ctx.Done() // your import: it has to stop here
		return nil
	}, redlock.WithMaxWait(time.Minute))
	fmt.Println("lost:", errors.Is(err, redlock.ErrLost))
	// Output: lost: true
}
