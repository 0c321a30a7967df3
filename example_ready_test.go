package redlock_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/redlocktest"
)

func ExamplePool_Ready() {
	nodes, err := redlocktest.New(3)
	if err != nil {
		log.Fatal(err)
	}
	defer nodes.Close()
	pool, err := redlock.Open(nodes.URLs())
	if err != nil {
		log.Fatal(err)
	}
	defer pool.Close()

	// New or restarted servers take about 45 s. In the handler of a readiness probe, allow a second instead.
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := pool.Ready(ctx); err != nil {
		log.Print(err) // what each node waits for, and how long
		return
	}
	fmt.Println("accepting work")
	// Output: accepting work
}
