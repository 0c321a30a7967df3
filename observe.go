package redlock

import (
	"context"
	"log/slog"
	"time"
)

// Event is something that happened to a lock or a node. Fields that do not apply are zero.
type Event struct {
	Name      string        // as in the log: "acquired", "denied", "renewed", ...
	Time      time.Time     // when it happened
	Resources []string      // sorted; read-only
	Label     string        // WithLabel of the lock
	Fence     uint64        // Lock.Fence, for events of a lock
	Node      string        // address, for events of a node
	Attempt   int           // acquired, denied: which round of the call, from 1
	Wait      time.Duration // acquired, denied, gave_up: since the call began
	Holder    *Holder       // acquired, denied, gave_up: who was in the way last; nil if nobody is known; read-only
	Hold      time.Duration // released, lost: since the lock was granted
	Lateness  time.Duration // renewed, renewal_failed: how much later than planned the renewal began
	Granted   int           // nodes that granted, still held the lock, or are free of it again
	Need      int           // how many were needed
	Nodes     int           // how many there are
	Margin    int           // Lock.Margin at that moment
	Validity  time.Duration // acquired, renewed: what is left
	Pending   int           // undo_pending: releases that the node has not confirmed
	Err       error         // why: denied: a *QuorumError; gave_up: what the call returned; lost: a *LostError; of a node: its reason

	Context context.Context // acquired, gave_up, released by Unlock: what the acquiring call got; it may have ended
}

// Observer receives events. Every field is optional. One goroutine calls the functions one after the other, with no mutex held. So a slow
// function delays no lock and no renewal. Events that do not fit into the queue meanwhile are dropped, and counted in Stats.EventsDropped.
// A panic in a function is reported as a warning.
//
// Each call that wants a lock ends in one event: Acquired or GaveUp. Only wrong arguments and a pool that was already closed make no event.
type Observer struct {
	Acquired      func(Event) // a call got its lock
	GaveUp        func(Event) // a call ended without a lock
	Denied        func(Event) // a round of a call failed; a waiting call goes on
	Renewed       func(Event) // a majority confirmed a held lock
	RenewalFailed func(Event) // a renewal reached no majority; the lock is held until its deadline
	Degraded      func(Event) // a held lock is on fewer nodes than before
	Restored      func(Event) // a held lock is on all nodes (again)
	Lost          func(Event) // ownership can no longer be proved; Err is what Lock.Err returns
	Released      func(Event) // Unlock or Close gave the lock back; Err matches ErrNotReleased where too few nodes have confirmed it
	NodeLost      func(Event) // a node no longer answers; it has no vote until it does
	NodeBack      func(Event) // a node answers again, or takes new connections again after a Warning
	VoteLost      func(Event) // a node has no vote: it restarted, failed over, lost its data, refuses writes, or must not vote at all; Err says which
	VoteBack      func(Event) // a node has its vote again
	ClockStepped  func(Event) // a node's clock, or, where Node is empty, our own, went wrong by more than the allowance
	UndoPending   func(Event) // a node has missed or refused releases, which the pool repeats
	Warning       func(Event) // a configuration that promises less than it seems, a call that waits for an operator, or new connections that keep failing

	// Deprecated: Use VoteLost. NodeUnsteady gets the same events after it, with the name "node_unsteady".
	NodeUnsteady func(Event)
	// Deprecated: Use VoteBack. NodeSteady gets the same events after it, with the name "node_steady".
	NodeSteady func(Event)
}

// eventKind is an event's position in Observer, and its name and level in the log.
type eventKind uint8

const (
	evAcquired eventKind = iota
	evGaveUp
	evDenied
	evRenewed
	evRenewalFailed
	evDegraded
	evRestored
	evLost
	evReleased
	evNodeLost
	evNodeBack
	evVoteLost
	evVoteAwaited
	evVoteBack
	evClockStepped
	evUndoPending
	evWarning
	evDanger // a warning about code that can lose data
	evCount
)

var eventKinds = [evCount]struct {
	name  string
	level slog.Level
	of    func(*Observer) func(Event)
}{
	evAcquired:      {"acquired", slog.LevelDebug, func(o *Observer) func(Event) { return o.Acquired }},
	evGaveUp:        {"gave_up", slog.LevelDebug, func(o *Observer) func(Event) { return o.GaveUp }},
	evDenied:        {"denied", slog.LevelDebug, func(o *Observer) func(Event) { return o.Denied }},
	evRenewed:       {"renewed", slog.LevelDebug, func(o *Observer) func(Event) { return o.Renewed }},
	evRenewalFailed: {"renewal_failed", slog.LevelWarn, func(o *Observer) func(Event) { return o.RenewalFailed }},
	evDegraded:      {"degraded", slog.LevelInfo, func(o *Observer) func(Event) { return o.Degraded }},
	evRestored:      {"restored", slog.LevelInfo, func(o *Observer) func(Event) { return o.Restored }},
	evLost:          {"lost", slog.LevelError, func(o *Observer) func(Event) { return o.Lost }},
	evReleased:      {"released", slog.LevelDebug, func(o *Observer) func(Event) { return o.Released }},
	evNodeLost:      {"node_lost", slog.LevelWarn, func(o *Observer) func(Event) { return o.NodeLost }},
	evNodeBack:      {"node_back", slog.LevelInfo, func(o *Observer) func(Event) { return o.NodeBack }},
	evVoteLost:      {"vote_lost", slog.LevelWarn, func(o *Observer) func(Event) { return o.VoteLost }},
	evVoteAwaited:   {"vote_lost", slog.LevelInfo, func(o *Observer) func(Event) { return o.VoteLost }},
	evVoteBack:      {"vote_back", slog.LevelInfo, func(o *Observer) func(Event) { return o.VoteBack }},
	evClockStepped:  {"clock_stepped", slog.LevelWarn, func(o *Observer) func(Event) { return o.ClockStepped }},
	evUndoPending:   {"undo_pending", slog.LevelWarn, func(o *Observer) func(Event) { return o.UndoPending }},
	evWarning:       {"warning", slog.LevelWarn, func(o *Observer) func(Event) { return o.Warning }},
	evDanger:        {"warning", slog.LevelError, func(o *Observer) func(Event) { return o.Warning }},
}
