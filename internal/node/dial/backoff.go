package dial

import (
	"sync/atomic"
	"time"
)

// backoff spaces the short tries that run beside a patient one.
//
// They make up for a lost SYN, so they come every node timeout while TCP does not connect. A server that accepts connections and does not
// answer is another matter: it is frozen or busy, will answer the patient try first, and then has to serve each connection that was made
// meanwhile. Only behind a proxy or a firewall that has dropped the patient connection does a new one help. So the pause doubles then.
type backoff struct {
	unanswered atomic.Int32 // tries in a row that have connected, and timed out
}

const (
	longestPause = 2 * time.Second
	maxDoublings = 16
)

// pause returns the time from the start of one try to that of the next.
func (b *backoff) pause(nodeTimeout time.Duration) time.Duration {
	if nodeTimeout >= longestPause {
		return nodeTimeout
	}
	return min(nodeTimeout<<min(b.unanswered.Load(), maxDoublings), longestPause)
}

// grow is for a try that has connected, and got no answer in time.
func (b *backoff) grow() { b.unanswered.Add(1) }

// reset is for a try that has ended in any other way.
func (b *backoff) reset() { b.unanswered.Store(0) }
