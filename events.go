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

// eventQueue is how many events may wait for a slow observer.
const eventQueue = 1024

// events delivers events to the observer and the logger. A nil *events drops them.
//
// Observer and logger are user code, which may be slow, block or panic. So that they cannot delay a
// renewal, they run in a separate goroutine, behind a queue that drops events when full.
type events struct {
	observer *Observer    // this group is set by newEvents, then read-only
	logger   *slog.Logger // nil: slog.Default, for fewer events; see loggerFor
	silent   bool         // logging is off
	queue    chan *queuedEvent
	stop     chan struct{}
	ended    chan struct{} // closed when run has ended

	// Only run uses these fields, to log at most linesPerSecond events of each kind.
	secondEnds <-chan time.Time // ends the current second; nil until an event starts one
	logged     [evCount]int     // events of each kind in the current second

	dropped atomic.Uint64          // events for which the queue had no room
	omitted [evCount]atomic.Uint64 // dropped or rate-limited events, until logOmitted counts them
	warned  sync.Map               // the mistakes for which warnOnce has sent an event
}

type queuedEvent struct {
	kind  eventKind
	event Event
}

// newEvents returns a pool's event queue, or nil if there is no observer and logging is off
// (silent).
func newEvents(observer *Observer, logger *slog.Logger, silent bool) *events {
	if observer == nil && silent {
		return nil
	}
	if observer == nil {
		observer = &Observer{}
	}
	return &events{observer: observer, logger: logger, silent: silent, queue: make(chan *queuedEvent, eventQueue),
		stop: make(chan struct{}), ended: make(chan struct{})}
}

// wants returns whether the observer or the logger takes events of kind k. If not, the caller need
// not build the event.
func (e *events) wants(k eventKind) bool {
	if e == nil {
		return false
	}
	return e.loggerFor(k) != nil || eventKinds[k].of(e.observer) != nil
}

// emit queues an event. It never blocks: if the queue is full, the event is only counted.
func (e *events) emit(k eventKind, ev Event) {
	if !e.wants(k) {
		return
	}
	ev.Name, ev.Time, ev.Err = eventKinds[k].name, time.Now(), ownCopy(ev.Err)
	if failed, ok := ev.Err.(*QuorumError); ok {
		ev.Holder = failed.Holder
	}
	select {
	case e.queue <- &queuedEvent{k, ev}:
	default:
		e.dropped.Add(1)
		e.omitted[k].Add(1)
	}
}

// run delivers events until close is called, and then drains the queue.
func (e *events) run() {
	defer close(e.ended)
	for {
		select {
		case q := <-e.queue:
			e.deliver(q)
		case <-e.secondEnds:
			e.logOmitted()
		case <-e.stop:
			for {
				select {
				case q := <-e.queue:
					e.deliver(q)
				default:
					e.logOmitted()
					return
				}
			}
		}
	}
}

// close tells run to drain the queue and return. It waits no longer than limit: an observer that
// blocks, or that closes the pool itself, must not block Pool.Close.
func (e *events) close(limit time.Duration) {
	if e == nil {
		return
	}
	close(e.stop)
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-e.ended:
	case <-timer.C:
	}
}

// deliver passes an event to the observer and to the logger, which gets at most linesPerSecond
// events of each kind per second.
func (e *events) deliver(q *queuedEvent) {
	if e.secondEnds == nil {
		e.secondEnds = time.After(time.Second)
	}
	if f := eventKinds[q.kind].of(e.observer); f != nil {
		e.observe(f, q.event)
	}
	if e.logged[q.kind]++; e.logged[q.kind] > linesPerSecond {
		e.omitted[q.kind].Add(1)
	} else {
		e.log(q.kind, q.event)
	}
}

func (e *events) observe(f func(Event), ev Event) {
	defer e.recoverPanic("the Observer, told of " + ev.Name + ",")
	// The observer might change the slice, which the lock's renewals still use.
	ev.Resources = slices.Clone(ev.Resources)
	f(ev)
}

// loggerFor returns the logger for kind k, or nil if k is not logged. If the user set no logger,
// only warnings, errors and the recovery of nodes are logged.
func (e *events) loggerFor(k eventKind) *slog.Logger {
	l := e.logger
	if l == nil && !e.silent && (eventKinds[k].level >= slog.LevelWarn || k == evNodeBack || k == evVoteBack) {
		l = slog.Default()
	}
	if l == nil || !e.enabled(l, eventKinds[k].level) {
		return nil
	}
	return l
}

func (e *events) enabled(l *slog.Logger, level slog.Level) bool {
	defer e.recoverPanic(theLogger)
	return l.Enabled(context.Background(), level)
}

const theLogger = "the logger's handler"

// recoverPanic recovers a panic in the user code that who describes, and warns once per value of
// who. If the logger panicked, the warning also goes to stderr.
func (e *events) recoverPanic(who string) {
	if p := recover(); p != nil {
		err := usageError("%s panicked at %s: %v", who, reason.PanicSite(), p)
		if e.warnOnce(who, Event{Err: err}) && who == theLogger {
			fmt.Fprintln(os.Stderr, err)
		}
	}
}

// warnOnce emits a warning only the first time for each value of mistake, a key that names the
// problem, and returns whether this was the first time.
func (e *events) warnOnce(mistake string, ev Event) bool {
	if e == nil {
		return false
	}
	_, warned := e.warned.LoadOrStore(mistake, true)
	if !warned {
		e.emit(evWarning, ev)
	}
	return !warned
}

// The exported methods below implement node.Events.

func (e *events) NodeLost(name string, why error) { e.emit(evNodeLost, Event{Node: name, Err: why}) }

func (e *events) NodeBack(name string) { e.emit(evNodeBack, Event{Node: name}) }

func (e *events) NoNewConnections(name string, why error) {
	e.emit(evWarning, Event{Node: name, Err: usageError("node %s works only until its connection ends, as new connections fail: %w", name, why)})
}

func (e *events) UndoPending(name string, pending int, why error) {
	e.emit(evUndoPending, Event{Node: name, Pending: pending, Err: why})
}

func (e *events) NoMessages(name string, why error) {
	e.warnOnce("waiting "+name, Event{Node: name, Err: usageError("node %s: %w: %w; run redlock doctor", name, reason.NoWakeUps, why)})
}

func (e *events) droppedCount() uint64 {
	if e == nil {
		return 0
	}
	return e.dropped.Load()
}
