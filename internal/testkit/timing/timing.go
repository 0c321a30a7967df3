// Package timing marks the assertions of real-time tests that a busy machine can fail:
//
//	assert.Less(timing.Sensitive(t), took, time.Second)
//
// Under go test a marked failure is an ordinary one. The runner in integration/runner tries a test
// once more if all its failures were marked. So mark only that something was late, or that a
// scenario could not be set up in time. Never mark a safety property: two owners, a fence that
// fell, a lock that is valid after its deadline, a vote that came too early.
package timing

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
)

// ReportEnv is set by the runner alone, for a test's first try. It names a file.
//
// The output of a test does not tell a failure from a log line. So in a first try a marked failure
// adds the test's name to this file and does not fail the test. Whatever still fails is unmarked,
// even in a later cleanup.
const ReportEnv = "REDLOCK_TEST_TIMING_REPORT"

// aborted has the names of the tests that a marked failure has ended, as keys.
var aborted sync.Map

// Sensitive returns t with its failures marked as a matter of timing. Where the test can go on,
// prefer assert and Errorf to require and Fatalf: the safety checks that follow then see the slow
// run, too.
func Sensitive(t testing.TB) testing.TB { return sensitive{t} }

// slowNode matches the reasons of a node that has not answered in time.
var slowNode = regexp.MustCompile(`no answer (within|yet)|no connection within`)

// IfSlow is Sensitive if the message of a call that has failed says that nodes were too slow.
// Otherwise it returns t.
func IfSlow(t testing.TB, message string) testing.TB {
	if slowNode.MatchString(message) {
		return Sensitive(t)
	}
	return t
}

// Completed returns whether t and its subtests have run to their end, with no failure other than
// marked ones. It is for cleanups that check what only such a test leaves in order.
func Completed(t testing.TB) bool {
	for name := range aborted.Range {
		if strings.HasPrefix(name.(string)+"/", t.Name()+"/") {
			return false
		}
	}
	return !t.Failed() && !t.Skipped()
}

type sensitive struct{ testing.TB }

func (s sensitive) Fail() {
	if !s.report() {
		s.TB.Fail()
	}
}

func (s sensitive) FailNow() {
	if !s.report() {
		s.TB.FailNow()
	}
	aborted.Store(s.Name(), nil)
	s.SkipNow()
}

func (s sensitive) Error(args ...any) {
	s.Helper()
	s.Errorf("%s", fmt.Sprintln(args...))
}

func (s sensitive) Errorf(format string, args ...any) {
	s.Helper()
	s.Logf("timing: "+format, args...)
	s.Fail()
}

func (s sensitive) Fatal(args ...any) {
	s.Helper()
	s.Error(args...)
	s.FailNow()
}

func (s sensitive) Fatalf(format string, args ...any) {
	s.Helper()
	s.Errorf(format, args...)
	s.FailNow()
}

// report hands the failure to the runner. It returns false if there is none to take it.
func (s sensitive) report() bool {
	f, err := os.OpenFile(os.Getenv(ReportEnv), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return false
	}
	_, err = fmt.Fprintln(f, s.Name())
	return errors.Join(err, f.Close()) == nil
}
