package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/testkit/timing"
)

type verdict string

const (
	passed  verdict = "PASS"
	skipped verdict = "SKIP"
	failed  verdict = "FAIL" // also of a test that never ended
	late    verdict = "LATE" // all its failures were marked
)

// outcome is what came of one process.
type outcome struct {
	selection
	err      error              // a final failure
	verdicts map[string]verdict // by top-level test
	output   []line
	cpu      time.Duration // of the process, and of the children that it waited for
}

// line is a line of output, with the top-level test that printed it; "" if none did.
type line struct{ test, text string }

// firstTry runs a selection so that marked failures are reported to us, and only the others fail
// the process.
func (r *runner) firstTry(s selection) outcome {
	report, err := os.CreateTemp("", "redlock-timing-")
	if err != nil {
		return outcome{selection: s, err: err}
	}
	defer os.Remove(report.Name())
	defer report.Close()

	o := r.execute(s, report.Name())
	names, err := os.ReadFile(report.Name())
	o.err = cmp.Or(o.err, err)
	for name := range strings.FieldsSeq(string(names)) {
		test, _, _ := strings.Cut(name, "/")
		if _, ran := o.verdicts[test]; !ran {
			o.err = cmp.Or(o.err, fmt.Errorf("a timing failure of %s, which is no test", name))
		} else if o.verdicts[test] != failed {
			o.verdicts[test] = late
		}
	}
	return o
}

// secondTry runs one test of a selection. It has to pass: a skip would hide the first failure.
func (r *runner) secondTry(s selection, test string) outcome {
	o := r.execute(s.only(test), "")
	if o.verdicts[test] != passed {
		o.verdicts = map[string]verdict{test: failed}
		o.err = cmp.Or(o.err, errors.New("the test did not pass"))
	}
	return o
}

func (r *runner) execute(s selection, report string) outcome {
	o := outcome{selection: s, verdicts: map[string]verdict{}}
	dir, dirErr := filepath.Abs(s.dir)
	binary, err := filepath.Abs(filepath.Join(r.bin, filepath.Base(dir)+".test"))
	if o.err = cmp.Or(dirErr, err); o.err != nil {
		return o
	}
	cmd := exec.Command(binary, "-test.v", "-test.paniconexit0", "-test.timeout", r.timeout.String(), "-test.run", s.pattern,
		"-test.short="+strconv.FormatBool(r.short))
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), timing.ReportEnv+"="+report)
	cmd.WaitDelay = 10 * time.Second // a process that a test left behind may hold the pipe
	output, err := cmd.CombinedOutput()
	if cmd.ProcessState != nil {
		o.cpu = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	}
	text := string(output)
	o.read(text)
	switch {
	case err != nil:
		o.err = err
	case strings.Contains(text, "WARNING: DATA RACE"):
		o.err = errors.New("a data race in a process that a test started")
	case len(o.verdicts) == 0, strings.Contains(text, "testing: warning: no tests to run"):
		o.err = errors.New("it selects no test")
	case len(o.tests(failed)) > 0:
		o.err = errors.New("a test failed or never ended, though the exit code is 0")
	}
	return o
}

var (
	speaks = regexp.MustCompile(`^=== (RUN|CONT|NAME|PAUSE) +([^/\s]+)`)
	ends   = regexp.MustCompile(`--- (PASS|SKIP|FAIL): ([^/\s]+) \(`)
)

// read takes the output of -test.v.
func (o *outcome) read(output string) {
	var test string
	ended := false
	for text := range strings.Lines(output) {
		if m := speaks.FindStringSubmatch(text); m != nil {
			test, ended = m[2], false
			o.verdicts[test] = cmp.Or(o.verdicts[test], failed)
		} else if m := ends.FindStringSubmatch(text); m != nil && o.verdicts[m[2]] != "" {
			test, ended = m[2], true
			o.verdicts[test] = verdict(m[1])
		} else if ended && !strings.HasPrefix(text, " ") { // the verdicts of subtests are indented
			test = ""
		}
		o.output = append(o.output, line{test, strings.TrimSuffix(text, "\n")})
	}
}
