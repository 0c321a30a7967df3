package run

import (
	"context"
	"errors"
	"os"
	"syscall"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/reason"
)

// acquire waits for the lock. It returns early if the time of --wait is over, if a signal comes, or
// if the nodes refuse this client. After a signal at the last moment, it returns both the lock and
// an error.
func (r *runner) acquire(pool *redlock.Pool, keys []string, signals <-chan os.Signal) (*redlock.Lock, error) {
	ctx, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	r.observer.onRefusal(cancel)
	stop := endOnSignal(signals, endsWait, cancel)
	r.showWait(pool)
	lock, err := r.lockKeys(ctx, pool, keys)
	r.log.EndWait()
	stop()
	if errors.Is(err, redlock.ErrHeld) && r.heldExit == cli.ExitOK && ctx.Err() == nil {
		return nil, r.skip(pool, keys, holderOf(err))
	}
	return lock, r.notAcquired(ctx, err)
}

// notAcquired returns the error with redlock's exit code; nil if there is none. A signal that has
// ended ctx comes first.
func (r *runner) notAcquired(ctx context.Context, err error) error {
	if by, ok := errors.AsType[signalError](context.Cause(ctx)); ok {
		number, _ := by.Signal.(syscall.Signal)
		return cli.Exitf(cli.ExitSignal+int(number), "not acquired: %v while waiting", by.Signal)
	}
	if cause := context.Cause(ctx); err != nil && errors.As(cause, new(*redlock.QuorumError)) {
		err = cause
	}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, redlock.ErrSettings):
		return cli.Usagef("not acquired: %s", cli.Explain(err))
	case errors.Is(err, redlock.ErrHeld):
		return cli.Exitf(r.heldExit, "not acquired: %s%s", cli.Explain(err), wayOut(err))
	case errors.Is(err, redlock.ErrNoQuorum):
		return cli.Exitf(cli.ExitNoQuorum, "not acquired: %s", cli.Explain(err))
	}
	return cli.ExitWith(cli.ExitUsage, err)
}

// holderOf returns who was in the way of an acquire; nil if that is not known.
func holderOf(err error) *redlock.Holder {
	if denial, ok := errors.AsType[*redlock.QuorumError](err); ok {
		return denial.Holder
	}
	return nil
}

// seeInspect ends a message about a key that never expires.
const seeInspect = "redlock inspect shows the way out"

// wayOut returns the end of the message for a failed acquire; "" unless the key in its way never
// expires.
func wayOut(err error) string {
	if holder := holderOf(err); holder != nil && holder.Left < 0 {
		return "; " + seeInspect
	}
	return ""
}

// skip returns the result of -E 0 for a lock that is held. That is a silent 0, or cron would send a
// mail, unless the holder is no sign that the job is taken care of: an operator has ended its hold,
// its key never expires, or it should have given the lock up by now, by this run's flags. Without a
// hold or --max-hold, any age may be right.
func (r *runner) skip(pool *redlock.Pool, keys []string, holder *redlock.Holder) error {
	flag, limit := r.hold()
	if flag == "" {
		flag, limit = "--max-hold", r.maxHold
	}
	switch {
	case holder == nil:
	case holder.Left < 0:
		return cli.Exitf(cli.ExitHeld, "the job was skipped, because a key never expires: %s is %v; %s",
			reason.Quote(holder.Resource), holder, seeInspect)
	case limit == 0:
	case holder.Revoked:
		return cli.Exitf(cli.ExitHeld, "the job was skipped, because the lock of an earlier run is not free yet; run it again once it is: %s is %v",
			reason.Quote(holder.Resource), holder)
	case holder.Held > limit && cli.MayBeHold(holder, max(r.guard, r.ttl)):
		return cli.Exitf(cli.ExitHeld, "the job was skipped, because the minimum hold of an earlier run is longer than the %s of %v: %s is %v. "+
			"If that run has ended, end its hold, with the same nodes: %s",
			flag, limit, reason.Quote(holder.Resource), holder, r.releaseCommand(idOf(pool, holder), keys))
	case holder.Held > limit:
		return cli.Exitf(cli.ExitHeld, "the job was skipped, because an earlier run has outlasted the %s of %v and may hang, "+
			"unless its minimum hold is about to end: %s is %v",
			flag, limit, reason.Quote(holder.Resource), holder)
	}
	return &cli.ExitError{}
}

// idOf asks the nodes for the ID of a holder, which a denial lacks. It returns a placeholder if they
// do not tell.
func idOf(pool *redlock.Pool, holder *redlock.Holder) string {
	if h, _ := pool.Inspect(context.Background(), holder.Resource); h != nil {
		for _, now := range h.Holders {
			if now.Since.Equal(holder.Since) {
				return now.ID
			}
		}
	}
	return "ID"
}

// lockKeys calls the pool as --wait and --nonblock say.
func (r *runner) lockKeys(ctx context.Context, pool *redlock.Pool, keys []string) (*redlock.Lock, error) {
	switch {
	case r.triesOnce():
		return r.lock(ctx, pool, keys, redlock.WithMaxWait(0))
	case r.waitGiven:
		ctx, cancel := context.WithTimeout(ctx, r.wait)
		defer cancel()
		return r.lock(ctx, pool, keys)
	}
	return r.lock(ctx, pool, keys)
}

func (r *runner) lock(ctx context.Context, pool *redlock.Pool, keys []string, opts ...redlock.LockOption) (*redlock.Lock, error) {
	switch {
	case r.shared:
		return pool.RLock(ctx, keys[0], opts...)
	case len(keys) > 1:
		return pool.MultiLock(ctx, keys, opts...)
	}
	return pool.Lock(ctx, keys[0], append(opts, r.lockOptions()...)...)
}

// showWait shows on a terminal what keeps us from the lock.
func (r *runner) showWait(pool *redlock.Pool) {
	r.log.BeginWait(cli.Wait{For: "the lock", Limit: r.wait, Detail: func() string { return r.observer.obstacle(pool.Stats().Nodes) }})
}
