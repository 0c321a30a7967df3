package txscope

import (
	"runtime"
	"slices"
)

// A lock call with an unrelated ctx has only its goroutine in common with its transaction, and Go
// has no goroutine-local storage. So Run writes a number into the call stack, as one frame for each
// binary digit, and the lock call reads it back. The goroutine's ID would do, too, but only
// runtime.Stack tells it, which formats the whole stack.

// callNumbered calls fn so that stackNumber returns n in it.
func callNumbered(n int, fn func() error) error {
	switch {
	case n == 0:
		return fn()
	case n%2 == 0:
		return digit0(n/2, fn)
	}
	return digit1(n/2, fn)
}

//go:noinline
func digit0(rest int, fn func() error) error { return callNumbered(rest, fn) }

//go:noinline
func digit1(rest int, fn func() error) error { return callNumbered(rest, fn) }

var digit0PC, digit1PC = frameOf(digit0), frameOf(digit1)

// frameOf returns the program counter by which a digit appears in a stack.
func frameOf(digit func(int, func() error) error) uintptr {
	var pc [1]uintptr
	_ = digit(0, func() error {
		runtime.Callers(3, pc[:]) // skips Callers, this function and callNumbered
		return nil
	})
	return pc[0]
}

// stackNumber returns the number of the callNumbered that this goroutine is in; 0 if there is none.
func stackNumber() (n int) {
	stack := make([]uintptr, 128)
	depth := runtime.Callers(2, stack)
	for depth == len(stack) {
		stack = make([]uintptr, 4*depth)
		depth = runtime.Callers(2, stack)
	}
	if !slices.Contains(stack[:depth], digit1PC) {
		return 0 // the usual case, in which no function has to be looked up
	}
	for _, pc := range stack[:depth] { // the innermost digit is the most significant
		switch {
		case pc == digit0PC:
			n = 2 * n
		case pc == digit1PC:
			n = 2*n + 1
		case isUnwinding(pc):
			return n
		}
	}
	return n
}

// isUnwinding returns whether a frame calls deferred functions for a panic or Goexit. The frames
// beyond it are still on the stack, although their transaction may have ended.
func isUnwinding(pc uintptr) bool {
	name := runtime.FuncForPC(pc - 1).Name()
	return name == "runtime.gopanic" || name == "runtime.Goexit"
}
