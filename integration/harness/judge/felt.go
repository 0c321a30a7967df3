package judge

import (
	"errors"
	"fmt"
	"strings"
)

// A run proves something only if things really broke. A fault that could not be caused does not
// count: it excuses nothing, and if there are more than a few, the run fails.

// notDoneMost is the percentage of faults that may fail to be caused. One may fail in any run.
const notDoneMost = 5

// checkFelt returns an error if too few of the planned faults were caused, or if some could not be
// mended.
func (e *Evidence) checkFelt() error {
	if e.Calm {
		return NotLookedAt("no fault was planned")
	}
	if e.Aborted != "" {
		// Whatever has aborted it has failed the test, and has decided on a second try.
		return Late{fmt.Errorf("a fault was aborted, for the reason that the test's log gives: %s", e.Aborted)}
	}
	s := &e.sum
	var errs []error
	if s.Faults == 0 {
		errs = append(errs, errors.New("not one fault was done"))
	}
	if n := len(e.NotDone); n > 1 && n*100 > notDoneMost*(n+s.Faults) {
		errs = append(errs, fmt.Errorf("%d of %d faults could not be brought about, more than %d %%: %s",
			n, n+s.Faults, notDoneMost, strings.Join(e.NotDone, "; ")))
	}
	// A plan uses every kind once before it uses one again: after two rounds none may be missing.
	if s.Faults >= 2*len(e.Kinds) {
		for _, k := range e.Kinds {
			if s.Kinds[k] == 0 {
				errs = append(errs, fmt.Errorf("%s was never done, in %d faults of %d kinds", k, s.Faults, len(e.Kinds)))
			}
		}
	}
	if n := len(e.NotMended); n > 0 {
		errs = append(errs, fmt.Errorf("%d faults could not be mended: %s", n, strings.Join(e.NotMended, "; ")))
	}
	return errors.Join(errs...)
}

// checkAlive returns an error for each process that ended although nobody had asked it to.
func (e *Evidence) checkAlive() error {
	var errs []error
	for _, c := range e.Crashed {
		errs = append(errs, errors.New(c))
	}
	return errors.Join(errs...)
}
