package locking

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redlock/redlock"
	. "github.com/redlock/redlock/integration/rig"
	"github.com/stretchr/testify/require"
)

// A holder is a separate process with one pool, so that a test can freeze it. It is this test
// binary, started again. It reads commands from its standard input, one per line, and answers each
// with a report.

const (
	holderEnv        = "REDLOCK_TEST_HOLDER" // the URLs, separated by spaces
	holderTTLEnv     = "REDLOCK_TEST_HOLDER_TTL"
	holderGuardEnv   = "REDLOCK_TEST_HOLDER_GUARD"   // the default if it is not set
	holderTimeoutEnv = "REDLOCK_TEST_HOLDER_TIMEOUT" // if not set, the longest that the TTL allows
)

// accuracy is the largest error of what Deadline returns.
const accuracy = 100 * time.Microsecond

func TestMain(m *testing.M) {
	if os.Getenv(holderEnv) != "" {
		holder()
		return
	}
	m.Run()
}

// report is a holder's state, and that of its lock.
type report struct {
	Held  bool   // the last try succeeded
	Token string // of that lock
	Fence uint64 // of that lock
	Err   string // of the last try, or the lock's
	Valid bool   // at the time of the report
	Wrote bool   // the store took the last write
	Stale bool   // the store refused it because of its fence

	Calls  int           // of Valid so far
	Wrong  time.Duration // the longest time after the deadline at which Valid was still true
	Frozen time.Duration // the longest time between two calls of Valid
	// Revived means that Valid was true after such a gap longer than the TTL, or after it had been
	// false.
	Revived bool
	Freed   time.Time     // when the release began
	Told    bool          // the loss of another lock was reported; nobody calls Valid on that one
	Late    time.Duration // how long after its deadline that was
}

// holder is the main function of a holder process.
func holder() {
	ttl, _ := time.ParseDuration(os.Getenv(holderTTLEnv))
	timeout, _ := time.ParseDuration(os.Getenv(holderTimeoutEnv))
	opts := []redlock.Option{redlock.WithTTL(ttl), redlock.WithNodeTimeout(cmp.Or(timeout, ttl/4)), redlock.WithFailover(0)}
	if guard, err := time.ParseDuration(os.Getenv(holderGuardEnv)); err == nil {
		opts = append(opts, redlock.WithRestartGuard(guard))
	}
	p, err := redlock.Open(strings.Fields(os.Getenv(holderEnv)), opts...)
	if err != nil {
		panic(err)
	}
	defer func() { _ = p.Close() }()
	w := watch{ttl: ttl}
	commands := bufio.NewScanner(os.Stdin)
	for commands.Scan() {
		words := strings.Fields(commands.Text())
		switch words[0] {
		case "warm":
			for Connect(p) != nil {
				time.Sleep(5 * time.Millisecond)
			}
		case "try":
			l, err := p.TryLock(bg, "a")
			told, _ := p.TryLock(bg, "told")
			w.begin(l, told, err)
		case "get": // as try, but a slow node does not fail it
			l, err := p.Lock(bg, "a")
			told, _ := p.Lock(bg, "told")
			w.begin(l, told, err)
		case "hold":
			l, err := p.Lock(bg, "a")
			w.begin(l, nil, err)
		case "free":
			w.free()
		case "queue": // the answer comes once the lock is acquired
			l, err := p.Lock(bg, "a", redlock.WithFair())
			w.begin(l, nil, err)
		case "write": // does not ask whether the lock is valid: the holder did that before
			w.write(words[1], words[2])
		case "own":
			w.own(p, words[1])
		}
		answer, _ := json.Marshal(w.report())
		fmt.Println(string(answer))
	}
}

// watch calls Valid all the time.
type watch struct {
	ttl time.Duration

	mu    sync.Mutex // guards the fields below
	l     *redlock.Lock
	r     report
	until time.Time
}

func (w *watch) begin(l, told *redlock.Lock, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.l, w.r = l, report{Held: err == nil}
	if err != nil {
		w.r.Err = err.Error()
		return
	}
	w.r.Token, w.r.Fence = l.Token(), l.Fence()
	w.until = Deadline(l, time.Time{})
	go w.look()
	if told != nil {
		go w.hear(told)
	}
}

