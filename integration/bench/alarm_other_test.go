//go:build !linux

package bench

import (
	"testing"
	"time"
)

// newAlarm returns a sleep that is as precise as the runtime's timers.
func newAlarm(testing.TB) (sleepUntil func(time.Time)) {
	return func(t time.Time) { time.Sleep(time.Until(t)) }
}
