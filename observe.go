package redlock

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock/redlock/internal/reason"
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
	Hold      time.Duration // released, lost: since the acquire began
	Lateness  time.Duration // renewed, renewal_failed: how much later than planned the renewal began
	Granted   int           // nodes that granted, still held the lock, or are free of it again
	Need      int           // how many were needed
	Nodes     int           // how many there are
	Margin    int           // Lock.Margin at that moment
	Validity  time.Duration // acquired, renewed: what is left
	Pending   int           // undo_pending: tokens on that node's undo list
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
	NodeBack      func(Event) // a node answers again
	VoteLost      func(Event) // a node has no vote: it restarted, failed over, lost its data, or must not vote at all; Err says which
	VoteBack      func(Event) // a node has its vote again
	ClockStepped  func(Event) // a node's clock, or, where Node is empty, our own, went wrong by more than the allowance
	UndoPending   func(Event) // a node has missed releases, which the pool repeats from its undo list
	Warning       func(Event) // a configuration that promises less than it seems, or a call that waits for an operator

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

var kinds = [evCount]struct {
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

// eventQueue is how many events may wait for a slow observer.
const eventQueue = 1024

// events passes events to the observer and the logger. A nil *events drops them.
type events struct {
	observer *Observer
	logger   *slog.Logger // nil: slog.Default, for warnings and errors alone
	silent   bool         // no logger at all
	queue    chan *queued
	stop     chan struct{}
	ended    chan struct{} // closed when run has ended
	dropped  atomic.Uint64

	second  <-chan time.Time       // ends the one in which lines are counted; of run alone, like the next one
	lines   [evCount]int           // in it
	omitted [evCount]atomic.Uint64 // events that have no line yet

	warned sync.Map // what emitOnce has sent
}

type queued struct {
	kind  eventKind
	event Event
}

// newEvents returns nil if nobody wants events. A logger that the user gave gets all events, the default one only warnings and errors.
func newEvents(observer *Observer, logger *slog.Logger, silent bool) *events {
	if observer == nil && silent {
		return nil
	}
	if observer == nil {
		observer = &Observer{}
	}
	return &events{observer: observer, logger: logger, silent: silent, queue: make(chan *queued, eventQueue),
		stop: make(chan struct{}), ended: make(chan struct{})}
}

// wants returns whether anybody listens to this kind. If not, the event need not be made.
func (e *events) wants(k eventKind) bool {
	if e == nil {
		return false
	}
	return e.loggerFor(k) != nil || kinds[k].of(e.observer) != nil
}

// emit queues an event. It never blocks.
func (e *events) emit(k eventKind, ev Event) {
	if !e.wants(k) {
		return
	}
	ev.Name, ev.Time, ev.Err = kinds[k].name, time.Now(), ownCopy(ev.Err)
	if failed, ok := ev.Err.(*QuorumError); ok {
		ev.Holder = failed.Holder
	}
	select {
	case e.queue <- &queued{k, ev}:
	default:
		e.dropped.Add(1)
		e.omitted[k].Add(1)
	}
}

// run delivers events until close, and then those that are still queued.
func (e *events) run() {
	defer close(e.ended)
	for {
		select {
		case q := <-e.queue:
			e.deliver(q)
		case <-e.second:
			e.sum()
		case <-e.stop:
			for {
				select {
				case q := <-e.queue:
					e.deliver(q)
				default:
					e.sum()
					return
				}
			}
		}
	}
}

// close ends run when it has delivered what is queued. It waits for that at most as long as patience: an observer that blocks, or that
// closes the pool itself, must not block Close.
func (e *events) close(patience time.Duration) {
	if e == nil {
		return
	}
	close(e.stop)
	timer := time.NewTimer(patience)
	defer timer.Stop()
	select {
	case <-e.ended:
	case <-timer.C:
	}
}

func (e *events) deliver(q *queued) {
	if e.second == nil {
		e.second = time.After(time.Second)
	}
	if f := kinds[q.kind].of(e.observer); f != nil {
		e.observe(f, q.event)
	}
	if e.lines[q.kind]++; e.lines[q.kind] > linesASecond {
		e.omitted[q.kind].Add(1)
	} else {
		e.log(q.kind, q.event)
	}
}

func (e *events) observe(f func(Event), ev Event) {
	defer e.caught("the Observer, told of " + ev.Name + ",")
	ev.Resources = slices.Clone(ev.Resources) // renewals find their fence counters by the lock's own
	f(ev)
}

// loggerFor returns the logger for a kind; nil if it is not logged.
func (e *events) loggerFor(k eventKind) *slog.Logger {
	l := e.logger
	if l == nil && !e.silent && kinds[k].level >= slog.LevelWarn {
		l = slog.Default()
	}
	if l == nil || !e.enabled(l, kinds[k].level) {
		return nil
	}
	return l
}

func (e *events) enabled(l *slog.Logger, level slog.Level) bool {
	defer e.caught(theLogger)
	return l.Enabled(context.Background(), level)
}

const theLogger = "the logger's handler"

// caught recovers a panic of the user's code. It warns once for each part of that code. If the logger itself panics, the warning goes to
// stderr.
func (e *events) caught(who string) {
	if p := recover(); p != nil {
		err := usageError("%s panicked at %s: %v", who, reason.PanicSite(), p)
		if e.warnOnce(who, Event{Err: err}) && who == theLogger {
			fmt.Fprintln(os.Stderr, err)
		}
	}
}

// warnOnce sends a warning, unless it was sent before. It returns whether it was sent.
func (e *events) warnOnce(mistake string, ev Event) bool { return e.emitOnce(evWarning, mistake, ev) }

func (e *events) emitOnce(k eventKind, mistake string, ev Event) bool {
	if e == nil {
		return false
	}
	_, warned := e.warned.LoadOrStore(mistake, true)
	if !warned {
		e.emit(k, ev)
	}
	return !warned
}

// What follows implements node.Events.

func (e *events) NodeLost(name string, why error) { e.emit(evNodeLost, Event{Node: name, Err: why}) }

func (e *events) NodeBack(name string) { e.emit(evNodeBack, Event{Node: name}) }

func (e *events) UndoPending(name string, pending int, why error) {
	e.emit(evUndoPending, Event{Node: name, Pending: pending, Err: why})
}

func (e *events) NoMessages(name string, why error) {
	e.warnOnce("waiting "+name, Event{Node: name, Err: usageError("node %s: %w: %w; run redlock doctor", name, reason.NoWakeUps, why)})
}

const (
	linesASecond = 5       // of one kind: thousands of locks may be lost together
	longestText  = 4 << 10 // of an error in the log, in bytes
)

func (e *events) log(k eventKind, ev Event, more ...slog.Attr) {
	defer e.caught(theLogger)
	if l := e.loggerFor(k); l != nil {
		ctx := ev.Context // a handler may find the caller's span in it
		if ctx == nil {
			ctx = context.Background()
		}
		l.LogAttrs(ctx, kinds[k].level, "redlock: "+kinds[k].name, append(ev.attrs(), more...)...)
	}
}

// sum ends a second. It logs how many events of each kind had no line.
func (e *events) sum() {
	e.second = nil
	clear(e.lines[:])
	for k := range evCount {
		if n := e.omitted[k].Swap(0); n > 0 {
			e.log(k, Event{}, slog.Uint64("omitted", n))
		}
	}
}

func (e *events) droppedCount() uint64 {
	if e == nil {
		return 0
	}
	return e.dropped.Load()
}

// attrs returns the fields that are set, for the log.
func (ev Event) attrs() []slog.Attr {
	var as []slog.Attr
	if len(ev.Resources) > 0 {
		as = append(as, slog.String("resources", reason.Names(ev.Resources)))
	}
	text := func(name, v string) {
		if v != "" {
			as = append(as, slog.String(name, v))
		}
	}
	number := func(name string, v int) {
		if v != 0 {
			as = append(as, slog.Int(name, v))
		}
	}
	span := func(name string, v time.Duration) {
		if v != 0 {
			as = append(as, slog.Duration(name, v))
		}
	}
	text("label", ev.Label)
	if ev.Fence != 0 {
		as = append(as, slog.Uint64("fence", ev.Fence))
	}
	text("node", ev.Node)
	number("attempt", ev.Attempt)
	span("wait", ev.Wait)
	span("hold", ev.Hold)
	span("lateness", ev.Lateness)
	if ev.Nodes > 0 && len(ev.Resources) > 0 {
		as = append(as, slog.Int("granted", ev.Granted), slog.Int("need", ev.Need), slog.Int("nodes", ev.Nodes),
			slog.Int("margin", ev.Margin))
	}
	span("validity", ev.Validity)
	number("pending", ev.Pending)
	if ev.Holder != nil && ev.Err == nil { // an error names the holder itself
		text("waited_for", ev.Holder.String())
	}
	if ev.Err != nil {
		why := ev.Err.Error()
		text("err", why[:min(len(why), longestText)])
	}
	return as
}
