package redlocktest

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"sync"
)

// Error replies of a real Redis, for [Node.Fail].
const (
	OOM        = "OOM command not allowed when used memory > 'maxmemory'."
	MISCONF    = "MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to disk. Commands that may modify the data set are disabled, because this instance is configured to report errors during writes if RDB snapshotting fails (stop-writes-on-bgsave-error option). Please check the Redis logs for details about the RDB error."
	READONLY   = "READONLY You can't write against a read only replica."
	NOREPLICAS = "NOREPLICAS Not enough good replicas to write."
	LOADING    = "LOADING Redis is loading the dataset in memory"
	BUSY       = "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE."
	NOPERM     = "NOPERM User default has no permissions to run this command"
)

// setup has the commands that set up a connection. Faults for "all" commands do not include them.
// Otherwise there would be no connection on which the fault could show.
var setup = map[string]bool{"HELLO": true, "AUTH": true, "CLIENT": true, "SELECT": true}

// The kinds of a replyRule.
const (
	noFault = iota
	cutConnection
	neverReply
	runTwice
)

// faults are a node's faults and counters of commands. They stay over its restarts.
type faults struct {
	mu         sync.Mutex        // guards the fields below; nothing is called under it
	failures   map[string]string // errors by command; "": all commands
	replyRules []replyRule
	info       map[string]string
	counts     map[string]int64 // executed commands; "": their sum
	counted    chan struct{}    // closed at the next command; nil if nobody waits
}

// replyRule is a fault for the next replies or requests of some commands.
type replyRule struct {
	remaining int
	kind      int
	commands  map[string]bool // empty: all except those in setup
}

func newFaults() *faults {
	return &faults{failures: map[string]string{}, info: map[string]string{}, counts: map[string]int64{}}
}

// fail sets the error for the given commands, or for all. An empty error ends the fault.
func (f *faults) fail(reply string, commands []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(commands) == 0 {
		commands = []string{""}
		if reply == "" {
			clear(f.failures)
		}
	}
	for _, c := range commands {
		if c = strings.ToUpper(c); reply == "" {
			delete(f.failures, c)
		} else {
			f.failures[c] = reply
		}
	}
}

// failure returns the error that cmd must answer, or "". If all is false, faults for all commands
// do not count.
func (f *faults) failure(cmd string, all bool) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	if reply, ok := f.failures[cmd]; ok {
		return reply
	}
	if all && !setup[cmd] {
		return f.failures[""]
	}
	return ""
}

// addReplyRule adds a fault for the next n replies of the given commands. If n is 0, it removes all
// faults of that kind.
func (f *faults) addReplyRule(how, n int, commands []string) {
	rule := replyRule{remaining: n, kind: how, commands: map[string]bool{}}
	for _, c := range commands {
		rule.commands[strings.ToUpper(c)] = true
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	// A new rule replaces the one for the same commands, so the list stays short.
	kept := f.replyRules[:0]
	for _, d := range f.replyRules {
		if d.kind != how || n > 0 && !maps.Equal(d.commands, rule.commands) {
			kept = append(kept, d)
		}
	}
	f.replyRules = kept
	if n > 0 {
		f.replyRules = append(f.replyRules, rule)
	}
}

// nextDrop returns what must happen to the reply of cmd, and counts that.
func (f *faults) nextDrop(cmd string) int {
	return f.nextRule(cmd, func(how int) bool { return how != runTwice })
}

// nextReplay returns whether cmd must be executed twice, and counts that.
func (f *faults) nextReplay(cmd string) bool {
	return f.nextRule(cmd, func(how int) bool { return how == runTwice }) == runTwice
}

func (f *faults) nextRule(cmd string, wanted func(how int) bool) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range f.replyRules {
		d := &f.replyRules[i]
		if d.remaining > 0 && wanted(d.kind) && (d.commands[cmd] || len(d.commands) == 0 && !setup[cmd]) {
			d.remaining--
			return d.kind
		}
	}
	return noFault
}

func (f *faults) setInfo(field, value string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.info[field] = value
}

func (f *faults) infoFields() map[string]string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return maps.Clone(f.info)
}

// count counts an executed command.
func (f *faults) count(cmd string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.counts[cmd]++
	f.counts[""]++
	if f.counted != nil {
		close(f.counted)
		f.counted = nil
	}
}

func (f *faults) requests(cmd string) int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.counts[strings.ToUpper(cmd)]
}

// wait returns once cmd was executed n times in all, or when ctx ends.
func (f *faults) wait(ctx context.Context, cmd string, n int64) error {
	cmd = strings.ToUpper(cmd)
	for {
		f.mu.Lock()
		got := f.counts[cmd]
		if f.counted == nil {
			f.counted = make(chan struct{})
		}
		counted := f.counted
		f.mu.Unlock()
		if got >= n {
			return nil
		}
		select {
		case <-counted:
		case <-ctx.Done():
			return fmt.Errorf("redlocktest: %d of %d requests %q: %w", got, n, cmd, context.Cause(ctx))
		}
	}
}
