//go:build linux || darwin || freebsd || netbsd || openbsd || dragonfly

package run

import (
	"io/fs"
	"os"
	"os/signal"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// In redlock run ... | less, the pager is in redlock's process group. If it reads from the terminal
// or sets a mode while the command has the terminal, the whole group gets TTIN or TTOU. redlock
// catches these, takes the terminal back, and continues the group. The command gets the terminal
// again when it needs it, see onStop.

// foregroundInterval is how often to try again while the shell has the whole pipeline in the
// background. fg sends no signal to a pipeline of which a part still runs.
const foregroundInterval = 200 * time.Millisecond

// feedsPipe returns whether a program reads the job's output. ksh makes pipelines of sockets.
func feedsPipe() bool {
	for _, f := range []*os.File{os.Stdout, os.Stderr} {
		if info, err := f.Stat(); err == nil && info.Mode()&(fs.ModeNamedPipe|fs.ModeSocket) != 0 {
			return true
		}
	}
	return false
}

// servePager runs one goroutine. stop takes the terminal back, and returns once the goroutine has
// ended.
func (t *terminal) servePager(ch *child) (stop func()) {
	wanted, done := make(chan os.Signal, 1), make(chan struct{})
	t.setPager(wanted)
	signal.Notify(wanted, unix.SIGTTIN)
	var serving sync.WaitGroup
	serving.Go(func() {
		var retry <-chan time.Time
		for ending := false; !ending; {
			select {
			case <-wanted:
			case <-retry:
			case <-done: // the pager may have been stopped just now
				ending = true
			}
			retry = nil
			if t.takeBack(ch) {
				_ = unix.Kill(0, unix.SIGCONT)
			} else {
				retry = time.After(foregroundInterval)
			}
		}
	})
	return func() {
		t.setPager(nil)
		close(done)
		serving.Wait()
		signal.Stop(wanted)
	}
}

func (t *terminal) setPager(wanted chan os.Signal) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pager = wanted
}

// catchPagersTTOU catches TTOU until the next takeBack, if there may be a pager.
func (t *terminal) catchPagersTTOU() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.pager != nil {
		signal.Notify(t.pager, unix.SIGTTOU)
	}
}
