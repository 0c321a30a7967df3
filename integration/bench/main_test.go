package bench

import (
	"flag"
	"log/slog"
	"os"
	"testing"
)

// TestMain runs the benchmarks, or the task of a process that one of them has started.
func TestMain(m *testing.M) {
	flag.Parse()
	if !testing.Verbose() { // pools with default settings log their warnings there
		slog.SetDefault(slog.New(slog.DiscardHandler))
	}
	if c := os.Getenv(contenderEnv); c != "" {
		contenderMain(c)
		os.Exit(0)
	}
	os.Exit(m.Run())
}
