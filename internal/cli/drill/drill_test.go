package drill

import (
	"io"
	"testing"

	"github.com/redlock/redlock/internal/cli"
	"github.com/stretchr/testify/require"
)

func TestHelpDoesNotSayThatNodesComeFromTheEnvironment(t *testing.T) {
	require.NotContains(t, newDrill(io.Discard, nil, nil).Flag("nodes").Usage, cli.EnvNodes)
}
