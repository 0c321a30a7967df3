package locktest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/url"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/scenario"
	"github.com/stretchr/testify/require"
)

var (
	errDialTimeout = &net.OpError{Op: "dial", Net: "tcp", Err: os.ErrDeadlineExceeded}
	errCoupon      = errors.New(`unknown coupon "i/o timeout"`)
)

// multiError is a list of errors from before errors.Join.
type multiError []error

func (m *multiError) Error() string          { return errors.Join(*m...).Error() }
func (m *multiError) WrappedErrors() []error { return *m }

func TestTheLockDelayFollowsTheWork(t *testing.T) {
	const ms = time.Millisecond
	type row struct {
		work   time.Duration
		err    error
		hungUp bool // before the work fails
		option LockOption
		delay  time.Duration
	}
	timedOut := fmt.Errorf("charge: %w", context.DeadlineExceeded)
	rows := map[string]row{
		"an instant timeout":           {work: ms, err: timedOut, delay: time.Second},
		"a short timeout":              {work: 150 * ms, err: timedOut, delay: 1500 * ms},
		"a timeout of 500 ms":          {work: 500 * ms, err: timedOut, delay: defaultGrace},
		"a long timeout":               {work: time.Minute, err: timedOut, delay: defaultGrace},
		"a short TTL":                  {work: ms, err: timedOut, option: WithTTL(6 * time.Second), delay: 400 * ms},
		"WithGrace":                    {work: ms, err: timedOut, option: WithGrace(8 * time.Second), delay: 8 * time.Second},
		"EAGAIN":                       {work: ms, err: syscall.EAGAIN, delay: time.Second},
		"a broken connection":          {work: ms, err: &net.OpError{Op: "read", Err: errors.New("reset")}, delay: time.Second},
		"a customer's text":            {work: ms, err: errCoupon, delay: 10 * ms},
		"text, with WithGrace":         {work: ms, err: errCoupon, option: WithGrace(8 * time.Second), delay: 10 * ms},
		"text after a hang-up":         {work: 2 * ms, err: errCoupon, hungUp: true, delay: time.Second},
		"a driver's text":              {work: 300 * ms, err: errors.New("invalid connection"), delay: 3 * time.Second},
		"a request with a cause":       {work: 300 * ms, err: &url.Error{Op: "Post", Err: errors.New("too slow")}, delay: 3 * time.Second},
		"the cause of a hang-up":       {work: 2 * ms, err: errHungUp, hungUp: true, delay: time.Second},
		"a refusal":                    {work: time.Second, err: errNoFunds, hungUp: true},
		"a dial":                       {work: time.Second, err: &url.Error{Op: "Post", Err: errDialTimeout}},
		"a dial, as text":              {work: time.Second, err: fmt.Errorf("charge: %v", errDialTimeout)},
		"a dial and a timeout":         {work: time.Second, err: errors.Join(errDialTimeout, timedOut), delay: defaultGrace},
		"a dial after its ctx":         {work: 6 * time.Second, err: errDialTimeout, hungUp: true, delay: defaultGrace},
		"NoPendingWrite":               {work: time.Second, err: fmt.Errorf("price: %w", NoPendingWrite(timedOut))},
		"marked after its ctx":         {work: 6 * time.Second, err: NoPendingWrite(context.Canceled), hungUp: true},
		"marked, beside a dial":        {work: time.Second, err: errors.Join(NoPendingWrite(timedOut), errDialTimeout)},
		"marked, beside a refusal":     {work: time.Second, err: errors.Join(errNoFunds, NoPendingWrite(timedOut))},
		"marked, with a sentinel":      {work: time.Second, err: fmt.Errorf("%w: %w", errNoFunds, NoPendingWrite(timedOut))},
		"marked, under a text":         {work: time.Second, err: fmt.Errorf("the lookup timed out: %w", NoPendingWrite(timedOut))},
		"marked, beside its text":      {work: time.Second, err: fmt.Errorf("%v, %w, %w", timedOut, errNoFunds, NoPendingWrite(timedOut)), delay: defaultGrace},
		"a dial, with a sentinel":      {work: time.Second, err: fmt.Errorf("%w: %w", errNoFunds, errDialTimeout)},
		"a dial after a timeout":       {work: time.Second, err: fmt.Errorf("%v; undo: %w", timedOut, errDialTimeout), delay: defaultGrace},
		"a refusal after a timeout":    {work: time.Second, err: fmt.Errorf("%v; undo: %w", timedOut, ErrHeld), delay: defaultGrace},
		"a dial for a URL's text":      {work: time.Second, err: &url.Error{Op: "Get", URL: "/?timeout=1s", Err: errDialTimeout}},
		"marked, in a multi-error":     {work: time.Second, err: &multiError{NoPendingWrite(timedOut), errNoFunds}},
		"a closed connection":          {work: 10 * ms, err: io.EOF, delay: 100 * ms},
		"a refusal, under a text":      {work: time.Second, err: fmt.Errorf("timed out waiting: %w", ErrHeld)},
		"marked, after a timeout":      {work: time.Second, err: fmt.Errorf("%v; undo: %w", timedOut, NoPendingWrite(errNoFunds)), delay: defaultGrace},
		"a marked loss, and a refusal": {work: time.Second, err: errors.Join(NoPendingWrite(ErrLost), errNoFunds)},
		"marked, beside a timeout":     {work: time.Second, err: errors.Join(NoPendingWrite(timedOut), timedOut), delay: defaultGrace},
	}
	inBubbles(t, rows, func(t *testing.T, _ string, r row) {
		ps := NewPeers(t, 3)
		var events scenario.Recorder
		p, rival, caller := warmPool(t, ps, WithLogger(nil), WithObserver(events.Observer())), warmPool(t, ps), bg
		if r.hungUp {
			caller = cancelledAfter(t, ms)
		}
		require.ErrorIs(t, p.Do(caller, "a", failsAfter(r.work, r.err), r.option), r.err)
		returned := time.Now()
		waited := (<-acquiredAt(t, rival, "a")).Sub(returned)
		require.GreaterOrEqual(t, waited, r.delay, "released under a write")
		require.LessOrEqual(t, waited, r.delay+r.delay/50+3*ms, "blocked for too long")

		synctest.Wait()
		require.Len(t, events.Of("lock_delay"), min(1, int(r.delay)))
		released := events.Of("released")
		require.Equal(t, r.delay, released[len(released)-1].LockDelay)
	})
}

