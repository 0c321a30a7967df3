package run

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestABatchFileInTheCurrentDirectoryGetsAdviceThatWorks(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("PATH", ".")
	require.NoError(t, os.WriteFile("job.bat", []byte("@exit 0\r\n"), 0o600))
	_, err := findCommand([]string{"job.bat"})
	require.ErrorContains(t, err, `write .\job.bat`)
	_, err = findCommand([]string{`.\job.bat`})
	require.NoError(t, err)
}
