package run

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/survey"
)

// --min-hold and --once run a job once although several hosts start it: neither twice nor never.
// They differ in when the nodes get the hold: --min-hold stores it after the job, and --once before
// it.

const (
	maxSilence  = 10 * time.Second       // how long nodes that do not answer are asked again
	retryPause  = 250 * time.Millisecond // between two attempts
	lookTimeout = 2 * time.Second        // for findHold
	ageSlack    = time.Second            // by which the nodes' clocks may overstate a lock's age
)

// patience is how much longer a host may ask for its lock while there is no quorum. Another host
// may have one and run the job, and this one must not outwait that hold. But while the restart
// guard rules out every quorum, all hosts wait alike.
type patience struct {
	silent  time.Duration // while too few nodes answer
	exposed time.Duration // while another host may have a quorum
	total   time.Duration // nodes may restart again and again
}

// newPatience leaves a part of the hold for hosts that started earlier. guard includes the failover
// time.
func newPatience(hold, guard time.Duration) patience {
	margin := min(maxSilence, hold/3)
	return patience{silent: margin, exposed: hold - margin, total: 2*guard + maxSilence}
}

// spend counts a time for which the nodes were in this state, and returns whether to ask again.
func (p *patience) spend(d time.Duration, nodes []redlock.NodeStats) bool {
	need, voting, waiting := len(nodes)/2+1, 0, 0
	for _, n := range nodes {
		if n.Votes {
			voting++
		} else if n.VotesIn > 0 {
			waiting++
		}
	}
	if voting >= need || voting+waiting < need { // the guard is not what is in the way
		p.silent -= d
	}
	if len(nodes)-waiting >= need {
		p.exposed -= d
	}
	p.total -= d
	return min(p.silent, p.exposed, p.total) > 0
}

// tryUntilDecided waits for the nodes, but never for a holder.
func (r *runner) tryUntilDecided(ctx context.Context, pool *redlock.Pool, keys []string, hold time.Duration) (*redlock.Lock, error) {
	left, looked, first := newPatience(hold, r.guard+r.failover), false, time.Now()
	for {
		began := time.Now()
		attempt, cancel := context.WithTimeout(ctx, max(left.exposed, time.Second))
		lock, err := r.tryLock(attempt, pool, keys)
		cancel()
		if !errors.Is(err, redlock.ErrNoQuorum) {
			return lock, err
		}
		nodes := pool.Stats().Nodes
		if !looked && slices.ContainsFunc(nodes, func(n redlock.NodeStats) bool { return n.VotesIn > 0 }) {
			held := findHold(ctx, pool, keys[0], max(1, r.permits), len(nodes)/2+1, first)
			if errors.Is(held, redlock.ErrHeld) {
				return nil, held
			}
			looked = held == nil
		}
		if !sleep(ctx, min(retryPause, hold/10)) || !left.spend(time.Since(began), nodes) {
			return nil, err
		}
	}
}

// findHold returns ErrHeld if so many nodes have each permit of a key, and nil if they do not.
// Waiting nodes deny no acquire, but they may have the hold of a host that came before their
// restart, and the wait for their votes could outlast it.
//
// Only keys from before our first attempt count. Later ones may be our own, if the nodes have
// stalled and applied an attempt late. So we miss a hold if the nodes restart between the starts of
// two hosts that are less than ageSlack apart.
func findHold(ctx context.Context, pool *redlock.Pool, key string, permits, need int, firstAttempt time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	h, err := pool.Inspect(survey.UpToPermits(ctx, permits), key)
	if err != nil {
		return err
	}
	holds := slices.DeleteFunc(h.Holders, func(who *redlock.Holder) bool {
		return who.Nodes < need || !who.Since.IsZero() && who.Held <= time.Since(firstAttempt)+ageSlack
	})
	for i := range permits {
		if !slices.ContainsFunc(holds, func(who *redlock.Holder) bool { return who.Permit == i }) {
			return nil
		}
	}
	return foundHold{holds[0]}
}

// foundHold is the ErrHeld of findHold.
type foundHold struct{ *redlock.Holder }

func (f foundHold) Error() string {
	return fmt.Sprintf("%v: %s is %v", redlock.ErrHeld, reason.Quote(f.Resource), f.Holder)
}
func (f foundHold) Unwrap() error { return redlock.ErrHeld }

// storeHold is release for a lock whose minimum hold ends at until. Nobody renews it after us, so
// the nodes are asked until a majority has stored the hold. A failure is a warning: the job has
// run, and another exit code could make a scheduler repeat it.
func (r *runner) storeHold(pool *redlock.Pool, lock *redlock.Lock, until time.Time, signals <-chan os.Signal) (lost error) {
	limit := min(maxSilence, r.ttl, time.Until(until))
	r.log.BeginWait(cli.Wait{For: "the nodes to store the --min-hold", Limit: limit})
	defer r.log.EndWait()
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	defer endOnSignal(signals, endsWait, func(error) { cancel() })()

	err := lock.Unlock(context.Background())
	for errors.Is(err, redlock.ErrNotReleased) && sleep(ctx, retryPause) {
		err = lock.Unlock(context.Background())
	}
	switch {
	case isMaxHold(err): // that has ended the work alone, and the pool has taken the hold over
		lost, err = err, pool.Close()
	case errors.Is(err, redlock.ErrLost):
		return err
	}
	if errors.Is(err, redlock.ErrNotReleased) {
		r.log.Printf("warning: too few nodes have stored the --min-hold, so another host may run the job again: %s", cli.Reason(err))
	}
	return lost
}

// sleep returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
