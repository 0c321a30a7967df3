// Package minitest starts and closes a miniredis safely.
//
// The Close of miniredis clears its server field before it waits for running commands, and an INFO
// that reads the field then panics. Closing the pool first does not help: its last INFO may still
// be in the socket. So tests use this package in place of miniredis.RunT and Close. Users need not:
// the hook of redlocktest.InitMiniredis answers the pool's INFO, and a best-effort pool names a
// section.
package minitest

import (
	"testing"

	"github.com/alicebob/miniredis/v2"
)

// Run starts a miniredis, and closes it when the test ends.
func Run(t testing.TB) *miniredis.Miniredis {
	m := miniredis.RunT(t)
	t.Cleanup(func() { Close(m) })
	return m
}

// Close closes m once its running commands have ended. It does nothing if m is closed.
func Close(m *miniredis.Miniredis) {
	if server := m.Server(); server != nil {
		server.Close()
	}
	m.Close()
}
