// Package redlockotel instruments a redlock pool with OpenTelemetry: metrics of the pool and its
// nodes, and a span for each call that wants a lock. With the global providers, this is all that it
// takes:
//
//	telemetry := redlockotel.New()
//	pool, err := redlock.Open(urls, redlock.WithObserver(telemetry.Observer()))
//	...
//	defer pool.Close()
//	defer telemetry.Watch(pool)()
//
// The instrumentation scope has the path and version of this module. The module requires no SDK.
// The manual has the [list of the metrics], a dashboard and alerts.
//
// [list of the metrics]: https://github.com/redlock/redlock/blob/main/docs/telemetry.md#metrics
package redlockotel

import (
	"context"
	"errors"

	"github.com/redlock/redlock"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"
)

// The buckets of the histograms, in seconds.
var (
	acquireBuckets = []float64{.0001, .00025, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60}
	holdBuckets    = []float64{.001, .005, .01, .05, .1, .5, 1, 5, 10, 30, 60, 300, 900, 3600, 4 * 3600, 24 * 3600}
)

// Telemetry makes metrics and spans. It is safe for concurrent use.
type Telemetry struct {
	meters  metric.MeterProvider // set by New, then read-only, like the fields below
	tracers trace.TracerProvider
	class   func(resource string) string
	also    redlock.Observer
	attrs   []attribute.KeyValue

	meter       metric.Meter
	tracer      trace.Tracer
	acquireTime metric.Float64Histogram
	holdTime    metric.Float64Histogram
	clockSteps  metric.Int64Counter
}

// Option configures New.
type Option func(*Telemetry)

// WithMeterProvider sets where the metrics go. Default: the global provider.
func WithMeterProvider(p metric.MeterProvider) Option { return func(t *Telemetry) { t.meters = p } }

// WithTracerProvider sets where the spans go. Default: the global provider.
func WithTracerProvider(p trace.TracerProvider) Option { return func(t *Telemetry) { t.tracers = p } }

// WithClass adds the attribute redlock.class to the durations and spans. The function returns the
// class of a resource, for example "account" for "account:42". Each class makes new time series, so
// return one of a few fixed values. A lock on several resources has the class of the first one by
// name. Default: no class. The name of a resource is never shown.
func WithClass(class func(resource string) string) Option {
	return func(t *Telemetry) { t.class = class }
}

// WithObserver passes all events on to your own observer, because a pool has only one.
func WithObserver(o redlock.Observer) Option { return func(t *Telemetry) { t.also = o } }

// WithAttributes adds attributes to all metrics. If your process has several pools, make a
// Telemetry for each, with different attributes.
func WithAttributes(attrs ...attribute.KeyValue) Option {
	return func(t *Telemetry) { t.attrs = attrs }
}

// New makes a Telemetry. Give its Observer to the pool, and the pool to Watch. If an instrument
// cannot be made, OpenTelemetry's global error handler is told, and locks work without it.
func New(opts ...Option) *Telemetry {
	t := &Telemetry{meters: otel.GetMeterProvider(), tracers: otel.GetTracerProvider()}
	for _, opt := range opts {
		opt(t)
	}
	version := scopeVersion()
	t.meter = t.meters.Meter(scope, metric.WithInstrumentationVersion(version))
	t.tracer = t.tracers.Tracer(scope, trace.WithInstrumentationVersion(version))
	var errs [3]error
	t.acquireTime, errs[0] = t.meter.Float64Histogram("redlock.acquire.duration", metric.WithUnit("s"),
		metric.WithDescription("How long calls took to get a lock, or to give up"), metric.WithExplicitBucketBoundaries(acquireBuckets...))
	t.holdTime, errs[1] = t.meter.Float64Histogram("redlock.hold.duration", metric.WithUnit("s"),
		metric.WithDescription("How long locks were held"), metric.WithExplicitBucketBoundaries(holdBuckets...))
	t.clockSteps, errs[2] = t.meter.Int64Counter("redlock.clock.steps", metric.WithUnit("{step}"),
		metric.WithDescription("How often the clock of a node, or our own, went wrong"))
	handle(errs[:]...)
	// An alert sees the first step only if there was a 0 before.
	t.clockSteps.Add(context.Background(), 0, metric.WithAttributes(t.attrs...))
	return t
}

func handle(errs ...error) {
	if err := errors.Join(errs...); err != nil {
		otel.Handle(err)
	}
}

// Observer returns the observer for redlock.WithObserver.
func (t *Telemetry) Observer() redlock.Observer {
	o := t.also
	o.Acquired = both(t.acquireEnded, o.Acquired)
	o.GaveUp = both(t.acquireEnded, o.GaveUp)
	o.Released = both(func(ev redlock.Event) { t.holdEnded(ev, released) }, o.Released)
	o.Lost = both(func(ev redlock.Event) { t.holdEnded(ev, lost) }, o.Lost)
	o.ClockStepped = both(func(redlock.Event) { t.clockSteps.Add(context.Background(), 1, metric.WithAttributes(t.attrs...)) }, o.ClockStepped)
	return o
}

func both(ours, users func(redlock.Event)) func(redlock.Event) {
	if users == nil {
		return ours
	}
	return func(ev redlock.Event) {
		ours(ev)
		users(ev)
	}
}

// acquireEnded makes the span of a call that has ended, as a child of the caller's span.
func (t *Telemetry) acquireEnded(ev redlock.Event) {
	result := outcomeOf(ev.Context, ev.Err)
	attrs := t.describe(ev, result)
	ctx, span := t.tracer.Start(ev.Context, "redlock.acquire", trace.WithTimestamp(ev.Time.Add(-ev.Wait)), trace.WithAttributes(attrs...))
	if ev.Fence > 0 {
		span.SetAttributes(attribute.Int64("redlock.fence", int64(ev.Fence)))
	}
	if ev.Holder != nil {
		span.SetAttributes(attribute.String("redlock.holder", ev.Holder.Label))
	}
	if result.isError() {
		span.SetStatus(codes.Error, string(result)) // the text of the error would name the resource
	}
	t.acquireTime.Record(ctx, ev.Wait.Seconds(), metric.WithAttributes(attrs...), metric.WithAttributes(t.attrs...))
	span.End(trace.WithTimestamp(ev.Time))
}

func (t *Telemetry) holdEnded(ev redlock.Event, result outcome) {
	ctx := ev.Context
	if ctx == nil {
		ctx = context.Background()
	}
	t.holdTime.Record(ctx, ev.Hold.Seconds(), metric.WithAttributes(t.describe(ev, result)...), metric.WithAttributes(t.attrs...))
}

// describe returns the attributes that metrics and spans share.
func (t *Telemetry) describe(ev redlock.Event, result outcome) []attribute.KeyValue {
	attrs := result.attributes()
	if t.class != nil {
		attrs = append(attrs, attribute.String("redlock.class", t.class(ev.Resources[0])))
	}
	return attrs
}