func TestUnderAnOlderLockTextCostsOnlyTenTimesItsFunction(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p := warmPool(t, ps, WithLogger(nil))
		l, err := p.Lock(timeout(t, time.Second), "a") // that ctx only limits the wait
		require.NoError(t, err)
		time.Sleep(2 * time.Second)
		require.Equal(t, errCoupon, l.Do(failsAfter(time.Millisecond, errCoupon)))
		require.NoError(t, l.Unlock(bg))
		unlocked := time.Now()
		require.InDelta(t, 10*time.Millisecond, (<-acquiredAt(t, p, "a")).Sub(unlocked), float64(3*time.Millisecond), "the lock delay")
	})
}

func TestNoPendingWriteChangesNothingElse(t *testing.T) {
	require.NoError(t, NoPendingWrite(nil))
	err := NoPendingWrite(errDialTimeout)
	require.EqualError(t, err, errDialTimeout.Error())
	require.ErrorIs(t, err, os.ErrDeadlineExceeded)
	require.ErrorAs(t, err, new(*net.OpError))
}

func TestALockDelayIsLoggedWithItsCauseAndCure(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		var logged strings.Builder
		p := warmPool(t, ps, WithLogger(slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelWarn}))))
		failure := errors.Join(NoPendingWrite(context.Canceled), &url.Error{Op: "Post", URL: "https://bank.example/secret", Err: context.DeadlineExceeded})
		steadily(100, 0, func(i int) { _ = p.Do(bg, fmt.Sprint(i), failsAfter(150*time.Millisecond, failure)) })
		require.NoError(t, p.Close())
		for _, part := range []string{"redlock: lock_delay", "lock_delay=1.5s", "lockdelay_test.go:", "context deadline exceeded", "NoPendingWrite", "omitted=95"} {
			require.Contains(t, logged.String(), part)
		}
		require.NotContains(t, logged.String(), "secret")
	})
}

func TestTheNextCallerIsToldOfALockDelay(t *testing.T) {
	for _, guarded := range []bool{true, false} {
		runInBubble(t, fmt.Sprint("guarded=", guarded), func(t *testing.T) {
			_, newPool := threeOrBestEffort(t, guarded)
			p := newPool()
			failed := resultOf(t, func() error {
				return p.MultiDo(bg, []string{"0", "a"}, failsAfter(time.Second, context.DeadlineExceeded))
			})
			synctest.Wait()
			require.NotContains(t, unlocked(p.TryLock(bg, "a")).Error(), "lock delay", "the work still runs")
			waited := unlocked(p.Lock(bg, "a", WithMaxWait(2*time.Second)))
			<-failed
			for _, err := range []error{waited, unlocked(p.TryLock(bg, "a")), unlocked(p.RLock(timeout(t, time.Second), "a"))} {
				require.ErrorIs(t, err, ErrHeld)
				require.ErrorContains(t, err, "a lock delay of 5s")
			}
			mustLock(t, p)
			require.NotContains(t, unlocked(p.TryLock(bg, "a")).Error(), "lock delay", "another holder")
		})
	}
}

// badTimeout is an error with a method that only the lock delay calls.
type badTimeout struct{ error }

func (badTimeout) Timeout() bool { panic("not implemented") }

func TestAnErrorWhoseMethodsPanicStillUnlocks(t *testing.T) {
	var none *url.Error
	for name, bad := range map[string]error{"nil": none, "wrapped": fmt.Errorf("pay: %w", none), "marked": NoPendingWrite(none), "Timeout": badTimeout{errNoFunds}} {
		for call, run := range map[string]func(*testing.T, *Pool) error{
			"Do":   func(_ *testing.T, p *Pool) error { return p.Do(bg, "a", fails(bad)) },
			"Lead": func(_ *testing.T, p *Pool) error { return p.Lead(bg, "a", fails(bad)) },
			"Lock.Do within Do": func(_ *testing.T, p *Pool) (err error) {
				_ = p.Do(bg, "a", func(ctx context.Context) error { err = FromContext(ctx).Do(fails(bad)); return nil })
				return err
			},
		} {
			runOnPeers(t, name+"/"+call, 3, func(t *testing.T, ps Peers) {
				p := warmPool(t, ps)
				require.NotPanics(t, func() { require.ErrorContains(t, run(t, p), "whose methods panic") }, "the panic is passed on")
				synctest.Wait()
				require.Zero(t, leftovers(ps), "the lock stays")
				require.NoError(t, p.Shutdown(timeout(t, time.Second)))
			})
		}
	}
}
