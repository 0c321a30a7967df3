package integration_test

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/timing"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// eventually calls ask until that returns nil. If that takes longer than bound, it fails the test with ask's last
// error, as a matter of timing. So ask must not return a broken safety property: it fails t itself for that.
func eventually(t *testing.T, bound time.Duration, what string, ask func() error) {
	t.Helper()
	deadline := time.Now().Add(bound)
	pause := time.NewTicker(5 * time.Millisecond)
	defer pause.Stop()
	for {
		last := !time.Now().Before(deadline)
		err := ask()
		if err == nil {
			return
		}
		if last {
			timing.Sensitive(t).Fatalf("not within %v: %s: %v", bound, what, err)
		}
		<-pause.C
	}
}

// throughout calls ask repeatedly for as long as d, and fails the test at the first error.
func throughout(t *testing.T, d time.Duration, ask func() error) {
	t.Helper()
	pause := time.NewTicker(5 * time.Millisecond)
	defer pause.Stop()
	for end := time.Now().Add(d); time.Now().Before(end); <-pause.C {
		if err := ask(); err != nil {
			t.Fatal(err)
		}
	}
}

// within fails the test if f takes longer than bound plus slack plus the time for which the machine held this process
// up.
func within(t *testing.T, bound time.Duration, what string, f func()) {
	t.Helper()
	start, kept := time.Now(), heldUp()
	f()
	took, late := time.Since(start), kept()
	assert.LessOrEqual(timing.Sensitive(t), took, bound+slack+late, "%s took %v, with timers late by %v", what, took, late)
}

// heldUp starts to measure how late this process's timers are. The function that it returns ends the measurement and
// returns the sum of the delays.
func heldUp() func() time.Duration {
	stop, total := make(chan struct{}), make(chan time.Duration)
	go func() { // ends with stop
		var sum time.Duration
		for {
			due := time.Now().Add(time.Millisecond)
			select {
			case <-stop:
				total <- sum
				return
			case <-time.After(time.Until(due)):
				if late := time.Since(due); late > time.Millisecond { // smaller delays are normal
					sum += late
				}
			}
		}
	}()
	return func() time.Duration { close(stop); return <-total }
}

// slowNode matches the reasons of a node that has not answered in time.
var slowNode = regexp.MustCompile(`no answer (within|yet)|no connection within`)

// ifSlow returns t for an assertion about err. It marks a failure as a matter of timing if err says that nodes were too slow, and
// so never if the call has succeeded.
func ifSlow(t testing.TB, err error) testing.TB {
	var lost *redlock.LostError
	if errors.As(err, &lost) {
		if lost.Reason == redlock.LossSilence {
			return timing.Sensitive(t)
		}
	} else if err != nil && slowNode.MatchString(err.Error()) {
		return timing.Sensitive(t)
	}
	return t
}

// succeeds is require.NoError for a call that needs the nodes' answers in time.
func succeeds(t testing.TB, err error) {
	t.Helper()
	require.NoError(ifSlow(t, err), err)
}

// mustLock locks the resource "a".
func mustLock(t *testing.T, p *redlock.Pool, opts ...redlock.LockOption) *redlock.Lock {
	t.Helper()
	return mustAcquire(t, p, "a", opts...)
}

// mustAcquire waits for a lock. If it gets none within a minute, the test fails with each node's reason.
func mustAcquire(t *testing.T, p *redlock.Pool, resource string, opts ...redlock.LockOption) *redlock.Lock {
	t.Helper()
	ctx, cancel := context.WithTimeout(bg, time.Minute)
	defer cancel()
	l, err := p.Lock(ctx, resource, opts...)
	require.NoError(t, err)
	return l
}

// requireHeld checks that a try fails because another has the lock.
func requireHeld(t *testing.T, p *redlock.Pool, resource string) {
	t.Helper()
	_, err := p.TryLock(bg, resource)
	require.ErrorIs(t, err, redlock.ErrHeld)
}

