package redlock

import "errors"

// ErrMaxHold matches the error of a lock that WithMaxHold ended.
//
// Deprecated: Compare LostError.Reason with LossMaxHold.
var ErrMaxHold = errors.New("redlock: " + string(LossMaxHold))

// Is makes a loss with the reason LossMaxHold match ErrMaxHold.
func (e *LostError) Is(target error) bool { return target == ErrMaxHold && e.Reason == LossMaxHold }

// withDeprecated returns a copy of o whose callbacks also call their deprecated counterparts.
func (o Observer) withDeprecated() *Observer {
	o.VoteLost = alsoAs("node_unsteady", o.VoteLost, o.NodeUnsteady)
	o.VoteBack = alsoAs("node_steady", o.VoteBack, o.NodeSteady)
	return &o
}

// alsoAs returns a callback that passes an event to current, and then to deprecated with Event.Name
// set to name. Either callback may be nil.
func alsoAs(name string, current, deprecated func(Event)) func(Event) {
	if deprecated == nil {
		return current
	}
	return func(ev Event) {
		if current != nil {
			current(ev)
		}
		ev.Name = name
		deprecated(ev)
	}
}
