package cli_test

import (
	"os"
	"os/exec"
	"testing"

	"github.com/redlock/redlock/internal/cli"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/windows"
)

func TestAUserIsAskedInAConsole(t *testing.T) {
	const envInConsole = "REDLOCK_TEST_IN_CONSOLE"
	if os.Getenv(envInConsole) == "" { // this process may have none
		child := exec.Command(os.Args[0], "-test.run", t.Name())
		child.Env = append(os.Environ(), envInConsole+"=1", "REDLOCK_TEST_DESCENDANT=")
		child.SysProcAttr = &windows.SysProcAttr{CreationFlags: windows.CREATE_NO_WINDOW}
		out, err := child.CombinedOutput()
		require.NoError(t, err, "%s", out)
		return
	}
	console, err := os.OpenFile("CONIN$", os.O_RDWR, 0)
	require.NoError(t, err)
	defer console.Close()
	require.True(t, cli.CanAsk(console))
}
