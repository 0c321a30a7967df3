package txscope

import (
	"context"
	"runtime"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// below calls fn that many frames further down the stack.
//
//go:noinline
func below(frames int, fn func()) {
	if frames == 0 {
		fn()
		return
	}
	below(frames-1, fn)
}

func TestTheStackTellsItsNumberAtAnyDepth(t *testing.T) {
	for n := range 600 {
		require.NoError(t, callNumbered(n, func() error {
			below(n, func() { require.Equal(t, n, stackNumber()) })
			return nil
		}))
	}
}

func TestAPanicFreesTheNumber(t *testing.T) {
	require.Panics(t, func() { _, _ = Run(t.Context(), 1, nil, func(context.Context) error { panic("bug") }) })
	require.Nil(t, Of(1))
	require.Zero(t, running.count.Load())
}

// pgx gives the same connection to one transaction after another.
func TestACtxThatOutlivesItsFunctionIsInNoTransaction(t *testing.T) {
	var first context.Context
	_, _ = Run(t.Context(), "conn", nil, func(ctx context.Context) error { first = ctx; return nil })
	_, _ = Run(t.Context(), "conn", nil, func(context.Context) error {
		require.Nil(t, ofContext(first), "the first function has returned")
		return nil
	})
}

// Deferred functions run on top of the frames of the transaction that has ended.
func TestAHandlerOfAPanicIsOutsideTheTransaction(t *testing.T) {
	for name, leave := range map[string]func(){"panic": func() { panic("bug") }, "Goexit": runtime.Goexit} {
		var inHandler, inNextTx int
		var done sync.WaitGroup
		done.Go(func() {
			defer func() {
				_, inHandler = recover(), stackNumber()
				_ = callNumbered(2, func() error { inNextTx = stackNumber(); return nil })
			}()
			_ = callNumbered(3, func() error { leave(); return nil })
		})
		done.Wait()
		require.Equal(t, []int{0, 2}, []int{inHandler, inNextTx}, name)
	}
}

// BenchmarkPayment is all that this package does for one lock call and its transaction, 30 frames
// down the stack, while 64 other transactions are open.
func BenchmarkPayment(b *testing.B) {
	ctx, stop := context.WithCancel(b.Context())
	var open, others sync.WaitGroup
	defer others.Wait()
	defer stop()
	for i := range 64 {
		open.Add(1)
		others.Go(func() {
			_, _ = Run(ctx, i, nil, func(context.Context) error {
				open.Done()
				<-ctx.Done()
				return nil
			})
		})
	}
	open.Wait()
	below(30, func() {
		for b.Loop() {
			if Around(ctx) != nil || Inside(ctx) {
				b.Fatal("the payment is inside another transaction")
			}
			_, _ = Run(ctx, b, nil, func(context.Context) error { return nil })
		}
	})
}
