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

// TERM to the command's group ends its shell just as the search for the other groups begins.
func TestASearchFindsTheChildrenOfProcessesThatEndMeanwhile(t *testing.T) {
	const root, shell, subshell, timeout, work = 1, 2, 3, 4, 5
	const never = 12 // more readings than a search makes
	for shellEnds := range never {
		for subshellEnds := range never {
			parents := map[int]int{shell: root, subshell: shell, timeout: subshell, work: timeout}
			ends, readings := map[int]int{shell: shellEnds, subshell: subshellEnds}, 0
			found := descendants(root, func(pid int) (children []int) {
				for child := shell; child <= work; child++ {
					if at, mortal := ends[child]; mortal && at == readings {
						delete(parents, child)
						if _, lives := parents[child+1]; lives {
							parents[child+1] = root
						}
					}
					if parents[child] == pid {
						children = append(children, child)
					}
				}
				readings++
				return children
			})
			require.Subset(t, found, []int{timeout, work}, "the shells end before these readings: %v", ends)
		}
	}
}

// A reading takes one thread after the other, and so can miss both a child and that child's orphan.
func TestASearchDoesNotTrustAnEmptyReadingOfItsRoot(t *testing.T) {
	const root, orphan = 1, 2
	readings := 0
	found := descendants(root, func(pid int) []int {
		if readings++; pid == root && readings > 1 {
			return []int{orphan}
		}
		return nil
	})
	require.Equal(t, []int{orphan}, found)
}

func TestASearchEndsAlthoughTheJobForksWithoutAPause(t *testing.T) {
	const root = 1
	last := root
	found := descendants(root, func(pid int) []int {
		if pid != root {
			return nil
		}
		last++
		require.Less(t, last, 100)
		return []int{last}
	})
	require.Contains(t, found, last)
}
