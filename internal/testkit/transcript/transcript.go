// Package transcript tests the Lua scripts against text files, on any server. A file has cases, and
// each begins on an empty server:
//
//	== a release offers the key to the first waiter
//	SET a mine PX 10000
//	SUBSCRIBE redlock:turn:@ann
//	acquire a hers place=T1@ann -> [1 10s mine]
//	    redlock:queue:a = {T1@ann} 600s
//	release a mine -> 0 released
//	    a = T1@ann 0.2s; redlock:queue:a is gone; redlock:turn:@ann hears "@ann  a"
//
// A line in capitals is a Redis command that sets the scene. Other lines are requests, see
// [Session.Do]. The arrow has the reply, and the indented line has every change of a value or an
// expiry, and every message: without it, the request has written nothing. #700 is short for a fence
// of 16 digits, and T1 to T9 for times in microseconds.
//
// To add a case, write its commands and requests, run go test ./internal/protocol -rewrite, and
// read the diff.
package transcript

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/testkit/timing"
)

// Server calls play with a client of a server that play may flush.
type Server func(t *testing.T, play func(*testing.T, *redis.Client))

var (
	step     = regexp.MustCompile(`(?m)^[A-Za-z].*(\n[+ ].*)*`)
	recorded = regexp.MustCompile(` -> .*|\n .*`)
	stray    = regexp.MustCompile(`(?m)^[^#\n].*`)
	seconds  = regexp.MustCompile(`\b[\d.]+s\b`)
)

// Run checks the transcripts in dir, with a subtest for each file and case. Each case is played in
// each [Form].
func Run(t *testing.T, dir string, on Server) {
	eachFile(t, dir, func(t *testing.T, _ string, cases []string) {
		for _, text := range cases[1:] {
			name, body, _ := strings.Cut(text, "\n")
			t.Run(name, func(t *testing.T) {
				on(t, func(t *testing.T, c *redis.Client) {
					want := step.FindAllString(body, -1)
					require.Empty(t, stray.FindString(step.ReplaceAllString(body, "")), "a line is neither a comment nor part of a step")
					require.Regexp(t, `(?m)^[a-z]`, body, "the case has no request")
					for _, form := range Forms {
						got := play(t, c, c, want, form)
						for i := range want {
							if !matches(want[i], got.steps[i], got.took) {
								t.Fatalf("step %d (%s)\nwant %s\ngot  %s", i+1, form, want[i], got.steps[i])
							}
						}
					}
				})
			})
		}
	})
}

// Rewrite records the transcripts in dir anew. The server's clock must stand still.
func Rewrite(t *testing.T, dir string, on Server) {
	eachFile(t, dir, func(t *testing.T, file string, cases []string) {
		for i := 1; i < len(cases); i++ {
			on(t, func(t *testing.T, c *redis.Client) {
				s := NewSession(t, c)
				defer s.Close()
				name, body, _ := strings.Cut(cases[i], "\n")
				cases[i] = name + "\n" + step.ReplaceAllStringFunc(body, s.replay)
			})
		}
		require.NoError(t, os.WriteFile(file, []byte(strings.Join(cases, caseMark)), 0o644))
	})
}

const caseMark = "\n== "

// eachFile runs a subtest for each transcript. cases[0] is the comment that opens the file.
func eachFile(t *testing.T, dir string, test func(t *testing.T, file string, cases []string)) {
	files, _ := filepath.Glob(filepath.Join(dir, "*.txt"))
	require.NotEmpty(t, files, "no transcripts in %s", dir)
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		cases := strings.Split(string(text), caseMark)
		require.NotRegexp(t, step, cases[0], "%s must open with a comment, and then a case", file)
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) { test(t, file, cases) })
	}
}

// played is a case as a server has answered it.
type played struct {
	steps     []string
	took      time.Duration
	shortcuts int    // see Session
	guard     string // the field that the steps do not show
}

// play makes the steps, and has caller call the scripts. A real server's clock runs on while a busy
// machine holds the test up. Such a play is discarded unread: only the clock decides that, never a
// result.
func play(t *testing.T, c, caller *redis.Client, steps []string, form Form) played {
	for range 100 {
		s := NewSession(t, c)
		s.Caller, s.Form = caller, form
		var got played
		for _, text := range steps {
			got.steps = append(got.steps, s.replay(text))
		}
		got.shortcuts, got.guard = s.shortcuts, c.HGet(t.Context(), stateKey, protocol.GuardField).Val()
		s.Close()
		if got.took = time.Since(s.began); !s.stalled && got.took < newExpiry {
			return got
		}
	}
	timing.Sensitive(t).Fatal("the machine is too busy to read an offer before it expires")
	return played{}
}

// replay makes a step of a transcript, and returns its text with the present results.
func (s *Session) replay(text string) string {
	if text[0] <= 'Z' {
		s.command(words(text))
		return text
	}
	requests := strings.Split(recorded.ReplaceAllString(text, ""), "\n+ ")
	replies, changes := s.Do(requests...)
	for i := range requests {
		requests[i] += " -> " + replies[i]
	}
	return strings.TrimSpace(strings.Join(requests, "\n+ ") + "\n    " + strings.Join(changes, "; "))
}

// matches compares two steps. Their durations may differ by the time that has passed, so in virtual
// time they must be equal.
func matches(want, got string, passed time.Duration) bool {
	if passed > 0 {
		passed += 2 * time.Millisecond // servers round
	}
	return slices.Equal(seconds.Split(want, -1), seconds.Split(got, -1)) &&
		slices.EqualFunc(seconds.FindAllString(want, -1), seconds.FindAllString(got, -1), func(a, b string) bool {
			x, _ := time.ParseDuration(a)
			y, _ := time.ParseDuration(b)
			return (x - y).Abs() <= passed
		})
}
