package run

import (
	"cmp"
	"context"
	"errors"
	"os"
	"os/signal"
	"slices"
	"sync"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/hook"
	"github.com/redlock/redlock/internal/reason"
)

// minLookInterval bounds how often a standby asks who leads, because it connects anew each time.
const minLookInterval = time.Second

// campaign is one run of redlock lead, which stands by and leads in turns. Its fields are set by
// runner.lead, then read-only.
type campaign struct {
	*runner
	name     string
	args     []string // of the command
	pool     *redlock.Pool
	terminal *terminal // on which redlock was started
	signals  chan os.Signal
	ctx      context.Context
	end      context.CancelCauseFunc // of ctx
}

// errTermEnded is the result of a term whose job was ended before the deadline. The lock may
// still be held.
var errTermEnded = errors.New("the job was ended, because its lock was about to expire")

// run returns the result of the last term, or why there was none. Lead campaigns again after a loss
// or a grace. The loop is for a term that had neither: if redlock is stopped just after a renewal,
// the watcher still has the earlier deadline, and kills the job by that.
func (c *campaign) run() (err error) {
	stop := c.standBy()
	defer func() { stop() }()
	for err = errTermEnded; errors.Is(err, errTermEnded) && c.ctx.Err() == nil; {
		err = c.pool.Lead(c.ctx, c.name, func(term context.Context) error {
			stop()
			defer func() { stop = c.standBy() }()
			// Our settings have worked, and 125 would say that nothing was run.
			c.observer.onRefusal(nil)
			err := c.ctx.Err() // a signal may have come just before
			if err == nil {
				err = c.term(redlock.FromContext(term))
			}
			if err != nil { // the job's end was awaited, so the next leader need not wait for a grace
				return reason.Settled{Err: err}
			}
			return nil
		}, c.lockOptions()...)
	}
	return err
}

// standBy handles signals, and reports who leads, until stop is called. stop returns once its
// goroutines have ended.
func (c *campaign) standBy() (stop func()) {
	c.showWait(c.pool)
	stopSignals := endOnSignal(c.signals, c.endsStandby, c.end)
	ctx, cancel := context.WithCancel(c.ctx)
	var looking sync.WaitGroup
	looking.Go(func() { c.followLeader(ctx) })
	return func() {
		c.log.EndWait()
		cancel()
		looking.Wait()
		stopSignals()
	}
}

// endsStandby returns whether a signal ends the campaign. Operators send a reload signal to all
// hosts alike, and a standby has nothing to reload.
func (c *campaign) endsStandby(sig os.Signal) bool {
	return endsWait(sig) && !slices.Contains(reloadSignals, sig) || c.terminal.isHangUp(sig)
}

// followLeader asks who leads as often as the leader renews its lock, until ctx ends. The wait
// alone would not tell: behind another standby in the queue, it makes only one attempt a minute.
func (c *campaign) followLeader(ctx context.Context) {
	for sleep(ctx, max(c.ttl/3, minLookInterval)) {
		if !c.states.isQueued() {
			continue
		}
		if h, err := hook.Library.InspectPlain(ctx, c.pool, c.name); ctx.Err() == nil {
			c.states.inspected(h, err)
		}
	}
}

// term runs the command under the lock. If the command exits by itself or was told to stop, it ends
// the campaign, too.
func (c *campaign) term(lock *redlock.Lock) error {
	// 1. Nothing of the last term is left.
	for _, sig := range whileAttached {
		signal.Reset(sig) // or the command would ignore it
	}
	c.observer.noteRenewal(nil)
	notifyUnlessIgnored(c.signals, otherSignals)
	defer func() {
		for _, sig := range otherSignals {
			signal.Reset(sig) // it has its usual effect on a process that waits
		}
	}()

	// 2. Run the command until the whole job has ended.
	c.states.leading(lock)
	s, err := c.supervise(lock, c.args, c.signals)
	if errors.Is(err, errStartedLate) {
		c.states.ended(err.Error())
		return errTermEnded
	}
	if err != nil {
		c.states.ended("the command was not started")
		return err
	}

	// 3. Survivors still work under the lock, so it must last until its deadline. Lead would
	// release it, unless the pool is closed during the term.
	if s.survivors.givenUp {
		lost := lock.Err()
		c.states.ended(cli.Reason(cmp.Or(lost, errGaveUp)))
		c.end(nil)
		_ = c.pool.Close()
		return exitFor(s, lost)
	}

	// 4. Release the lock. Campaign again only if the lock has ended the term.
	lost := c.release(lock)
	byLock := lost != nil || s.endedByUs
	c.states.ended(whyEnded(s, lost))
	switch {
	case !byLock, s.stopSignal != nil, s.stage != jobEnded:
		// In the last case KILL has not ended the job, so no second one must run beside it.
		c.end(nil)
	case lost == nil:
		return errTermEnded
	default:
		c.log.Printf("%s; standing by again", cli.Reason(lost))
	}
	return exitFor(s, lost)
}

func whyEnded(s *supervisor, lost error) string {
	switch {
	case lost != nil:
		return "the lock was lost"
	case s.endedByUs:
		return errTermEnded.Error()
	}
	return "the command has ended (" + s.status.String() + ")"
}
