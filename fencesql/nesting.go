package fencesql

import (
	"context"
	"database/sql"
	"reflect"
	"runtime"
	"slices"

	"github.com/redlock/redlock"
)

// txKey marks the ctx of Tx's function. Its value is the innermost lock, so redlock.Outside leaves the Tx behind, too.
type txKey struct{}

// runInside calls the function of a Tx. isInside finds its mark in the ctx, and its frame on the stack.
func runInside(ctx context.Context, tx *sql.Tx, fn func(context.Context, *sql.Tx) error) error {
	return fn(context.WithValue(ctx, txKey{}, redlock.FromContext(ctx)), tx)
}

var runInsideName = runtime.FuncForPC(reflect.ValueOf(runInside).Pointer()).Name()

// isInside returns whether the caller has the ctx of a Tx's function, or runs in that function's goroutine.
//
// The ctx alone does not tell: a function that goes on with the outer ctx would wait for itself until the idle limit, and then commit the inner
// transaction without the outer one. Nor does an open Tx under the same lock: goroutines that share a lock, such as a leader's, may take turns.
func isInside(ctx context.Context) bool {
	outer, _ := ctx.Value(txKey{}).(*redlock.Lock)
	return slices.Contains(redlock.AllFromContext(ctx), outer) || isOnStack(runInsideName)
}

// isOnStack returns whether this goroutine is in a call of the function.
func isOnStack(function string) bool {
	calls := make([]uintptr, 64)
	n := runtime.Callers(0, calls)
	for n == len(calls) {
		calls = make([]uintptr, 2*n)
		n = runtime.Callers(0, calls)
	}
	for frames := runtime.CallersFrames(calls[:n]); ; {
		if frame, more := frames.Next(); frame.Function == function || !more {
			return frame.Function == function
		}
	}
}
