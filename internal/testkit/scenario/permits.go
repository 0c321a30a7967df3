package scenario

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/redlock/redlock"
)

// TakePermit waits for a permit of some library's semaphore.
type TakePermit func(ctx context.Context) (release func(), err error)

// PermitOf returns the TakePermit of a pool.
func PermitOf(p *redlock.Pool, name string, opts ...redlock.LockOption) TakePermit {
	return func(ctx context.Context) (func(), error) {
		l, err := p.Lock(ctx, name, opts...)
		return func() { _ = l.Unlock(ctx) }, err
	}
}

// PermitUse is how well callers have shared a semaphore.
type PermitUse struct {
	Turns       int
	MostHolders int
	MeanHolders float64
	LongestWait time.Duration // a call that has failed counts as waiting to the end
}

func (u PermitUse) String() string {
	return fmt.Sprintf("%d turns, %.2f holders on average and %d at most, longest wait %v", u.Turns, u.MeanHolders, u.MostHolders,
		u.LongestWait.Round(time.Millisecond))
}

// SharePermits spreads callers over the processes. For d, each of them takes a permit, works,
// releases it and asks again.
func SharePermits(processes []TakePermit, callers int, work, d time.Duration) (use PermitUse) {
	end := time.Now().Add(d)
	ctx, cancel := context.WithDeadline(context.Background(), end)
	defer cancel()
	var mu sync.Mutex // guards use and holders
	holders := 0
	turn := func(take TakePermit) {
		asked := time.Now()
		release, err := take(ctx)
		got := time.Now()
		mu.Lock()
		if err != nil {
			use.LongestWait = max(use.LongestWait, end.Sub(asked))
			mu.Unlock()
			<-ctx.Done()
			return
		}
		holders++
		use.Turns, use.MostHolders, use.LongestWait = use.Turns+1, max(use.MostHolders, holders), max(use.LongestWait, got.Sub(asked))
		mu.Unlock()

		time.Sleep(work)
		mu.Lock()
		holders--
		use.MeanHolders += max(0, min(time.Since(got), end.Sub(got))).Seconds() / d.Seconds()
		mu.Unlock()
		release()
	}
	var all sync.WaitGroup
	for i := range callers {
		all.Go(func() {
			for ctx.Err() == nil {
				turn(processes[i%len(processes)])
			}
		})
	}
	all.Wait()
	return use
}
