package clock

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestElapsedTakesTheClockThatSawMore(t *testing.T) {
	a := Instant{Mono: 10, Boot: 100}
	for name, c := range map[string]struct {
		b    Instant
		want time.Duration
	}{
		"both run":                       {Instant{15, 105}, 5},
		"suspended: the second ran on":   {Instant{15, 1105}, 1005},
		"stepped back: the first counts": {Instant{15, -5000}, 5},
		"before":                         {Instant{5, 95}, -5},
	} {
		t.Run(name, func(t *testing.T) { require.Equal(t, c.want, Elapsed(a, c.b)) })
	}
}

func TestStretchNeverOverflows(t *testing.T) {
	d := Drift{Factor: 0.01, Floor: 2 * time.Millisecond}
	require.Equal(t, 45*time.Second+452*time.Millisecond, d.Stretch(45*time.Second))
	require.Equal(t, Forever, d.Stretch(Forever))
	require.Equal(t, Forever, d.Stretch(1<<63-1))
	require.Equal(t, Forever, Drift{Factor: 0.01, Floor: 1<<63 - 1}.Stretch(time.Second))
}

func TestATickIsAddedToEveryAllowance(t *testing.T) {
	d := Drift{Factor: 0.01, Floor: 2 * time.Millisecond, Tick: 15 * time.Millisecond}
	require.Equal(t, 17*time.Millisecond, d.Allowance(0))
	require.Equal(t, 27*time.Millisecond, d.Allowance(time.Second))
	require.Equal(t, 1027*time.Millisecond, d.Stretch(time.Second))
	require.Equal(t, Forever, d.Stretch(1<<63-1))
}

func TestAClockHasTheReadingsAndTheTickOfItsSource(t *testing.T) {
	read := func() time.Duration { return time.Hour }
	c := From(Source{Mono: read, Boot: read, Missed: new(atomic.Int64), Tick: time.Millisecond})
	require.Equal(t, At(time.Hour), c.Now())
	require.Equal(t, time.Millisecond, c.Tick())
}

func TestOnlyLinuxAndMacOSAreTrustedNotToTick(t *testing.T) {
	want := 15625 * time.Microsecond
	if !bootIsSet { // the systems that have a boot clock
		want = 0
	}
	require.Equal(t, want, New().Tick())
}
