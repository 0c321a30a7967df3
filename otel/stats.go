package redlockotel

import (
	"context"
	"math"

	"github.com/redlock/redlock"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
)

// measure is one number of redlock.Stats or redlock.NodeStats. Units in braces are for people:
// Prometheus leaves them out of the name.
type measure[S any] struct {
	name, unit, description string
	read                    func(S) float64 // NaN: not known now
}

var poolGauges = []measure[redlock.Stats]{
	{"redlock.held", "{lock}", "Locks held now", func(s redlock.Stats) float64 { return float64(s.Held) }},
	{"redlock.hold.oldest", "s", "Age of the oldest lock that is neither unlocked nor lost, except leaders' terms", func(s redlock.Stats) float64 { return s.OldestHold.Seconds() }},
	{"redlock.degraded", "{lock}", "Held locks that a node lacks", func(s redlock.Stats) float64 { return float64(s.Degraded) }},
	{"redlock.waiting", "{call}", "Calls that wait for a lock", func(s redlock.Stats) float64 { return float64(s.Waiting) }},
	{"redlock.renewal.lateness.max", "s", "How late a renewal began, at worst, since the pool was made", func(s redlock.Stats) float64 { return s.MaxLateness.Seconds() }},
	{"redlock.quorum", "{node}", "Nodes that must grant a lock", func(s redlock.Stats) float64 { return float64(s.Need) }},
}

var poolCounters = []measure[redlock.Stats]{
	{"redlock.lost", "{lock}", "Locks lost", func(s redlock.Stats) float64 { return float64(s.Lost) }},
	{"redlock.no_quorum", "{round}", "Acquire rounds that too few nodes answered", func(s redlock.Stats) float64 { return float64(s.NoQuorum) }},
	{"redlock.fences_raised", "{lock}", "Acquires that took a second round trip", func(s redlock.Stats) float64 { return float64(s.FencesRaised) }},
	{"redlock.events.dropped", "{event}", "Events that came too fast to be counted here", func(s redlock.Stats) float64 { return float64(s.EventsDropped) }},
}

var nodeGauges = []measure[redlock.NodeStats]{
	{"redlock.node.votes", "{vote}", "1 if the node has a vote", votes},
	{"redlock.node.up", "{node}", "1 if the node answers", up},
	{"redlock.node.dials.failing", "{node}", "1 if the node's connection works, but new ones fail", dialsFailing},
	{"redlock.node.undo.pending", "{token}", "Releases that the node has not confirmed", func(s redlock.NodeStats) float64 { return float64(s.UndoPending) }},
	{"redlock.node.clock.rate", "1", "How much faster than ours the node's clock runs at least, as a share", rate},
}

var nodeCounters = []measure[redlock.NodeStats]{
	{"redlock.node.undo.dropped", "{token}", "Releases given up because too many were pending", func(s redlock.NodeStats) float64 { return float64(s.UndoDropped) }},
	{"redlock.node.timeouts", "{request}", "Pipelines without an answer in time", func(s redlock.NodeStats) float64 { return float64(s.Timeouts) }},
	{"redlock.node.reconnects", "{connection}", "Connections replaced after they broke", func(s redlock.NodeStats) float64 { return float64(s.Reconnects) }},
}

func isUnused(s redlock.NodeStats) bool { return !s.Votes && s.NoVote == "" && s.Down == "" }

// votes is unknown until the pool is used for the first time: it does not connect before.
func votes(s redlock.NodeStats) float64 {
	switch {
	case s.Votes:
		return 1
	case isUnused(s):
		return math.NaN()
	}
	return 0
}

func up(s redlock.NodeStats) float64 {
	switch {
	case s.Down != "":
		return 0
	case isUnused(s):
		return math.NaN()
	}
	return 1
}

// rate leaves out what may be an error of the measurement, or a far node would raise false alarms.
func rate(s redlock.NodeStats) float64 {
	if s.Clock.RateBound == 0 {
		return math.NaN()
	}
	return math.Copysign(max(0, math.Abs(s.Clock.Rate)-s.Clock.RateBound), s.Clock.Rate)
}

func dialsFailing(s redlock.NodeStats) float64 {
	if s.DialsFail {
		return 1
	}
	return 0
}

// Watch reports the pool's Stats at each collection, until stop is called. Call stop before you
// close the pool: the nodes of a closed pool look dead.
func (t *Telemetry) Watch(p *redlock.Pool) (stop func()) {
	var all []metric.Observable
	var errs []error
	gauge := func(name, unit, description string) metric.Float64Observable {
		g, err := t.meter.Float64ObservableGauge(name, metric.WithUnit(unit), metric.WithDescription(description))
		all, errs = append(all, g), append(errs, err)
		return g
	}
	counter := func(name, unit, description string) metric.Float64Observable {
		c, err := t.meter.Float64ObservableCounter(name, metric.WithUnit(unit), metric.WithDescription(description))
		all, errs = append(all, c), append(errs, err)
		return c
	}
	ofPool := append(instruments(poolGauges, gauge), instruments(poolCounters, counter)...)
	ofNode := append(instruments(nodeGauges, gauge), instruments(nodeCounters, counter)...)
	registration, err := t.meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		s := p.Stats()
		observe(o, ofPool, s, metric.WithAttributes(t.attrs...))
		for _, n := range s.Nodes {
			observe(o, ofNode, n, metric.WithAttributes(t.attrs...), metric.WithAttributes(attribute.String("redlock.node", n.Node)))
		}
		return nil
	}, all...)
	handle(append(errs, err)...)
	return func() {
		if registration != nil {
			handle(registration.Unregister())
		}
	}
}

// instrument is a measure with its place in OpenTelemetry.
type instrument[S any] struct {
	metric.Float64Observable
	read func(S) float64
}

func instruments[S any](measures []measure[S], create func(name, unit, description string) metric.Float64Observable) (all []instrument[S]) {
	for _, m := range measures {
		all = append(all, instrument[S]{create(m.name, m.unit, m.description), m.read})
	}
	return all
}

func observe[S any](o metric.Observer, instruments []instrument[S], s S, opts ...metric.ObserveOption) {
	for _, i := range instruments {
		if v := i.read(s); !math.IsNaN(v) {
			o.ObserveFloat64(i.Float64Observable, v, opts...)
		}
	}
}
