package node

import (
	"time"

	"github.com/redlock/redlock/internal/clock"
)

// wakeup ends the sleep of a node's goroutine. It has room for one signal, so that one sent just
// before the sleep is not lost.
type wakeup chan struct{}

func (w wakeup) signal() {
	select {
	case w <- struct{}{}:
	default:
	}
}

// alarm wakes the node's goroutine. That sleeps twice for each request and is nearly always woken
// before its time, so the timer is set only if it would come too late.
type alarm struct {
	wake  wakeup
	timer *time.Timer
	at    time.Time
}

// sleep returns when the node is woken, and after d at the latest. It may return earlier for no
// reason.
func (a *alarm) sleep(d time.Duration) {
	if d < clock.Forever/2 {
		a.set(d)
	}
	<-a.wake
}

func (a *alarm) set(d time.Duration) {
	if left := time.Until(a.at); left > 0 && left <= d {
		return
	}
	a.at = time.Now().Add(d) // first, so that it is not after the timer's time
	if a.timer == nil {
		a.timer = time.AfterFunc(d, a.wake.signal)
	} else {
		a.timer.Reset(d)
	}
}

func (a *alarm) stop() {
	if a.timer != nil {
		a.timer.Stop()
	}
}
