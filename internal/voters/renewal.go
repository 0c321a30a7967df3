package voters

import (
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/roster"
)

// Lapse is why a server has answered a renewal without a vote.
type Lapse uint8

const (
	Unexplained Lapse = iota // the next inspection will tell; Pool.BeganToWait follows if it waits
	Waiting                  // it grants nothing until its wait is over, and keeps the keys that it is given
	Unsound                  // it is unfit or out for its clock, so it may drop keys early; or it was evicted
)

// Lapse explains the answer that the node's goroutine has just read.
func (v *Voter) Lapse() Lapse {
	switch {
	case v.wantedMarker == protocol.Unmatched, v.vs.Clock.Mono() < v.vs.excludedUntil(v.index), v.vs.Unfit(v.index) != nil:
		return Unsound
	case v.Seat().Contends:
		return Unsound
	case v.waits && v.Seat().Stage != roster.Unread:
		return Waiting
	}
	return Unexplained
}
