// Package judge checks what a run of the harness has recorded, and writes its summary. It reads
// only the run's directory, so a run can be judged again later.
//
// The usual checks require:
//
//   - exclusive, fences, store: mutual exclusion, increasing fencing tokens, no lost update.
//   - honest, told, unlock: each loss had a cause, and was reported by the deadline plus timer lag
//     and 20 ms (250 ms or more in CI, and where several runs share the machine); Unlock hid none.
//   - steady, calm: no loss while a majority was healthy and the process ran; none at all without
//     faults.
//   - clean, tidy: no key is left a TTL after the end; with a TTL of 6 s or more, none stays for
//     long after its release.
//   - serves: a healthy majority grants free locks within two waits, whatever the other nodes do.
//   - back, alive: every client recovers, and none exits by itself.
//   - felt: the faults were injected, except for at most 5 % or one, and all were healed.
//
// [Complete] adds that each ErrHeld was true, and [Ordinary] that harmless events cost nothing.
package judge

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/redlock/redlock/redlocktest"
)

// Check is one promise.
type Check struct {
	Name, Claim string
	Test        func(*Evidence) error // nil: the promise was kept; or a NotLookedAt
}

// NotLookedAt is the error of a check that had nothing to check. It says why.
type NotLookedAt string

func (n NotLookedAt) Error() string { return "not looked at: " + string(n) }

// Late is the error of a check that only bounds a delay, which a busy machine can exceed. No check
// of safety may return it.
type Late struct{ error }

// OnlyTiming makes each failure of a test [Late].
func OnlyTiming(test func(*Evidence) error) func(*Evidence) error {
	return func(e *Evidence) error {
		err := test(e)
		if _, skipped := errors.AsType[NotLookedAt](err); err == nil || skipped {
			return err
		}
		return Late{err}
	}
}

// Verdict is the outcome of a check.
type Verdict struct {
	Name        string `json:"name"`
	Claim       string `json:"claim"`
	Broken      string `json:"broken,omitempty"`      // the shortest piece of history that shows it
	NotLookedAt string `json:"notLookedAt,omitempty"` // why the promise is neither kept nor broken

	err error // Broken, with the records
}

// IsLate returns whether the check has failed with [Late].
func (v Verdict) IsLate() bool {
	_, late := v.err.(Late)
	return late
}

// All returns the checks that suit every topology and workload.
func All() []Check {
	return []Check{
		{"exclusive", "no two holds of one resource overlap", ofLocks(func(e *Evidence) error { return e.History.CheckExclusive() })},
		{"fences", "fences rise in the order of ownership", ofLocks(ofOurs(func(e *Evidence) error { return e.History.CheckFences() }))},
		{"store", "the store lost no update", (*Evidence).checkStore},
		{"honest", "every holder was told of its loss by the deadline, beyond the measured delay of its process, and each loss had a cause", ofLocks((*Evidence).checkHonest)},
		{"steady", "no lock was lost while at most a minority of nodes was away and its process ran", ofLocks((*Evidence).checkSteady)},
		{"told", "if a majority was silent for a TTL under a held lock, a loss was told", ofLocks((*Evidence).checkTold)},
		{"unlock", "no Unlock returned nil for a lock that was known to be lost", ofLocks(ofOurs((*Evidence).checkUnlock))},
		{"calm", "without faults no loss was told", ofLocks((*Evidence).checkCalm)},
		{"clean", "nothing was left on the nodes", func(e *Evidence) error { return e.History.CheckClean() }},
		{"tidy", "no key stayed on a node within reach for longer than a node timeout and three seconds after it was given back", (*Evidence).checkTidy},
		{"serves", "while a majority was healthy, no client went without a free lock for more than two waits", (*Evidence).checkServes},
		{"back", "once all was mended, every client got locks again", (*Evidence).checkBack},
		{"alive", "no client process ended by itself", (*Evidence).checkAlive},
		{"felt", "faults were done, and in a run of two rounds of them every kind", (*Evidence).checkFelt},
	}
}

// Complete returns [All], and the check that needs a complete history: one with every call that
// anybody has made for its resources.
func Complete() []Check {
	return append(All(), Check{"refusals", "a call was refused only if somebody else had the resource or was taking it", (*Evidence).checkRefusals})
}

// Judge runs the checks, and writes summary.json and summary.html to the run's directory.
func (e *Evidence) Judge(checks []Check) (*Summary, error) {
	e.measure()
	var verdicts []Verdict
	for _, c := range checks {
		v := Verdict{Name: c.Name, Claim: c.Claim}
		err := c.Test(e)
		if why, ok := errors.AsType[NotLookedAt](err); ok {
			v.NotLookedAt = string(why)
		} else if err != nil {
			v.Broken, v.err = err.Error(), err
		}
		verdicts = append(verdicts, v)
	}
	s := e.sum
	s.Checks, s.Kept = verdicts, !slices.ContainsFunc(verdicts, func(v Verdict) bool { return v.err != nil })
	return &s, errors.Join(writeJSON(filepath.Join(e.Dir, "summary.json"), s), writePage(filepath.Join(e.Dir, "summary.html"), &s, e.History))
}

// ofLocks keeps a test from passing on a history without locks.
func ofLocks(test func(*Evidence) error) func(*Evidence) error {
	return func(e *Evidence) error {
		if e.sum.Acquired == 0 {
			return NotLookedAt("the workload recorded no lock")
		}
		return test(e)
	}
}

// ofOurs keeps a test from holding another library to a promise that it does not make.
func ofOurs(test func(*Evidence) error) func(*Evidence) error {
	return func(e *Evidence) error {
		if e.Foreign {
			return NotLookedAt("this library does not promise it")
		}
		return test(e)
	}
}

func (e *Evidence) checkHonest() error {
	return e.History.CheckHonest(e.Slack, redlocktest.WithCauseWindow(e.TTL+e.Recovery))
}

func (e *Evidence) checkBack() error {
	if e.Aborted != "" {
		return NotLookedAt("a fault was aborted, and never mended")
	}
	if e.NotBack != "" {
		return errors.New(e.NotBack)
	}
	return nil
}

// checkCalm returns an error for each loss that was not agreed upon.
func (e *Evidence) checkCalm() error {
	if !e.Calm {
		return NotLookedAt("the run had faults")
	}
	var errs []error
	for _, rec := range lossesOf(e.Records) {
		errs = append(errs, fmt.Errorf("%s lost %v at %v: %s", rec.Client, rec.Resources, rec.At, rec.Text))
	}
	return errors.Join(errs...)
}

// agreed returns whether a loss is the end that was agreed upon when the lock was taken.
func agreed(rec redlocktest.Record) bool {
	return rec.Text == redlocktest.LeaseEnded || rec.Text == redlocktest.MaxHoldReached
}
