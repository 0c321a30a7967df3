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
	// By default SIGPIPE ends redlock if it writes a message that nobody reads. signal.Ignore would make the command ignore it, too.
	signal.Notify(make(chan os.Signal, 1), brokenPipe)
	return signals
}

// notifyUnlessIgnored subscribes to signals, except those that redlock's parent told it to ignore, as nohup does.
func notifyUnlessIgnored(signals chan os.Signal, which []os.Signal) {
	for _, sig := range which {
		if !signal.Ignored(sig) {
			signal.Notify(signals, sig)
		}
	}
}

// signalError is the cause of a wait that a signal ended.
type signalError struct{ os.Signal }

func (i signalError) Error() string { return i.String() }

// endOnSignal has the first signal end a wait, until stop is called.
func endOnSignal(signals <-chan os.Signal, cancel context.CancelCauseFunc) (stop func()) {
	done := make(chan struct{})
	var listener sync.WaitGroup
	listener.Go(func() {
		for {
			select {
			case sig := <-signals:
				if slices.Contains(endingSignals, sig) {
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