// free gives the lock back; look keeps running.
func (w *watch) free() {
	freed := time.Now()
	err := w.l.Unlock(bg)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.r.Held, w.r.Freed = err != nil, freed
}

// look never returns: it ends with the process.
func (w *watch) look() {
	last := time.Now()
	wasFalse := false
	for ; ; time.Sleep(time.Millisecond) {
		asked := time.Now()
		valid := w.l.Valid()
		gap := asked.Sub(last)
		last = asked
		w.mu.Lock()
		if valid {
			w.until = Deadline(w.l, w.until)
			w.r.Wrong = max(w.r.Wrong, asked.Sub(w.until)-accuracy)
			w.r.Revived = w.r.Revived || wasFalse || gap > w.ttl
		}
		wasFalse = wasFalse || !valid
		w.r.Calls++
		w.r.Frozen = max(w.r.Frozen, gap)
		w.mu.Unlock()
	}
}

// hear waits for a loss. The deadline is read often enough not to miss a renewal.
func (w *watch) hear(l *redlock.Lock) {
	until := Deadline(l, time.Time{})
	for {
		select {
		case <-l.Lost():
			now := time.Now()
			w.mu.Lock()
			defer w.mu.Unlock()
			w.r.Told, w.r.Late = true, now.Sub(until)
			return
		case <-time.After(time.Millisecond):
			until = Deadline(l, until)
		}
	}
}

func (w *watch) report() report {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.l != nil {
		w.r.Valid = w.l.Valid()
		if err := w.l.Err(); err != nil {
			w.r.Err = err.Error()
		}
	}
	return w.r
}

// process is a holder, as seen by its test.
type process struct {
	t       *testing.T
	cmd     *exec.Cmd
	in      io.Writer
	answers chan report
}

// startHolder starts a holder on the given nodes and connects it to all of them. It is killed at
// the end of the test.
func startHolder(t *testing.T, r *Rig, urls []string, ttl time.Duration) *process {
	t.Helper()
	r.InitOnce()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), holderEnv+"="+strings.Join(urls, " "), holderTTLEnv+"="+ttl.String())
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	h := &process{t: t, cmd: cmd, in: in, answers: make(chan report)}
	var reading sync.WaitGroup
	reading.Go(func() { // ends with the process
		defer close(h.answers)
		for lines := bufio.NewScanner(out); lines.Scan(); {
			var answer report
			if err := json.Unmarshal(lines.Bytes(), &answer); err != nil {
				t.Errorf("the holder says %q", lines.Text())
				continue
			}
			h.answers <- answer
		}
	})
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		for range h.answers { // nobody asked for it
		}
		reading.Wait()
		_ = cmd.Wait()
	})
	h.ask("warm")
	return h
}

// kill is kill -9.
func (h *process) kill() {
	h.t.Helper()
	require.NoError(h.t, h.cmd.Process.Kill())
	for range h.answers { // until it has ended
	}
}

// tell sends a command; hear returns its answer.
func (h *process) tell(command string) {
	h.t.Helper()
	_, err := fmt.Fprintln(h.in, command)
	require.NoError(h.t, err)
}

func (h *process) hear() report {
	h.t.Helper()
	select {
	case r, ok := <-h.answers:
		require.True(h.t, ok, "the holder has ended")
		return r
	case <-time.After(Patience):
		h.t.Fatal("the holder does not answer")
		return report{}
	}
}

func (h *process) ask(command string) report {
	h.t.Helper()
	h.tell(command)
	return h.hear()
}

// freeze stops the holder and returns once it has stopped.
func (h *process) freeze() {
	h.t.Helper()
	h.stop()
	Eventually(h.t, "it stands still", func() error {
		state, err := exec.Command("ps", "-o", "state=", "-p", strconv.Itoa(h.cmd.Process.Pid)).Output()
		if err == nil && !strings.HasPrefix(string(state), "T") {
			err = fmt.Errorf("it is in state %s", state)
		}
		return err
	})
}

// stop is like freeze, but does not wait until the kernel has stopped the process.
func (h *process) stop() {
	if err := h.cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		h.t.Error(err)
	}
}

func (h *process) thaw() {
	if err := h.cmd.Process.Signal(syscall.SIGCONT); err != nil {
		h.t.Error(err)
	}
}
