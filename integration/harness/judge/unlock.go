package judge

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/redlocktest"
)

// Unlock may be the first to report a loss: its release finds the keys gone, or the deadline has
// just passed. The history has that only as the error of a Released record.

// lossesOf returns the first report of each loss that was not agreed upon: a Lost record, or a
// Released one.
func lossesOf(records []redlocktest.Record) (losses []redlocktest.Record) {
	told := map[string]bool{} // by hold
	for _, rec := range records {
		switch rec.Kind {
		case redlocktest.Lost:
			if told[rec.Hold] = true; !agreed(rec) {
				losses = append(losses, rec)
			}
		case redlocktest.Released:
			if !told[rec.Hold] && reports(rec, redlock.LossTaken, redlock.LossSilence, redlock.LossRevoked) {
				losses = append(losses, rec)
			}
		}
	}
	return losses
}

func reports(rec redlocktest.Record, reasons ...redlock.LossReason) bool {
	return slices.ContainsFunc(reasons, func(why redlock.LossReason) bool { return strings.Contains(rec.Text, string(why)) })
}

// checkUnlock returns an error for each Unlock that returned nil for a lock whose loss had been
// reported.
func (e *Evidence) checkUnlock() error {
	told := map[string]bool{} // by hold
	var errs []error
	for _, rec := range e.Records {
		switch {
		case rec.Kind == redlocktest.Lost:
			told[rec.Hold] = true
		case rec.Kind == redlocktest.Released && told[rec.Hold] && rec.Text == "":
			errs = append(errs, fmt.Errorf("%s had lost %v (%s), but its Unlock returned nil at %v", rec.Client, rec.Resources, rec.Hold, rec.At))
		}
	}
	return errors.Join(errs...)
}
