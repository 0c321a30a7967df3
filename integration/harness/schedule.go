package harness

import (
	"context"
	"time"

	"github.com/redlock/redlock/integration/harness/judge"
	"github.com/stretchr/testify/require"
)

// Script is a schedule that calls [World.Inject] itself, with assertions of its own in between.
type Script func(ctx context.Context, w *World)

// Play calls the script.
func (s Script) Play(ctx context.Context, w *World) { s(ctx, w) }

// InOrder returns a schedule of one step after the other. After each it waits until all is calm.
func InOrder(steps ...Step) Script {
	return func(ctx context.Context, w *World) {
		for _, s := range steps {
			require.NoError(w.T, w.inject(ctx, s))
			w.AwaitCalm()
		}
	}
}

// Calm is a schedule without faults.
type Calm struct {
	Duration time.Duration
	Until    func() bool // ends it sooner; may be nil
}

// Play waits.
func (c Calm) Play(ctx context.Context, w *World) {
	w.note(func(n *judge.Notes) { n.Calm = true })
	ctx, cancel := context.WithTimeout(ctx, c.Duration)
	defer cancel()
	for (c.Until == nil || !c.Until()) && Sleep(ctx, 100*time.Millisecond) {
	}
}
