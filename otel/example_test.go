package redlockotel_test

import (
	"context"
	"fmt"
	"log"
	"strings"
	"time"

	"github.com/redlock/redlock"
	redlockotel "github.com/redlock/redlock/otel"
	"github.com/redlock/redlock/redlocktest"
)

func Example() {
	nodes, err := redlocktest.New(3) // embedded servers; give Open the URLs of yours
	if err != nil {
		log.Fatal(err)
	}
	defer nodes.Close()
	urls := nodes.URLs()

	telemetry := redlockotel.New()
	pool, err := redlock.Open(urls, redlock.WithObserver(telemetry.Observer()))
	if err != nil {
		log.Fatal(err)
	}
	defer pool.Close()
	defer telemetry.Watch(pool)() // ends before the pool is closed

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	fmt.Println("error:", pool.Do(ctx, "report", func(context.Context) error { return nil }))
	// Output: error: <nil>
}

func ExampleWithClass() {
	telemetry := redlockotel.New(
		redlockotel.WithClass(func(resource string) string {
			if strings.HasPrefix(resource, "account:") {
				return "account"
			}
			return "other"
		}),
		// This is your own observer.
		redlockotel.WithObserver(redlock.Observer{Lost: func(ev redlock.Event) { log.Print(ev.Err) }}),
	)
	_ = redlock.WithObserver(telemetry.Observer()) // an option for Open
	// Output:
}
