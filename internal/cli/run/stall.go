package run

import (
	"sync"
	"time"
)

const (
	// stallPause is the time between two warnings about stopped processes: a CPU limiter stops and
	// continues them all the time.
	stallPause = time.Minute
	// lookAgain is the pause after a search has found a stopped process: redlock may just have been
	// continued, ahead of its job.
	lookAgain = 250 * time.Millisecond
)

// stallWatch warns of a job that keeps others from the lock, and is known to make no progress: one
// of its processes is stopped, or it does not end after TERM. A program that hangs in another way
// looks like one that works.
type stallWatch struct {
	// The fields of this group are set by watchStalls, then read-only.
	notef       func(format string, args ...any)
	patience    time.Duration
	findStopped func() (pid int)
	stops       chan int
	terms       chan struct{}
	closed      chan struct{}
	running     sync.WaitGroup

	// stopped is the process of the last warning, until none is found stopped. It belongs to run
	// alone, like warnedAt.
	stopped  int
	warnedAt time.Time
}

// watchStalls starts a goroutine, which close ends. patience is the time between two calls of
// findStopped, and how long a job may take after TERM.
func watchStalls(notef func(string, ...any), patience time.Duration, findStopped func() int) *stallWatch {
	w := &stallWatch{notef: notef, patience: patience, findStopped: findStopped,
		stops: make(chan int, 1), terms: make(chan struct{}, 1), closed: make(chan struct{})}
	w.running.Go(w.run)
	return w
}

// noteStop says that a process was stopped. It never blocks.
func (w *stallWatch) noteStop(pid int) {
	select {
	case w.stops <- pid:
	default:
	}
}

// noteTerm says that the command was sent TERM. It never blocks.
func (w *stallWatch) noteTerm() {
	select {
	case w.terms <- struct{}{}:
	default:
	}
}

// close returns once the goroutine has ended.
func (w *stallWatch) close() {
	close(w.closed)
	w.running.Wait()
}

func (w *stallWatch) run() {
	search := time.NewTicker(w.patience)
	defer search.Stop()
	terms, overdue := w.terms, (<-chan time.Time)(nil)
	for {
		select {
		case pid := <-w.stops:
			w.warnOfStop(pid)
		case <-search.C:
			if pid := w.findStopped(); pid == 0 {
				w.stopped = 0
			} else if pid != w.stopped && w.staysStopped(pid) {
				w.warnOfStop(pid)
			}
		case <-terms:
			terms, overdue = nil, time.After(w.patience)
		case <-overdue:
			w.notef("warning: the job still runs %v after TERM, and keeps its lock: if it hangs, kill it", w.patience)
		case <-w.closed:
			return
		}
	}
}

func (w *stallWatch) staysStopped(pid int) bool {
	select {
	case <-time.After(lookAgain):
		return w.findStopped() == pid
	case <-w.closed:
		return false
	}
}

func (w *stallWatch) warnOfStop(pid int) {
	if !w.warnedAt.IsZero() && time.Since(w.warnedAt) < stallPause {
		return
	}
	w.stopped, w.warnedAt = pid, time.Now()
	w.notef("warning: process %d of the job is stopped, and the job keeps its lock: continue it with kill -CONT %[1]d, or kill it", pid)
}
