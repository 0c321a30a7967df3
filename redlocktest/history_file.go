package redlocktest

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"sync"
)

// historyFile is a history's file, with one JSON object on each line.
type historyFile struct {
	path string   // set by OpenHistory, then read-only
	out  *os.File // the same

	mu  sync.Mutex // guards err
	err error      // the first write that failed
}

// OpenHistory opens the file at path, and creates it if it is missing. New records are added at its
// end. Several processes of one machine may use the same file at the same time, each through its
// own History. If a process is killed, its records are still in the file. The caller closes the
// history.
func OpenHistory(path string, opts ...HistoryOption) (*History, error) {
	out, err := os.OpenFile(path, historyAccess|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		return nil, fmt.Errorf("redlocktest: opening a history: %w", err)
	}
	h := NewHistory(opts...)
	h.file = &historyFile{path: path, out: out}
	return h, nil
}

// Close closes the file. It returns the error of the first record that could not be written. For a
// history in memory, it does nothing.
func (h *History) Close() error {
	if h.file == nil {
		return nil
	}
	err := h.file.out.Close()
	h.file.mu.Lock()
	defer h.file.mu.Unlock()
	return errors.Join(h.file.err, err)
}

func (f *historyFile) append(r Record) {
	line, err := json.Marshal(r)
	if err == nil {
		err = appendLine(f.out, append(line, '\n'))
	}
	if err == nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.err == nil {
		f.err = fmt.Errorf("redlocktest: recording: %w", err)
	}
}

// read reads the file as it is now.
func (f *historyFile) read() (*History, error) {
	f.mu.Lock()
	err := f.err
	f.mu.Unlock()
	if err != nil {
		return nil, err
	}
	return ReadHistory(f.path)
}
