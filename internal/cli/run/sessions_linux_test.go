package run

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// openSession starts a shell by the name of su, whose child leads a session until the test ends.
func openSession(t *testing.T) (opened session) {
	if _, err := exec.LookPath("setsid"); err != nil {
		t.Skip("setsid is missing")
	}
	su := filepath.Join(t.TempDir(), "su")
	require.NoError(t, os.Symlink("/bin/sh", su))
	cmd := &exec.Cmd{Path: su, Args: []string{"sh", "-c", `setsid sh -c 'echo $$; read line'; exit`}}
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = in.Close(); _ = cmd.Wait() })
	_, err = fmt.Fscan(out, &opened.ID)
	require.NoError(t, err)
	return opened
}

func TestAStopKeepsTheSessionsThatAreOpenAtItsSignal(t *testing.T) {
	ch := &child{job: job{root: findProcess(os.Getpid()), sessions: new(suSessions)}}
	before := openSession(t)
	signalled := ch.keepSessions(os.Interrupt)
	between := openSession(t)
	signalled()
	after := openSession(t)
	ch.job.members()
	kept := map[session]bool{}
	for s, last := range ch.job.sessions.seen {
		kept[s] = last.kept
	}
	require.Equal(t, map[session]bool{before: true, between: true, after: false}, kept)
}

// Otherwise the watcher would wait for processes that redlock never ends.
func TestTheWatcherDropsAnInterruptedSessionThatRedlockDoesNotKnow(t *testing.T) {
	var watchers suSessions
	its, redlocks := []session{{ID: 1}}, []session{{ID: 2}}
	watchers.note(findings{began: time.Now().Add(-jobInterval), open: its, interrupted: its})
	watchers.adopt(redlocks)
	require.Equal(t, redlocks, watchers.list())
}
