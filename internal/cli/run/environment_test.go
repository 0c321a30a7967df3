package run

import (
	"strings"
	"testing"

	"github.com/redlock/redlock/internal/cli"
	"github.com/stretchr/testify/require"
)

func TestOnlyTheInnermostLocksAreRemembered(t *testing.T) {
	t.Setenv(cli.EnvOuter, "")
	require.Equal(t, "one", outerLocks("one"))
	t.Setenv(cli.EnvOuter, "one")
	require.Equal(t, "two\none", outerLocks("two"))
	t.Setenv(cli.EnvOuter, strings.Repeat("x\n", 100)+"x")
	require.Equal(t, "new"+strings.Repeat("\nx", maxOuter-1), outerLocks("new"))
}
