package fenced_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/examples/fenced"
	"github.com/redlock/redlock/redlocktest"
)

// A job is paused between taking the lock and writing. Meanwhile another job takes the lock, claims
// the record and writes it. When the first one continues, Redis refuses its late write.
func ExampleRecords() {
	ctx := context.Background()
	// Three nodes are for the lock; the fourth is the store, a Redis of its own.
	nodes, err := redlocktest.New(4)
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = nodes.Close() }()
	a, b := process(nodes), process(nodes)
	defer func() { _, _ = a.Close(), b.Close() }()
	store := fenced.Records{Client: nodes.Node(3).Client()}

	// The first takes the lock, claims, decides, and is paused until its lease is over.
	first, err := a.Lock(ctx, "rate:EURUSD", redlock.WithLease(2*time.Second))
	if err != nil {
		log.Fatal(err)
	}
	if _, err := store.Claim(ctx, "rate:EURUSD", first.Fence()); err != nil {
		log.Fatal(err)
	}
	<-first.Lost()

	// The second has it now.
	second, err := b.Lock(ctx, "rate:EURUSD")
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = second.Unlock(ctx) }()
	fmt.Println("the fence has risen:", second.Fence() > first.Fence())
	if _, err := store.Claim(ctx, "rate:EURUSD", second.Fence()); err != nil {
		log.Fatal(err)
	}
	for _, rate := range []string{"1.0840", "1.0841"} { // one owner may write as often as it likes
		fmt.Println("second:", store.Write(ctx, "rate:EURUSD", second.Fence(), rate))
	}

	// The first goes on where it was, with what it had decided.
	err = store.Write(ctx, "rate:EURUSD", first.Fence(), "1.0795")
	if errors.Is(err, fenced.ErrStale) {
		fmt.Println("first: refused by the store")
	}
	// The lock reports it too, to those who ask in time.
	if errors.Is(first.Err(), redlock.ErrLost) {
		fmt.Println("first: the lock is lost")
	}
	value, err := store.Claim(ctx, "rate:EURUSD", second.Fence())
	fmt.Println(value, err)

	// Output:
	// the fence has risen: true
	// second: <nil>
	// second: <nil>
	// first: refused by the store
	// first: the lock is lost
	// 1.0841 <nil>
}

// process stands for one of the programs that share the lock.
func process(nodes *redlocktest.Nodes) *redlock.Pool {
	pool, err := redlock.Open(nodes.URLs()[:3])
	if err != nil {
		log.Fatal(err)
	}
	return pool
}
