package cli_test

import (
	"os"
	"testing"

	"github.com/redlock/redlock/internal/cli"
	"github.com/stretchr/testify/require"
)

func TestNobodyIsAskedThroughAPipeOrTheNullDevice(t *testing.T) {
	r, w, err := os.Pipe()
	require.NoError(t, err)
	null, err := os.Open(os.DevNull)
	require.NoError(t, err)
	for _, f := range []*os.File{r, w, null} {
		require.False(t, cli.CanAsk(f), f.Name())
		require.NoError(t, f.Close())
	}
}
