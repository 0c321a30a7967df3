package mutants

import (
	"os"
	"regexp"
	"strconv"
	"strings"
)

// output is what a test binary prints with -test.v and -test.fullpath.
type output string

var (
	// message matches what one call of t.Error, t.Fatal or t.Log prints: file, line and text. A
	// panic's text is not indented so.
	message = regexp.MustCompile(`(?m)^    (\S.*?\.go):(\d+): (.*(?:\n {8}.*)*)`)
	logCall = regexp.MustCompile(`\.(Log|Skip)f?\(`)
	// testName is the line in which testify repeats the test's name, whichever assertion failed.
	testName = regexp.MustCompile(`\n\s+Test: .*`)
)

// has returns whether the test ended with the verdict, PASS or FAIL.
func (o output) has(verdict, test string) bool {
	return strings.Contains(string(o), "--- "+verdict+": "+printed(test)+" (")
}

// failures returns each failed assertion: its line of source code, and its message.
func (o output) failures() (all []string) {
	for _, m := range message.FindAllStringSubmatch(string(o), -1) {
		if code := sourceLine(m[1], m[2]); !logCall.MatchString(code) {
			all = append(all, code+"\n"+testName.ReplaceAllString(m[3], ""))
		}
	}
	return all
}

// sourceLine returns a line of a file; "" if it cannot be read.
func sourceLine(file, number string) string {
	text, _ := os.ReadFile(file)
	lines := strings.Split(string(text), "\n")
	if n, _ := strconv.Atoi(number); n >= 1 && n <= len(lines) {
		return strings.TrimSpace(lines[n-1])
	}
	return ""
}

// printed returns a test's name as package testing spells it.
func printed(test string) string { return strings.ReplaceAll(test, " ", "_") }
