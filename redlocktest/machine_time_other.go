//go:build !linux

package redlocktest

import "time"

// machineTime returns the wall clock, because this system has no other clock that all processes
// share. If somebody sets the clock during a test, its history is wrong.
func machineTime() time.Duration { return time.Duration(time.Now().UnixNano()) }
