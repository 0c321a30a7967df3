package node

import (
	"time"

	"github.com/redlock/redlock/internal/clock"
)

// wakeup ends the sleep of a node's goroutine. It has room for one signal, so that one sent just before the sleep is not lost.
type wakeup chan struct{}

func (w wakeup) signal() {
	select {
	case w <- struct{}{}:
	default:
	}
}

// alarm wakes the node's goroutine. That sleeps twice for each request and is nearly always woken before its time, so the timer is set
// only if it would come too late.
type alarm struct {
	wake  wakeup
	timer *time.Timer
	at    time.Time
}

// sleep returns when the node is woken, and after d at the latest. It may return earlier for no reason.
func (a *alarm) sleep(d time.Duration) {
	if d < clock.Forever/2 {
		a.set(d)
	}
	<-a.wake
}

func (a *alarm) set(d time.Duration) {
	now := time.Now() // first, so that at is not after the timer's time
	switch left := a.at.Sub(now); {
	case a.timer == nil:
		a.timer = time.AfterFunc(d, a.wake.signal)
	case left > 0 && left <= d:
		return
	default:
		a.timer.Reset(d)
	}
	a.at = now.Add(d)
}

func (a *alarm) stop() {
	if a.timer != nil {
		a.timer.Stop()
	}
}
