// Package slowwatcher delays the start of redlock's job watcher in a test binary that imports it.
//
// The watcher runs in an init function of internal/cli/run. This one comes first, because Go
// initializes independent packages in the order of their paths.
package slowwatcher

import (
	"os"
	"time"
)

const envDelay = "REDLOCK_TEST_WATCHER_DELAY"

// By returns the entry of redlock's environment that delays its watcher.
func By(delay time.Duration) string { return envDelay + "=" + delay.String() }

func init() {
	if delay, err := time.ParseDuration(os.Getenv(envDelay)); err == nil && os.Args[0] == "job-watcher" {
		time.Sleep(delay)
	}
}