// requireNoQuorum checks that a try fails because too few nodes vote.
func requireNoQuorum(t *testing.T, p *redlock.Pool, resource string) {
	t.Helper()
	_, err := p.TryLock(bg, resource)
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
}

// unlocked releases the result of an acquire, and returns the error of either.
func unlocked(l *redlock.Lock, err error) error {
	if err != nil {
		return err
	}
	return l.Unlock(bg)
}

// accuracy is the largest error of a deadline that the function deadline returns.
const accuracy = 100 * time.Microsecond

// deadline returns the lock's deadline. If the process is held up inside ValidUntil, the result is early by as much. So
// deadline takes the latest of several readings.
func deadline(l *redlock.Lock) time.Time {
	latest := l.ValidUntil()
	for range 20 {
		latest = later(latest, l.ValidUntil())
	}
	return latest
}

func later(a, b time.Time) time.Time { return slices.MaxFunc([]time.Time{a, b}, time.Time.Compare) }

// awaitLoss waits for a loss that nothing can avert any more. It returns how long after the deadline the library
// reported it. It calls no method that would itself find the lock lost: the library must report the loss unasked.
func awaitLoss(t *testing.T, l *redlock.Lock) (late time.Duration) {
	t.Helper()
	began, until := time.Now(), deadline(l)
	timeout := time.After(time.Until(until) + patience)
	for {
		if time.Since(began) < nodeTimeout { // a renewal that was answered before the fault may still be counted
			until = later(until, deadline(l))
		}
		select {
		case <-l.Lost():
			return time.Since(until)
		case <-timeout:
			t.Fatal("the loss is not told")
		case <-time.After(time.Millisecond):
		}
	}
}

// tillLost calls Valid until it returns false. It fails the test if Valid returns true after the deadline.
func tillLost(t *testing.T, l *redlock.Lock) {
	until := deadline(l)
	for {
		asked := time.Now()
		if !l.Valid() {
			return
		}
		until = later(until, deadline(l))
		if late := asked.Sub(until); late > accuracy {
			t.Errorf("Valid %v after the deadline", late)
			return
		}
		<-time.After(time.Millisecond)
	}
}

// renewals waits until the pool has renewed k more times. The pool must hold exactly one lock.
func renewals(t *testing.T, p *redlock.Pool, k uint64) {
	t.Helper()
	want := p.Stats().Renewed + k
	eventually(t, patience, fmt.Sprint(k, " more renewals"), func() error {
		if got := p.Stats().Renewed; got < want {
			return fmt.Errorf("%d of %d", got, want)
		}
		return nil
	})
}

// owned waits until n servers hold the lock's key.
func (r *rig) owned(l *redlock.Lock, n int, bound time.Duration) {
	r.t.Helper()
	eventually(r.t, bound, fmt.Sprint("on ", n, " servers"), func() error {
		if got := r.owners("lock:"+l.Resources()[0], l.Token()); got != n {
			return fmt.Errorf("on %d", got)
		}
		return nil
	})
}

// gone waits until no key is left. It waits for as long as an undo may take.
func (r *rig) gone() {
	r.t.Helper()
	eventually(r.t, undoBound+slack, "no key is left", func() error { return none(r.keys()) })
}

// percentile returns the given percentile of ds; p is from 0 to 1. It sorts ds.
func percentile(ds []time.Duration, p float64) time.Duration {
	slices.Sort(ds)
	return ds[min(len(ds)-1, int(float64(len(ds))*p))]
}

// contains is strings.Contains as an answer for eventually.
func contains(text, part string) error {
	if !strings.Contains(text, part) {
		return fmt.Errorf("%q does not contain %q", text, part)
	}
	return nil
}

var errNotYet = errors.New("not yet")

// is returns nil if ok, and otherwise an error: it turns a condition into an answer for eventually.
func is(ok bool) error {
	if ok {
		return nil
	}
	return errNotYet
}
