package lease

import "time"

// Effects is what the caller has to do after a call that has changed an acquisition. It is the only way in which this package gives orders:
// it does no I/O and sets no timer, and nothing that could block may happen under an acquisition's mutex. The zero value asks for nothing.
//
// Pool.carryOut in package redlock works through the first two groups of fields, in their order.
type Effects struct {
	// For the acquisition.
	Release    bool          // it is dead: release its keys. This is true once at most
	Report     Report        // tell the observer how the lock has ended
	Err        error         // with ReportLost: the loss
	HoldLeft   time.Duration // with ReportLost, if positive: only the work is lost, and the minimum hold goes on for so long
	Reschedule bool          // the watchdog may be due sooner than it knows

	// For its rounds.
	Send     *Round // send this new round
	CutOff   *Round // this round must not wait for its slowest nodes: cut it off after CutOffIn. That is asked for once at most
	CutOffIn time.Duration
	Decided  *Round // this round has just got its verdict: wake whoever waits for it. That is asked for once at most

	// Only from Unlock and Close, whose callers wait for the nodes. With Release, the release closes this channel at its verdict, and the
	// caller reports how the lock has ended, because the answers may still show a loss. Without Release, an earlier call has begun that.
	Await chan struct{}

	// Only from Answered, for the node that has answered.
	Queue      QueueChange
	LastAnswer bool // no other request of the round is under way
}

// Report is the event that tells how a lock has ended. Each lock that had a handle gets exactly one.
type Report uint8

const (
	ReportNothing Report = iota
	ReportReleased
	ReportLost
)

// QueueChange is how the place of a waiting call must change on one node, whose answer came after the call had gone on without it.
type QueueChange uint8

const (
	QueueStays QueueChange = iota
	QueueJoin              // others denied the call before this node was asked, but a waiter stands in every queue
	QueueLeave             // this node has queued a call that was served, and has unlocked meanwhile
)
