// Handoff locks its arguments, and prints the fence and a handoff string. With -adopt it takes such
// a lock, and prints its fence. Either way it runs until its input ends.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"strings"
	"time"

	"github.com/redlock/redlock"
)

func main() {
	ttl := flag.Duration("ttl", 0, "see WithTTL")
	guard := flag.Duration("guard", 0, "see WithRestartGuard")
	failover := flag.Duration("failover", 0, "see WithFailover")
	adopt := flag.String("adopt", "", "a handoff string")
	flag.Parse()
	ctx := context.Background()
	pool := must(redlock.Open(strings.Split(os.Getenv("REDLOCK_NODES"), ","),
		redlock.WithTTL(*ttl), redlock.WithNodeTimeout(*ttl/4), redlock.WithRestartGuard(*guard), redlock.WithFailover(*failover)))
	defer pool.Close()

	var lock *redlock.Lock
	if *adopt != "" {
		lock = must(pool.Adopt(ctx, *adopt))
		fmt.Println(lock.Fence())
	} else {
		lock = must(pool.MultiLock(ctx, flag.Args()))
		fmt.Printf("%d\n%s\n", lock.Fence(), must(lock.Handoff(ctx, max(*ttl, time.Minute))))
	}
	must(io.Copy(io.Discard, os.Stdin))
	if err := lock.Unlock(ctx); err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
