package run

import (
	"context"
	"os"
	"os/signal"
	"slices"
	"sync"
)

// catchSignals sends these signals to the returned channel. They no longer end redlock.
func catchSignals(which []os.Signal) chan os.Signal {
	signals := make(chan os.Signal, 64)
	notifyUnlessIgnored(signals, which)
	// By default SIGPIPE ends redlock if it writes a message that nobody reads. signal.Ignore would
	// make the command ignore it, too.
	signal.Notify(make(chan os.Signal, 1), brokenPipe)
	return signals
}

// notifyUnlessIgnored subscribes to signals, except those that redlock's parent told it to ignore,
// as nohup does.
func notifyUnlessIgnored(signals chan os.Signal, which []os.Signal) {
	for _, sig := range which {
		if !signal.Ignored(sig) {
			signal.Notify(signals, sig)
		}
	}
}

// routing says which signals go to the command alone, and not to the processes that it has started.
// The command passes them on as it sees fit: a worker that gets TERM itself may die halfway.
type routing struct {
	direct  directSignals
	reloads bool // reloadSignals are direct in any case: they would end a child that does not expect them
}

type directSignals int

const (
	// allButInterrupt is the default. A shell ignores an INT unless its child dies of it, and programs
	// with workers expect Ctrl-C to reach all of them. TERM also reaches the foreground of a script
	// with a trap.
	allButInterrupt directSignals = iota
	allSignals
	noSignals
)

// directIf returns what an explicit --single-child means.
func directIf(singleChild bool) directSignals {
	if singleChild {
		return allSignals
	}
	return noSignals
}

// isDirect returns whether a signal is for the command alone. Job control never is: Ctrl-Z stops
// the whole group, so all of it must be continued.
func (r routing) isDirect(sig os.Signal) bool {
	switch {
	case isJobControl(sig):
		return false
	case sig == os.Interrupt:
		return r.direct == allSignals
	}
	return r.direct != noSignals || r.reloads && slices.Contains(reloadSignals, sig)
}

func isJobControl(sig os.Signal) bool { return isSuspend(sig) || isContinue(sig) }

// signalError is the cause of a wait that a signal ended.
type signalError struct{ os.Signal }

func (i signalError) Error() string { return i.String() }

// endsWait returns whether a signal ends a wait of redlock run.
func endsWait(sig os.Signal) bool { return slices.Contains(endingSignals, sig) }

// endOnSignal has the first signal for which ends is true end a wait, until stop is called. It
// drops the others.
func endOnSignal(signals <-chan os.Signal, ends func(os.Signal) bool, cancel context.CancelCauseFunc) (stop func()) {
	done := make(chan struct{})
	var listener sync.WaitGroup
	listener.Go(func() {
		for {
			select {
			case sig := <-signals:
				if ends(sig) {
					cancel(signalError{sig})
					return
				}
			case <-done:
				return
			}
		}
	})
	return func() { close(done); listener.Wait() }
}
