package redlock_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/redlocktest"
)

// An error says whether the work began.
func Example() {
	nodes, err := redlocktest.New(3) // embedded servers; give Open the URLs of yours
	if err != nil {
		panic(err)
	}
	defer nodes.Close()
	pool, err := redlock.Open(nodes.URLs())
	if err != nil {
		panic(err)
	}
	defer pool.Close()
	ctx := context.Background()

	err = pool.Do(ctx, "invoice:42", func(ctx context.Context) error {
		fmt.Println("issuing") // pass ctx to all protected work: it ends if the lock is lost
		return nil
	}, redlock.WithMaxWait(10*time.Second), redlock.WithMaxHold(time.Minute))
	switch {
	case errors.Is(err, redlock.ErrHeld), errors.Is(err, redlock.ErrNoQuorum):
		fmt.Println("not begun:", err)
	case err != nil: // ErrLost, for example
		fmt.Println("check what was done before you retry:", err)
	}
	// Output: issuing
}

func ExampleOpen() {
	pool, err := redlock.Open([]string{
		"redis://locks:password@10.0.0.1:6379",
		"rediss://locks:password@locks-2.example.com:6379", // TLS
		"unix://locks:password@/run/redis/locks.sock",
	}, redlock.WithTTL(10*time.Second), redlock.WithKeyPrefix("billing:"))
	if err != nil {
		panic(err) // an argument is wrong; no server has been asked yet
	}
	defer pool.Close()
}

func ExampleNew() {
	iamToken := func(context.Context) (user, token string, err error) {
		return "locks", "a token that is valid now", nil
	}
	sshClient := &net.Dialer{} // stands for the result of ssh.Dial

	// Managed, for example ElastiCache: its primary endpoint, TLS, and an IAM token or a password.
	managed := redis.NewClient(&redis.Options{Addr: "primary.locks.example.com:6379",
		TLSConfig: &tls.Config{}, CredentialsProviderContext: iamToken})

	// Sentinel: the client follows the master.
	sentinel := redlock.NewFailoverClient(&redis.FailoverOptions{MasterName: "locks",
		SentinelAddrs: []string{"10.0.0.1:26379", "10.0.0.2:26379", "10.0.0.3:26379"}})

	// A tunnel: any dialer works, here that of a golang.org/x/crypto/ssh client.
	tunnel := redis.NewClient(&redis.Options{Addr: "10.1.0.1:6379", Dialer: sshClient.DialContext})

	pool, err := redlock.New([]*redis.Client{managed, sentinel, tunnel})
	if err != nil {
		panic(err)
	}
	defer pool.Close()
}

func ExamplePool_Ready() {
	nodes, err := redlocktest.New(3) // embedded servers; give Open the URLs of yours
	if err != nil {
		panic(err)
	}
	defer nodes.Close()
	pool, err := redlock.Open(nodes.URLs())
	if err != nil {
		panic(err)
	}
	defer pool.Close()

	// At startup, allow for the restart delay of new or restarted servers. In the handler of a
	// readiness probe, allow a second instead.
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	if err := pool.Ready(ctx); err != nil {
		fmt.Println(err) // what each node waits for, and how long
		return
	}
	fmt.Println("accepting work")
	// Output: accepting work
}

func ExampleWithObserver() {
	nodes, err := redlocktest.New(3) // embedded servers; give Open the URLs of yours
	if err != nil {
		panic(err)
	}
	defer nodes.Close()
	pool, err := redlock.Open(nodes.URLs(), redlock.WithObserver(redlock.Observer{
		Acquired: func(e redlock.Event) { fmt.Println("locked", e.Resources) },
		Lost:     func(e redlock.Event) { fmt.Println("lost", e.Resources, e.Err) },
	}), redlock.WithNodeTimeout(5*time.Second)) // for a busy test machine
	if err != nil {
		panic(err)
	}
	defer pool.Close() // it waits for the events to be delivered

	err = pool.Do(context.Background(), "report", func(context.Context) error { return nil }, redlock.WithMaxWait(10*time.Second))
	if err != nil {
		fmt.Println(err)
	}
	// Output: locked [report]
}

// On SIGTERM, a service lets the work under its locks finish.
func ExamplePool_Shutdown() {
	nodes, err := redlocktest.New(3) // embedded servers; give Open the URLs of yours
	if err != nil {
		panic(err)
	}
	defer nodes.Close()
	pool, err := redlock.Open(nodes.URLs())
	if err != nil {
		panic(err)
	}
	defer pool.Close()

	progress := make(chan string, 2)
	go func() {
		err := pool.Do(context.Background(), "export", func(ctx context.Context) error {
			progress <- "begun"
			time.Sleep(10 * time.Millisecond) // the work
			return ctx.Err()
		}, redlock.WithMaxWait(10*time.Second))
		progress <- fmt.Sprint("ended, with the error ", err)
	}()
	fmt.Println(<-progress)

	// Not the ctx that the signal has ended: with that, Shutdown would not wait.
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	if err := pool.Shutdown(ctx); errors.Is(err, context.DeadlineExceeded) {
		fmt.Println("work still runs: its locks are left to expire")
	}
	fmt.Println(<-progress)
	// Output:
	// begun
	// ended, with the error <nil>
}
