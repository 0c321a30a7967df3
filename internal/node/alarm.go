package node

import (
	"time"

	"github.com/redlock/redlock/internal/clock"
)

// atOnce is a time that has passed.
const atOnce = -clock.Never

// alarm wakes the node's goroutine. That sleeps twice for each request and is nearly always woken before its time, so the timer is set
// only if it would come too late.
type alarm struct {
	timer *time.Timer
	at    time.Time
}

// sleep returns when the node is woken, and after d at the latest. It may return earlier for no reason.
func (n *Node) sleep(d time.Duration) {
	if d < clock.Forever/2 {
		n.alarm.set(d, n)
	}
	<-n.wake
}

func (a *alarm) set(d time.Duration, n *Node) {
	now := time.Now() // first, so that at is not after the timer's time
	switch left := a.at.Sub(now); {
	case a.timer == nil:
		a.timer = time.AfterFunc(d, n.Wake)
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
