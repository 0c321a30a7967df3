package clitest

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// EmptyNodes starts nodes that have lost their data, so that nobody can tell them from new ones.
func EmptyNodes(t *testing.T, n int) *redlocktest.Nodes {
	t.Helper()
	ns := redlocktest.Start(t, n)
	for _, node := range ns.All() {
		node.FlushAll()
	}
	return ns
}

// SetAll sets a key on every node.
func SetAll(ns *redlocktest.Nodes, key, value string, ttl time.Duration) {
	for _, n := range ns.All() {
		n.Set(key, value, ttl)
	}
}

// List returns the value of --nodes.
func List(ns *redlocktest.Nodes) string { return strings.Join(ns.URLs(), ",") }

// RunTrue returns the arguments of redlock run for a command that does nothing.
func RunTrue(keysAndFlags string) []string { return strings.Fields("run " + keysAndFlags + " -- true") }

// WriteScript writes a program while nothing is forked: a child that another test starts at that moment would inherit the
// open file, and until it has become its own program nobody could run this one ("text file busy").
func WriteScript(t *testing.T, path, text string) {
	t.Helper()
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	require.NoError(t, os.WriteFile(path, []byte(text), 0o755))
}

// TempFile writes lines to a new file, and returns its path.
func TempFile(t *testing.T, lines ...string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o600))
	return path
}

func ReadFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(text)
}
