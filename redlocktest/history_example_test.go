package redlocktest_test

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/redlocktest"
)

// Two workers increment one counter while a node restarts and forgets everything. The history shows
// whether both ever had the lock.
func ExampleHistory() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	nodes, err := redlocktest.New(3) // in a test: redlocktest.Start(t, 3)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer func() { _ = nodes.Close() }()
	h := redlocktest.NewHistory()
	store := redlocktest.NewStore()

	// Record the fault, too, because a loss needs a cause.
	restart := func(n *redlocktest.Node) error {
		h.Add(redlocktest.Record{Kind: redlocktest.Fault, Node: n.Addr(), Text: "restart"})
		defer h.Add(redlocktest.Record{Kind: redlocktest.Healed, Node: n.Addr(), Text: "restart"})
		return n.Restart()
	}
	worker := func(name string) error {
		r := h.Client(name)
		pool, err := redlock.New(nodes.Clients(), redlock.WithObserver(r.Observer()),
			redlock.WithNodeTimeout(7*time.Second)) // so that a busy machine does not matter
		if err != nil {
			return err
		}
		// An error of Close here only says that the restarted node has not confirmed a release yet.
		defer r.Close(pool)
		for i := range 25 {
			lock, err := r.Lock(ctx, pool, "counter")
			if err != nil {
				return err
			}
			if name == "a" && i == 10 {
				if err := restart(nodes.Node(0)); err != nil {
					return err
				}
			}
			if err := lock.Write(ctx, store); err != nil {
				return err
			}
			if err := lock.Unlock(ctx); err != nil {
				return err
			}
		}
		return nil
	}
	var workers sync.WaitGroup
	for _, name := range []string{"a", "b"} {
		workers.Go(func() {
			if err := worker(name); err != nil {
				fmt.Println(name, err)
			}
		})
	}
	workers.Wait()

	if _, err := h.FindLeftovers(ctx, "lock:", nodes.Clients()...); err != nil {
		fmt.Println(err)
	}
	fmt.Println("check:", h.Check(redlocktest.WithFinal("counter", store.Value("counter"))))
	s := h.Summary()
	fmt.Println("acquired:", s.Acquired, "written:", s.Wrote, "lost:", s.Lost)

	// Output:
	// check: <nil>
	// acquired: 50 written: 50 lost: 0
}

// You can record other kinds of locks by hand. This one is a key that expires, and its holder never
// checks that.
func ExampleHistory_Add() {
	var clock time.Duration
	h := redlocktest.NewHistory(redlocktest.WithClock(func() time.Duration { return clock }))
	expires := time.Duration(0)
	lock := func(client string) bool {
		began := h.Now()
		if expires > clock {
			return false
		}
		expires = clock + 10*time.Second
		h.Add(redlocktest.Record{Kind: redlocktest.Acquired, Client: client, Hold: client, Resources: []string{"invoice:7"}, Began: began})
		return true
	}
	unlock := func(client string) {
		h.Add(redlocktest.Record{Kind: redlocktest.Releasing, Client: client, Hold: client})
	}

	clock = time.Second
	lock("mailer-1")
	clock += 4 * time.Second
	fmt.Println("mailer-2 at first:", lock("mailer-2"))
	clock += 7 * time.Second // mailer-1 is slow
	fmt.Println("mailer-2 later:", lock("mailer-2"))
	clock += time.Second
	unlock("mailer-1")
	unlock("mailer-2")
	fmt.Print(h.CheckExclusive())

	// Output:
	// mailer-2 at first: false
	// mailer-2 later: true
	// redlocktest: exclusive: two clients had the lock of "invoice:7" at the same time: mailer-1 until +12s, mailer-2 from +11s
	//   +0s   mailer-1  acquired   "invoice:7", since +0s
	//   +11s  mailer-2  acquired   "invoice:7", since +11s
	//   +12s  mailer-1  releasing
}
