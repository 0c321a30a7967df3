package redlocktest

import (
	"cmp"
	"slices"
	"sync"
	"time"

	clocks "github.com/redlock/redlock/internal/clock"
)

// History records what happens in a test, so that it can be checked afterwards. Any number of
// goroutines may use it.
//
// [NewHistory] makes one in memory. One from [OpenHistory] writes to a file, which other processes
// may share. Its methods read the file, so they include the records of the others.
type History struct {
	clock func() time.Duration // this group is set when the history is made, then read-only
	file  *historyFile         // nil: in memory
	// merged means that the records are from several files, so the order of simultaneous ones is
	// not known.
	merged bool

	mu      sync.Mutex // guards the fields below
	records []Record
	torn    int // skipped lines, see tornLines
}

// HistoryOption configures a [History].
type HistoryOption func(*History)

// WithClock sets the history's clock. The default is a clock that all processes of the machine
// share. It runs on while a process is frozen or the machine is suspended. On Linux and macOS,
// nobody can set it. In virtual time (testing/synctest), use
//
//	start := time.Now()
//	h := redlocktest.NewHistory(redlocktest.WithClock(func() time.Duration { return time.Since(start) }))
func WithClock(now func() time.Duration) HistoryOption {
	return func(h *History) { h.clock = now }
}

// NewHistory makes an empty history in memory.
func NewHistory(opts ...HistoryOption) *History {
	h := &History{clock: clocks.Machine}
	for _, o := range opts {
		o(h)
	}
	return h
}

// Now returns the time on the history's clock.
func (h *History) Now() time.Duration { return h.clock() }

// Add records r. If At is zero, Add sets it to now. If the history has a file, r is written when
// Add returns. If that fails, all checks return the error.
func (h *History) Add(r Record) {
	if r.At == 0 {
		r.At = h.Now()
	}
	if h.file != nil {
		h.file.append(r)
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.records = append(h.records, r)
}

// Records returns all records in the order of At. Records with the same At are in the order in
// which they were added. If the file cannot be read, it returns none, and [History.Err] has the
// reason.
func (h *History) Records() []Record {
	all, _ := h.load()
	return all
}

// Err returns why the history's file cannot be written or read. Every check returns that error,
// too.
func (h *History) Err() error {
	_, err := h.load()
	return err
}

// tornLines returns how many lines were skipped because their writer was killed in the middle of
// the line.
func (h *History) tornLines() int {
	if h.file != nil {
		read, err := h.file.read()
		if err != nil {
			return 0
		}
		h = read
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.torn
}

// load returns what Records returns, and the error.
func (h *History) load() ([]Record, error) {
	if h.file != nil {
		read, err := h.file.read()
		if err != nil {
			return nil, err
		}
		h = read
	}
	h.mu.Lock()
	all := slices.Clone(h.records)
	h.mu.Unlock()
	slices.SortStableFunc(all, func(a, b Record) int { return cmp.Compare(a.At, b.At) })
	return all, nil
}
