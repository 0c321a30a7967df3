package lease

import "time"

// Effects is what the caller must do after a call that has changed an acquisition. This package
// does no I/O and sets no timer itself, and nothing may block under an acquisition's mutex. The
// zero value asks for nothing.
//
// Pool.carryOut in package redlock works through the first two groups of fields, in their order.
type Effects struct {
	// For the acquisition.
	Release    bool          // the acquisition is dead: release its keys; true at most once
	Report     Report        // tell the observer how the lock has ended
	Err        error         // with ReportLost: the loss
	HoldLeft   time.Duration // with ReportLost: the rest of a minimum hold that outlasts the work
	Reschedule bool          // NextDue may have become earlier

	// For its rounds.
	Send     *Round // send this new round
	CutOff   *Round // call this round's CutOff after CutOffIn; set at most once per round
	CutOffIn time.Duration
	Decided  *Round // this round has its verdict: wake its waiter; set at most once per round

	// Only from Unlock and Close, whose callers wait for the nodes. With Release, the new release
	// must close this channel at its verdict, and the caller reports how the lock ended, because
	// the answers may still show a loss. Without Release, the channel belongs to a release that an
	// earlier call began.
	Await chan struct{}

	// Only from Answered, for the node that has answered.
	Queue        QueueChange
	LastAnswer   bool         // no other request of the round is under way
	LostFollower *Acquisition // its NextDue is now, because its predecessor was lost
}

// Report is the event that tells how a lock has ended. Each lock that had a handle gets exactly
// one.
type Report uint8

const (
	ReportNothing Report = iota
	ReportReleased
	ReportLost
)

// QueueChange is how to correct a waiting call's place in one node's queue, when the call has gone
// on without that node's answer.
type QueueChange uint8

const (
	QueueStays QueueChange = iota
	QueueJoin              // the call was denied before this node was asked, and must queue here
	QueueLeave             // this node queued a call that has since got the lock and unlocked
)
