package run

import (
	"fmt"
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestASearchReadsTheJobAndNotTheMachine(t *testing.T) {
	shell := exec.Command("sh", "-c", "exec 3<&0; cat <&3 & echo $!; wait")
	input, err := shell.StdinPipe()
	require.NoError(t, err)
	output, err := shell.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, shell.Start())
	defer func() { _, _ = input.Close(), shell.Wait() }()
	var grandchild int
	_, err = fmt.Fscan(output, &grandchild)
	require.NoError(t, err)

	self := os.Getpid()
	family := []int{shell.Process.Pid, grandchild}
	require.Subset(t, findProcess(self).candidates(), family)
	const noChildrenFile = -1
	require.Subset(t, process{pid: noChildrenFile}.candidates(), family)
	if _, err := os.Stat(childrenFile(self, self)); err == nil {
		require.Equal(t, []int{grandchild}, findProcess(shell.Process.Pid).candidates())
	}
}
