// Package cases has tests that fail in every way. Most would pass in a second try, so a runner that
// grants one too many ends green.
package cases

import (
	"fmt"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/testkit/timing"
)

func firstTry() bool { return os.Getenv(timing.ReportEnv) != "" }

// lateAnd makes the first try late, and then calls f.
func lateAnd(t *testing.T, f func()) {
	if firstTry() {
		timing.Sensitive(t).Error("too slow")
		f()
	}
}

func TestPasses(t *testing.T) { t.Log("all is well") }
func TestSkips(t *testing.T)  { t.Skip("needs more") }

func TestLateOnce(t *testing.T)   { lateAnd(t, func() { t.Log("a log line is no failure") }) }
func TestLateAlways(t *testing.T) { timing.Sensitive(t).Error("too slow") }

func TestLateThenSkips(t *testing.T) {
	lateAnd(t, func() {})
	t.SkipNow()
}

func TestUnmarked(t *testing.T) {
	if firstTry() {
		t.Error("timing: two holders of a")
	}
}

func TestSubtests(t *testing.T) {
	t.Run("late", func(t *testing.T) {
		t.Parallel()
		t.Cleanup(func() {
			if timing.Completed(t) == firstTry() {
				t.Error("Completed does not know of the marked failure")
			}
		})
		if firstTry() {
			timing.Sensitive(t).Fatal("too slow")
			t.Error("Fatal has returned")
		}
	})
	t.Run("broken", func(t *testing.T) { t.Error("two holders of a") })
}

func TestLateAndCleanupFails(t *testing.T) {
	if firstTry() {
		t.Cleanup(func() { t.Error("two holders of a") })
		timing.Sensitive(t).Fatal("too slow")
	}
}

func TestLateAndLeaks(t *testing.T) {
	lateAnd(t, func() {
		t.Cleanup(func() {
			if timing.Completed(t) {
				t.Error("a key is left")
			}
		})
	})
}

func TestLateAndUnmarked(t *testing.T) { lateAnd(t, t.Fail) }
func TestLateAndPanics(t *testing.T)   { lateAnd(t, func() { panic("boom") }) }
func TestLateAndHangs(t *testing.T)    { lateAnd(t, func() { time.Sleep(time.Hour) }) }
func TestLateAndCrashes(t *testing.T)  { lateAnd(t, func() { syscall.Exit(3) }) }
func TestLateAndQuits(t *testing.T)    { lateAnd(t, func() { syscall.Exit(0) }) }

func TestLateAndChildRaces(t *testing.T) { lateAnd(t, func() { fmt.Println("WARNING: DATA RACE") }) }
