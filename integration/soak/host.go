package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"

	"github.com/redlock/redlock/integration/nemesis"
)

// host replaces a testing.TB outside a test. The servers that it starts end with [host.end]. If a call would end a
// test, host panics with a [nemesis.Failure] instead. The nemesis then reports that the fault could not be caused.
type host struct {
	testing.TB // nil: only the methods below are called

	mu       sync.Mutex // guards the fields below
	cleanups []func()
	failed   []string
}

func (h *host) Helper()                   {}
func (h *host) Name() string              { return "soak" }
func (h *host) Logf(string, ...any)       {}
func (h *host) Failed() bool              { return false }
func (h *host) Fatalf(f string, a ...any) { panic(nemesis.Failure(fmt.Sprintf(f, a...))) }
func (h *host) Fatal(a ...any)            { panic(nemesis.Failure(fmt.Sprint(a...))) }
func (h *host) Skipf(f string, a ...any)  { h.Fatalf(f, a...) }

func (h *host) Errorf(f string, a ...any) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.failed = append(h.failed, fmt.Sprintf(f, a...))
}

func (h *host) Cleanup(f func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.cleanups = append(h.cleanups, f)
}

func (h *host) TempDir() string {
	dir, err := os.MkdirTemp("", "redlock-soak-")
	if err != nil {
		h.Fatalf("%v", err)
	}
	h.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

// end ends everything that was started, and returns the errors of doing so.
func (h *host) end() error {
	var errs []error
	for _, f := range slices.Backward(h.cleanups) {
		errs = append(errs, nemesis.Attempt(func() error { f(); return nil })) // the others run even if one fails
	}
	h.cleanups = nil
	for _, text := range h.failed {
		errs = append(errs, errors.New(text))
	}
	return errors.Join(errs...)
}
