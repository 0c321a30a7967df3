// Interrupted runs work under Do on the resource in its first argument, with default settings. The
// work prints its fence, and waits for a line of input. It then runs into a timeout of its own, and
// prints the time at which it fails.
//
// The second argument says what follows: "exit" at once, "close" the pool and exit, or "stay" until
// the input ends.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"strings"
	"time"

	"github.com/redlock/redlock"
)

func main() {
	resource, then := os.Args[1], os.Args[2]
	pool, err := redlock.Open(strings.Split(os.Getenv("REDLOCK_NODES"), ","))
	if err != nil {
		log.Fatal(err)
	}
	defer pool.Close()
	if err := pool.Do(context.Background(), resource, work); !errors.Is(err, context.DeadlineExceeded) {
		log.Fatal("Do returned ", err)
	}
	switch then {
	case "exit":
		os.Exit(0)
	case "stay":
		_, _ = io.Copy(io.Discard, os.Stdin)
	}
}

func work(ctx context.Context) error {
	fmt.Println(redlock.FromContext(ctx).Fence())
	_, _ = fmt.Scanln()
	// A grace that counted from the acquisition would be too short by this time.
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	<-ctx.Done()
	fmt.Println(time.Now().UnixMicro())
	return ctx.Err()
}
