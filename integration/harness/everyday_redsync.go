package harness

import (
	"context"
	"fmt"
	"time"

	"github.com/redlock/redlock/integration/harness/judge"
	"github.com/redlock/redlock/integration/harness/worker"
)

// Redsync begins the names of the clients of [Everyday] that use redsync.
const Redsync = "redsync-"

// startRedsync starts as many callers as we have. All of them use TryLock, and all settings but the
// TTL are those of redsync and go-redis.
func (d *Everyday) startRedsync(running context.Context) {
	open := func(name string, host int) worker.RedsyncClient {
		return worker.NewRedsyncClient(d.connect(host), d.w.History.Client(Redsync+name), othersPrefix, d.w.TTL)
	}
	var clients [hosts]worker.RedsyncClient
	for h := range hosts {
		clients[h] = open(fmt.Sprint("host-", h), h)
		d.w.T.Cleanup(func() { _ = clients[h].Close() })
		for i := range keptEach {
			d.working.Go(func() { // the history has the outcome
				_ = clients[h].Try(context.WithoutCancel(running), fmt.Sprint("kept-", h, "-", i), func() { <-running.Done() })
			})
		}
	}
	for i := range everyCall {
		d.repeat(running, "", tick, func(ctx context.Context, _ int) error {
			return clients[i%hosts].Try(ctx, fmt.Sprint(judge.ProbePrefix, i), func() {})
		})
	}
	d.repeat(running, "", tick, onAllHosts(func(ctx context.Context, host, n int) error {
		return clients[host].Try(ctx, fmt.Sprint(jobPrefix, n), func() { time.Sleep(tick / 10) })
	}))
	d.repeat(running, "", newPoolEvery, func(ctx context.Context, n int) error {
		c := open("newcomer", n%hosts)
		defer c.Close()
		return c.Try(ctx, fmt.Sprint(newPoolPrefix, n), func() {})
	})
}
