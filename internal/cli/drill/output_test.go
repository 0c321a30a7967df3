package drill

import (
	"os"
	"strings"
	"testing"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/stretchr/testify/require"
)

func TestACommandsOutputLosesOnlyTheNodesPasswords(t *testing.T) {
	nodes := cli.Nodes{List: cli.NodeList{URLs: []string{"redis://u:s3cret-value@a:1", "redis://lone-word@b:1"}}}
	read := func(output string) string {
		f, err := os.Open(clitest.TempFile(t, output))
		require.NoError(t, err)
		defer f.Close()
		return readOutput(f, nodes.RedactOutput)
	}
	require.Equal(t, "+ login *** ***", read("+ login s3cret-value lone-word\n"))
	require.NotContains(t, read("s3cret-value"+strings.Repeat(".", 1994)), "value", "at the cut")
	const ordinary = "+ ssh -p 22 a\nfailed to refresh token: connection refused"
	require.Equal(t, ordinary, read(ordinary))
}
