package redlock_test

import (
	"context"
	"crypto/tls"
	"database/sql"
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
		return transfer(ctx) // ctx ends if the lock is lost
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

func ExamplePool_Lock() {
	pool := openPool()
	defer pool.Close()

	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second) // how long to wait
	defer cancel()
	lock, err := pool.Lock(ctx, "account:42")
	if err != nil {
		log.Fatal(err) // it says who holds the lock, or why each node did not grant it
	}
	defer lock.Unlock(context.Background())

	fmt.Println("locked", lock.Resources())
	// Output: locked [account:42]
}

func ExamplePool_TryLock() {
	pool := openPool()
	defer pool.Close()
	ctx := context.Background()

	for range 2 {
		lock, err := pool.TryLock(ctx, "nightly-report")
		switch {
		case errors.Is(err, redlock.ErrHeld):
			fmt.Println("somebody else does it")
		case errors.Is(err, redlock.ErrNoQuorum):
			fmt.Println("too few nodes answered, so nobody can know")
		case err != nil:
			log.Fatal(err)
		default:
			defer lock.Unlock(ctx)
			fmt.Println("we do it")
		}
	}
	// Output:
	// we do it
	// somebody else does it
}

func ExamplePool_MultiLock() {
	pool := openPool()
	defer pool.Close()
	ctx := context.Background()

	// Both accounts or none. The order does not matter, so two transfers cannot deadlock.
	lock, err := pool.MultiLock(ctx, []string{"account:7", "account:42"})
	if err != nil {
		log.Fatal(err)
	}
	defer lock.Unlock(ctx)

	fmt.Println("locked", lock.Resources())
	// Output: locked [account:42 account:7]
}

// A payment service pays each invoice once, whatever fails in between. Here the lock is lost right after the money has moved.
func ExamplePool_Do() {
	pool := openPool(redlock.WithTTL(time.Second), redlock.WithNodeTimeout(250*time.Millisecond))
	defer pool.Close()
	books := &books{}
	ctx := context.Background()

	settle := func(invoice string) error {
		for {
			err := pool.Do(ctx, "invoice:"+invoice, func(ctx context.Context) error {
				if books.Paid(ctx, invoice) {
					return nil // by an earlier attempt, or by another process
				}
				return books.Pay(ctx, invoice) // pays and marks it as paid in one step, unless it is paid
			})
			if !errors.Is(err, redlock.ErrLost) {
				return err
			}
			fmt.Println("the lock was lost: check again")
		}
	}

	fmt.Println("error:", settle("42"))
	fmt.Println("payments:", books.payments)
	// Output:
	// the lock was lost: check again
	// error: <nil>
	// payments: 1
}

// books are those of a service whose Redis servers fail during the first payment.
type books struct{ payments int }

func (b *books) Paid(context.Context, string) bool { return b.payments > 0 }

func (b *books) Pay(ctx context.Context, _ string) error {
	b.payments++
	for _, n := range nodes().All() {
		n.Fail(redlocktest.BUSY)
		defer n.Fail("")
	}
	<-ctx.Done()
	return nil
}

func ExampleLock_Context() {
	pool := openPool()
	defer pool.Close()

	lock, err := pool.Lock(context.Background(), "export", redlock.WithMaxHold(100*time.Millisecond))
	if err != nil {
		log.Fatal(err)
	}
	defer lock.Unlock(context.Background())

	ctx := lock.Context() // pass it to everything that the lock protects
	<-ctx.Done()
	fmt.Println(context.Cause(ctx))
	// Output: redlock: lock on "export" lost: held for as long as WithMaxHold allows
}

func ExampleLock_Lost() {
	pool := openPool()
	defer pool.Close()

	lock, err := pool.Lock(context.Background(), "import", redlock.WithMaxHold(100*time.Millisecond))
	if err != nil {
		log.Fatal(err)
	}
	defer lock.Unlock(context.Background())

	for {
		select {
		case <-lock.Lost():
			fmt.Println("stop:", errors.Is(lock.Err(), redlock.ErrLost))
			return
		case <-time.After(10 * time.Millisecond):
			// import one row
		}
	}
	// Output: stop: true
}

func ExampleLock_Valid() {
	pool := openPool()
	defer pool.Close()

	lock, err := pool.Lock(context.Background(), "prices")
	if err != nil {
		log.Fatal(err)
	}
	defer lock.Unlock(context.Background())

	for _, price := range []int{10, 20, 30} {
		if !lock.Valid() { // it asks no server, so check right before each write
			log.Fatal(lock.Err())
		}
		fmt.Println("write", price)
	}
	// Output:
	// write 10
	// write 20
	// write 30
}

// A process can be paused right before it writes. The lock cannot prevent that, but the store can refuse the late write: it compares the
// fence in the same statement.
func ExampleLock_Fence() {
	pool := openPool()
	defer pool.Close()
	var db *sql.DB // yours

	lock, err := pool.Lock(context.Background(), "account:42")
	if err != nil {
		log.Fatal(err)
	}
	defer lock.Unlock(context.Background())

	result, err := db.ExecContext(lock.Context(),
		"UPDATE accounts SET balance = balance - 100, fence = ? WHERE id = 42 AND fence <= ?", lock.Fence(), lock.Fence())
	if err != nil {
		log.Fatal(err)
	}
	if rows, _ := result.RowsAffected(); rows == 0 {
		log.Fatal("a later owner has written: stop")
	}
}

