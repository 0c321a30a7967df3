package redlock_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log"
	"net"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/redlocktest"
)

func transfer(ctx context.Context) error { return ctx.Err() }

func Example() {
	pool, err := redlock.Open([]string{"redis://10.0.0.1:6379", "redis://10.0.0.2:6379", "redis://10.0.0.3:6379"})
	if err != nil {
		log.Fatal(err)
	}
	defer pool.Close()

	err = pool.Do(context.Background(), "account:42", func(ctx context.Context) error {
		return transfer(ctx) // ctx is cancelled if the lock is lost
	})
	if err != nil {
		log.Print(err) // errors.Is(err, redlock.ErrLost): check what was done before you retry
	}
}

func ExampleOpen() {
	pool, err := redlock.Open([]string{
		"redis://locks:password@10.0.0.1:6379",
		"rediss://locks:password@locks-2.example.com:6379", // TLS
		"unix://locks:password@/run/redis/locks.sock",
	}, redlock.WithTTL(10*time.Second), redlock.WithKeyPrefix("billing:"))
	if err != nil {
		log.Fatal(err) // an argument is wrong; no server has been asked yet
	}
	defer pool.Close()
}

// iamToken returns a user and a token that is valid now.
func iamToken(context.Context) (user, token string, err error) { return "locks", "a token", nil }

// sshClient is what golang.org/x/crypto/ssh.Dial returns.
var sshClient interface {
	DialContext(ctx context.Context, network, addr string) (net.Conn, error)
} = &net.Dialer{}

func ExampleNew() {
	// Managed, for example ElastiCache: its primary endpoint, TLS, and an IAM token or a password.
	managed := redis.NewClient(&redis.Options{Addr: "primary.locks.example.com:6379",
		TLSConfig: &tls.Config{}, CredentialsProviderContext: iamToken})

	// Sentinel: the client follows the master.
	sentinel := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "locks",
		SentinelAddrs: []string{"10.0.0.1:26379", "10.0.0.2:26379", "10.0.0.3:26379"}})

	// A tunnel: any dialer works, here that of a golang.org/x/crypto/ssh client.
	tunnel := redis.NewClient(&redis.Options{Addr: "10.1.0.1:6379", Dialer: sshClient.DialContext})

	pool, err := redlock.New([]*redis.Client{managed, sentinel, tunnel})
	if err != nil {
		log.Fatal(err)
	}
	defer pool.Close()
}

// nodes are three small Redis servers inside this process.
var nodes = sync.OnceValue(func() *redlocktest.Nodes {
	nodes, err := redlocktest.New(3)
	if err != nil {
		log.Fatal(err)
	}
	return nodes
})

// openPool makes a pool of them. See Open and New for how to reach your own servers.
func openPool(opts ...redlock.Option) *redlock.Pool {
	busy := redlock.WithNodeTimeout(500 * time.Millisecond) // this machine may run other tests
	pool, err := redlock.Open(nodes().URLs(), append([]redlock.Option{busy, redlock.WithLogger(nil)}, opts...)...)
	if err != nil {
		log.Fatal(err)
	}
	return pool
}

func ExampleWithObserver() {
	pool := openPool(redlock.WithObserver(redlock.Observer{
		Acquired: func(e redlock.Event) { fmt.Println("locked", e.Resources) },
		Released: func(e redlock.Event) { fmt.Println("unlocked", e.Resources) },
		Lost:     func(e redlock.Event) { fmt.Println("lost", e.Resources, e.Err) },
	}))
	defer pool.Close() // it waits until all events are delivered

	err := pool.Do(context.Background(), "account:42", transfer)
	if err != nil {
		log.Fatal(err)
	}
	// Output:
	// locked [account:42]
	// unlocked [account:42]
}

// On SIGTERM, a service lets the work under its locks finish.
func ExamplePool_Shutdown() {
	pool := openPool()

	working := make(chan struct{})
	go func() {
		err := pool.Do(context.Background(), "account:42", func(context.Context) error {
			close(working)
			time.Sleep(10 * time.Millisecond)
			fmt.Println("the transfer is done")
			return nil
		})
		if err != nil {
			log.Fatal(err)
		}
	}()
	<-working

	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	if err := pool.Shutdown(ctx); errors.Is(err, context.DeadlineExceeded) {
		fmt.Println("work still runs: its locks are left to expire")
	}
	_, err := pool.TryLock(ctx, "account:42")
	fmt.Println(err)
	// Output:
	// the transfer is done
	// redlock: pool closed
}
