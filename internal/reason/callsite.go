package reason

import (
	"iter"
	"runtime"
	"strconv"
	"strings"
)

// CallSite is a line of code, for warnings about a program that uses the library. It is cheap to
// note, and only looked up where it is shown.
type CallSite uintptr

// Caller is the line that called the function which called Caller, or, for up above 0, a function
// so many calls above that.
func Caller(up int) CallSite {
	var at [1]uintptr
	runtime.Callers(3+up, at[:])
	return CallSite(at[0])
}

// String is its file and number.
func (l CallSite) String() string {
	f, _ := runtime.CallersFrames([]uintptr{uintptr(l)}).Next()
	return fileAndLine(f)
}

func fileAndLine(f runtime.Frame) string { return f.File + ":" + strconv.Itoa(f.Line) }

// CallerOutside is the innermost line on this goroutine's stack that is not in the package with
// this import path.
func CallerOutside(pkg string) string {
	for f := range frames() {
		if !strings.HasPrefix(f.Function, pkg+".") {
			return fileAndLine(f)
		}
	}
	return ""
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

// PanicSite is where the panic began that a deferred function has just recovered; to be called by
// that, or by what it calls.
func PanicSite() string {
	panicked := false
	for f := range frames() {
		if panicked && !strings.HasPrefix(f.Function, "runtime.") {
			return fileAndLine(f)
		}
		panicked = panicked || f.Function == "runtime.gopanic"
	}
	return ""
}