// A lease ends by itself unless you extend it. Other locks are renewed in the background and need no Extend.
func ExampleLock_Extend() {
	pool := openPool()
	defer pool.Close()
	ctx := context.Background()

	lock, err := pool.Lock(ctx, "upload", redlock.WithLease(5*time.Second))
	if err != nil {
		log.Fatal(err)
	}
	defer lock.Unlock(ctx)

	before := lock.ValidUntil()
	switch err := lock.Extend(ctx); {
	case errors.Is(err, redlock.ErrNotExtended):
		fmt.Println("still held, but not for longer: finish, or retry")
	case err != nil:
		fmt.Println("stop:", err)
	default:
		fmt.Println("held for longer:", lock.ValidUntil().After(before))
	}
	// Output: held for longer: true
}

// Here the servers stop answering when the work is done.
func ExampleLock_Unlock() {
	pool := openPool()
	defer pool.Close()
	ctx := context.Background()

	lock, err := pool.Lock(ctx, "account:42")
	if err != nil {
		log.Fatal(err)
	}
	for _, n := range nodes().All() {
		n.Freeze()
		defer n.Thaw()
	}

	switch err := lock.Unlock(ctx); {
	case err == nil:
		fmt.Println("done")
	case errors.Is(err, redlock.ErrNotReleased):
		fmt.Println("done, but others may have to wait until the lock has expired")
	case errors.Is(err, redlock.ErrLost):
		fmt.Println("the lock was lost before: check what was done")
	}
	// Output: done, but others may have to wait until the lock has expired
}

// All calls for the resource should use the option, in all processes. Then they get the lock in the order in which they came.
func ExampleWithFair() {
	pool := openPool()
	defer pool.Close()
	ctx := context.Background()

	lock, err := pool.Lock(ctx, "concert-tickets", redlock.WithFair())
	if err != nil {
		log.Fatal(err)
	}
	defer lock.Unlock(ctx)

	fmt.Println("our turn")
	// Output: our turn
}

// Three hosts start the same job at midnight. One of them runs it, even if it is done before the others ask.
func ExampleWithMinHold() {
	pool := openPool()
	defer pool.Close()

	ctx, cancel := context.WithTimeout(context.Background(), time.Second) // how long to wait
	defer cancel()
	lock, err := pool.Lock(ctx, "nightly-backup", redlock.WithMinHold(time.Minute))
	if errors.Is(err, redlock.ErrHeld) {
		return // another host does it
	}
	if err != nil {
		log.Fatal(err)
	}
	defer lock.Unlock(context.Background()) // returns at once; the pool keeps the lock for the minute, so do not exit before

	fmt.Println("back up")
	// Output: back up
}

func ExamplePool_Lead() {
	pool := openPool()
	defer pool.Close()

	err := pool.Lead(context.Background(), "scheduler", func(ctx context.Context) error {
		lock := redlock.FromContext(ctx)
		fmt.Println("we lead, in a term with a number:", lock.Fence() > 0)
		return nil // or work until ctx ends: Lead campaigns again after a loss
	})
	if err != nil {
		log.Fatal(err)
	}
	// Output: we lead, in a term with a number: true
}

// Both functions lock the account, and one calls the other.
func ExamplePool_RLock() {
	pool := openPool()
	defer pool.Close()

	read, err := pool.RLock(context.Background(), "price-list")
	if err != nil {
		log.Fatal(err)
	}
	defer read.Unlock(context.Background())
	_, err = pool.TryLock(context.Background(), "price-list")
	fmt.Println("nobody can write now:", errors.Is(err, redlock.ErrHeld))
	// Output: nobody can write now: true
}

func ExampleLock_Handoff() {
	api, worker := openPool(), openPool()
	defer api.Close()
	defer worker.Close()
	messages := make(chan string, 1)

	// In the API: take the lock, and send a message with the right to it.
	lock, err := api.Lock(context.Background(), "order:17")
	if err != nil {
		log.Fatal(err)
	}
	handoff, err := lock.Handoff(context.Background(), time.Hour) // how long the message may take
	if err != nil {
		log.Fatal(err) // the lock is released
	}
	messages <- handoff

	// In the worker: go on under the same lock.
	lock, err = worker.Adopt(context.Background(), <-messages)
	if errors.Is(err, redlock.ErrHandoffSpent) { // the message came twice, or too late: lock, and look whether the order is done
		lock, err = worker.Lock(context.Background(), "order:17")
	}
	if err != nil {
		log.Fatal(err)
	}
	defer lock.Unlock(context.Background())
	fmt.Println("the worker has", lock.Resources())
	// Output: the worker has [order:17]
}

func ExampleWithNested() {
	pool := openPool()
	defer pool.Close()

	withdraw := func(ctx context.Context) error {
		return pool.Do(ctx, "account:42", func(ctx context.Context) error {
			fmt.Println("withdraw")
			return nil
		}, redlock.WithNested())
	}
	err := pool.Do(context.Background(), "account:42", func(ctx context.Context) error {
		return withdraw(ctx) // ctx says that we have the lock
	})
	if err != nil {
		log.Fatal(err)
	}
	// Output: withdraw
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

func ExampleQuorumError() {
	pool := openPool()
	defer pool.Close()
	ctx := context.Background()

	lock, err := pool.Lock(ctx, "account:42", redlock.WithLabel("billing-7"))
	if err != nil {
		log.Fatal(err)
	}
	defer lock.Unlock(ctx)

	_, err = pool.TryLock(ctx, "account:42")
	var failed *redlock.QuorumError
	if errors.As(err, &failed) && failed.Holder != nil {
		fmt.Println("held by", failed.Holder.Label)
	}
	// failed.Nodes has the reason of each node that did not grant the lock.

	// Output: held by billing-7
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
