package run

import (
	"runtime"
	"strings"
	"testing"

	"github.com/redlock/redlock/internal/cli"
	"github.com/stretchr/testify/require"
)

func TestAMessageNamesFewProcesses(t *testing.T) {
	for names, want := range map[string]string{
		"":              "process group 7",
		"a b c d e":     "a, b, c, d, e",
		"a b c d e f g": "a, b, c, d, e and 2 more",
	} {
		require.Equal(t, want, nameProcesses(strings.Fields(names), 7))
	}
}

func TestWaitChildrenIsRefusedWhereItCannotWork(t *testing.T) {
	f := flags{ttl: cli.DefaultTTL, leftoverRule: awaitLeftovers}
	if seesChildren {
		require.NoError(t, f.check())
	} else {
		require.ErrorContains(t, f.check(), "--wait-children does not work on "+runtime.GOOS)
	}
}
