package rig

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	NodeTimeout = 250 * time.Millisecond // the default
	// Slack is how long a quiet machine may take to run a goroutine that is due.
	Slack = 100 * time.Millisecond
	// Patience is for all that must happen, however busy the machine is. It is less than the
	// default TTL.
	Patience = 20 * time.Second
)

// Eventually calls ask until that returns nil. If that outlasts Patience, it fails the test with
// ask's last error. So ask must not return a broken safety property: it fails t itself for that.
func Eventually(t *testing.T, what string, ask func() error) {
	t.Helper()
	if err := poll(Patience, ask); err != nil {
		t.Fatalf("not within %v: %s: %v", Patience, what, err)
	}
}

// Until is Eventually for a condition.
func Until(t *testing.T, what string, cond func() bool) {
	t.Helper()
	Eventually(t, what, func() error { return Is(cond()) })
}

// Soon is Eventually where the time is part of the claim, as in Within.
func Soon(t *testing.T, bound time.Duration, what string, ask func() error) {
	t.Helper()
	Within(t, bound, what, func() { t.Helper(); Eventually(t, what, ask) })
}

// Throughout calls ask repeatedly for as long as d, and fails the test at the first error.
func Throughout(t *testing.T, d time.Duration, ask func() error) {
	t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(pause) {
		require.NoError(t, ask())
	}
}

// pause is the time between two calls of a function that asks.
const pause = 10 * time.Millisecond

// poll calls ask until that returns nil, or has been called after the bound. It returns the last
// result.
func poll(bound time.Duration, ask func() error) error {
	for deadline := time.Now().Add(bound); ; time.Sleep(pause) {
		last := !time.Now().Before(deadline)
		if err := ask(); err == nil || last {
			return err
		}
	}
}

// Is turns a condition into an answer for Eventually.
func Is(ok bool) error {
	if ok {
		return nil
	}
	return errors.New("not yet")
}

// Contains is strings.Contains as an answer for Eventually.
func Contains(text, part string) error {
	if !strings.Contains(text, part) {
		return fmt.Errorf("%q does not contain %q", text, part)
	}
	return nil
}

// OnTime checks an upper bound on a duration, as a matter of timing. go test -short has to pass on
// a busy machine, so it allows five seconds more.
func OnTime(t *testing.T, took, bound time.Duration, what string) {
	t.Helper()
	if testing.Short() {
		bound += 5 * time.Second
	}
	assert.LessOrEqual(timing.Sensitive(t), took, bound, what)
}

// Within is OnTime for the duration of f. It adds Slack to the bound, and the time for which the
// machine held this process up.
func Within(t *testing.T, bound time.Duration, what string, f func()) {
	t.Helper()
	ctx, stop := context.WithCancel(bg)
	defer stop()
	start, late := time.Now(), make(chan time.Duration, 1)
	go func() { late <- heldUp(ctx) }()
	f()
	took := time.Since(start)
	stop()
	OnTime(t, took, bound+Slack+<-late, what)
}

// heldUp returns by how much this process's timers were late in all, until ctx ended.
func heldUp(ctx context.Context) (sum time.Duration) {
	for ctx.Err() == nil {
		due := time.Now().Add(time.Millisecond)
		time.Sleep(time.Until(due))
		if late := time.Since(due); late > time.Millisecond { // smaller delays are normal
			sum += late
		}
	}
	return sum
}

// IfSlow returns t for an assertion about err. It marks a failure as a matter of timing if err says
// that nodes were too slow, and so never if the call has succeeded.
func IfSlow(t testing.TB, err error) testing.TB {
	if lost, ok := errors.AsType[*redlock.LostError](err); ok {
		if lost.Reason == redlock.LossSilence {
			return timing.Sensitive(t)
		}
	} else if err != nil {
		return timing.IfSlow(t, err.Error())
	}
	return t
}

// Succeeds is require.NoError for a call that needs the nodes' answers in time.
func Succeeds(t testing.TB, err error) {
	t.Helper()
	require.NoError(IfSlow(t, err), err)
}
