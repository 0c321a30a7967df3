package redlock

import (
	"context"
	"log/slog"
	"time"

	"github.com/redlock/redlock/internal/reason"
)

const (
	linesPerSecond = 5       // per kind of event: thousands of locks may be lost together
	longestText    = 4 << 10 // limit for a logged error, in bytes
)

// log writes the line for an event, if its kind is logged.
func (e *events) log(k eventKind, ev Event, more ...slog.Attr) {
	defer e.recoverPanic(theLogger)
	if l := e.loggerFor(k); l != nil {
		ctx := ev.Context // lets a handler find the caller's trace span
		if ctx == nil {
			ctx = context.Background()
		}
		l.LogAttrs(ctx, eventKinds[k].level, "redlock: "+eventKinds[k].name, append(ev.attrs(k), more...)...)
	}
}

// logOmitted resets the log's rate limit, and logs how many events of each kind were left out.
func (e *events) logOmitted() {
	e.secondEnds = nil
	clear(e.logged[:])
	for k := range evCount {
		if n := e.omitted[k].Swap(0); n > 0 {
			e.log(k, Event{}, slog.Uint64("omitted", n))
		}
	}
}

// attrs returns the log attributes for the fields of ev that are set and apply to kind k.
func (ev Event) attrs(k eventKind) []slog.Attr {
	var as []slog.Attr
	if len(ev.Resources) > 0 {
		as = append(as, slog.String("resources", reason.PlainNames(ev.Resources)))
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
	span("lock_delay", ev.LockDelay)
	span("lateness", ev.Lateness)
	// The node counts of a "lost" event date from before the loss, so leave them out.
	if ev.Nodes > 0 && len(ev.Resources) > 0 && k != evLost {
		as = append(as, slog.Int("granted", ev.Granted), slog.Int("need", ev.Need), slog.Int("nodes", ev.Nodes))
		if k != evDenied && k != evReleased {
			as = append(as, slog.Int("margin", ev.Margin))
			span("validity", ev.Validity)
		}
	}
	number("pending", ev.Pending)
	if ev.Holder != nil && ev.Err == nil { // Err already names the holder
		text("waited_for", ev.Holder.String())
	}
	if ev.Err != nil {
		why := ev.Err.Error()
		text("err", why[:min(len(why), longestText)])
	}
	return as
}
