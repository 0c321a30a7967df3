// Package site names lines of code, for warnings about a program that uses the library.
package site

import (
	"iter"
	"runtime"
	"strconv"
	"strings"
)

// Line is a line of code; cheap to note, and only looked up where it is shown.
type Line uintptr

// Caller is the line that called the function which called Caller, or, for up above 0, a function so many calls above that.
func Caller(up int) Line {
	var at [1]uintptr
	runtime.Callers(3+up, at[:])
	return Line(at[0])
}

// String is its file and number.
func (l Line) String() string {
	f, _ := runtime.CallersFrames([]uintptr{uintptr(l)}).Next()
	return text(f)
}

func text(f runtime.Frame) string { return f.File + ":" + strconv.Itoa(f.Line) }

// Outside is the innermost line on this goroutine's stack that is not in the package with this import path.
func Outside(pkg string) string {
	for f := range frames() {
		if !strings.HasPrefix(f.Function, pkg+".") {
			return text(f)
		}
	}
	return ""
}

// Within returns whether this goroutine is in a call of the function with this full name.
func Within(function string) bool {
	for f := range frames() {
		if f.Function == function {
			return true
		}
	}
	return false
}

// frames has the whole stack of this goroutine, from the caller of its caller outwards.
func frames() iter.Seq[runtime.Frame] {
	calls := make([]uintptr, 64)
	n := runtime.Callers(3, calls)
	for n == len(calls) {
		calls = make([]uintptr, 2*n)
		n = runtime.Callers(3, calls)
	}
	return func(yield func(runtime.Frame) bool) {
		for stack := runtime.CallersFrames(calls[:n]); ; {
			if f, more := stack.Next(); !yield(f) || !more {
				return
			}
		}
	}
}

// OfPanic is where the panic began that a deferred function has just recovered; to be called by that, or by what it calls.
func OfPanic() string {
	panicked := false
	for f := range frames() {
		if panicked && !strings.HasPrefix(f.Function, "runtime.") {
			return text(f)
		}
		panicked = panicked || f.Function == "runtime.gopanic"
	}
	return ""
}
