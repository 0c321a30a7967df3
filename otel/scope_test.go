package redlockotel

import (
	"testing"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric"
	metricnoop "go.opentelemetry.io/otel/metric/noop"
	"go.opentelemetry.io/otel/trace"
	tracenoop "go.opentelemetry.io/otel/trace/noop"
)

type meterSpy struct {
	metricnoop.MeterProvider
	config metric.MeterConfig
}

func (s *meterSpy) Meter(_ string, opts ...metric.MeterOption) metric.Meter {
	s.config = metric.NewMeterConfig(opts...)
	return metricnoop.Meter{}
}

type tracerSpy struct {
	tracenoop.TracerProvider
	config trace.TracerConfig
}

func (s *tracerSpy) Tracer(_ string, opts ...trace.TracerOption) trace.Tracer {
	s.config = trace.NewTracerConfig(opts...)
	return tracenoop.Tracer{}
}

// A test binary records only the version of its own module, so no other module can have this test.
// make install-check tests the version of an installed module.
func TestMetricsAndSpansHaveAScopeWithAVersion(t *testing.T) {
	meters, tracers := new(meterSpy), new(tracerSpy)
	New(WithMeterProvider(meters), WithTracerProvider(tracers))
	require.NotEmpty(t, tracers.config.InstrumentationVersion())
	require.Equal(t, tracers.config.InstrumentationVersion(), meters.config.InstrumentationVersion())
}
