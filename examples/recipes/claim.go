package recipes

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/redlock/redlock"
)

// claimRun locks one run of a job that all hosts start once per interval. try asks for the lock
// with the given option. It must not wait for a holder: that would repeat the holder's run, and
// delay the jobs behind this one. ErrHeld means that the job runs or has run, and is logged.
//
// The lock stays for nine tenths of the interval, also if the process exits or crashes, so nobody
// repeats a run that may be half done. The last tenth allows for a late start.
func claimRun(ctx context.Context, name string, interval time.Duration, try func(once redlock.LockOption) error) error {
	if interval <= 0 {
		return fmt.Errorf("the interval is %v: give the time between two runs", interval)
	}
	patience := min(interval/20, time.Minute) // a minute outlasts the restart guard
	for began := time.Now(); ; {
		err := try(redlock.WithOnce(interval - interval/10))
		if errors.Is(err, redlock.ErrHeld) {
			// It is usually held by another host's run, but an extra run by hand looks the same.
			slog.Info("run skipped: the job has already run in this interval", "job", name, "holder", err)
		}
		if !errors.Is(err, redlock.ErrNoQuorum) || time.Since(began) >= patience {
			return err
		}
		select {
		case <-time.After(patience / 20):
		case <-ctx.Done():
			return err
		}
	}
}
