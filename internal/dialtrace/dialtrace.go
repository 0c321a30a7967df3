// Package dialtrace shows how far a dialer has got, to tell a lost SYN from a slow handshake, and
// to keep DNS out of the dial timeout.
//
// It relies on the hooks that net.Dialer finds in a ctx, and so sees through tls.Dialer and any
// wrapper that passes its ctx on. Of other dialers it sees nothing, and they are never stuck.
package dialtrace

import (
	"context"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"time"
)

// Trace follows one call of a dialer. It is safe for concurrent use.
type Trace struct {
	// Set before Attach, then read-only. The functions may be called more than once.
	Patience  time.Duration
	OnStuck   func() // IsWaiting has been true for Patience
	OnConnect func() // TCP has connected, other than on a detour; nothing was sent yet

	resolved, connected atomic.Bool

	mu       sync.Mutex // guards the fields below
	lookups  int        // under way, like the TCP connects
	connects int
	open     int         // connections
	stuck    *time.Timer // nil unless IsWaiting
	timeout  *Timeout    // of the dialer's ctx; may be nil
}

type traceKey struct{}

// Attach returns the ctx for the dialer.
func (t *Trace) Attach(ctx context.Context) context.Context {
	t.update(func() { t.timeout = TimeoutOf(ctx) })
	return t.withHooks(context.WithValue(ctx, traceKey{}, t), t.OnConnect)
}

// IsWaiting returns whether the dialer only waits for DNS or TCP, so that no server works for it.
func (t *Trace) IsWaiting() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.stuck != nil
}

// HasConnected returns whether the dialer is known to have reached any server, if only on a detour.
func (t *Trace) HasConnected() bool { return t.connected.Load() }

// HasResolved returns whether the dialer is known to have had an address, if only on a detour.
func (t *Trace) HasResolved() bool { return t.resolved.Load() }

// Detour is for a dialer that asks another server for the way, such as a Sentinel. It returns the
// ctx with which to dial that one. Call end when that connection is closed, or has failed.
func Detour(ctx context.Context) (_ context.Context, end func()) {
	t, ok := ctx.Value(traceKey{}).(*Trace)
	if !ok {
		return ctx, func() {}
	}
	made := 0 // guarded by t.mu
	ctx = t.withHooks(unhooked{ctx}, func() { t.update(func() { made++ }) })
	return ctx, func() { t.update(func() { t.open -= made }) }
}

func (t *Trace) withHooks(ctx context.Context, onConnect func()) context.Context {
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		DNSStart: func(httptrace.DNSStartInfo) { t.update(func() { t.lookups++ }) },
		DNSDone:  func(httptrace.DNSDoneInfo) { t.update(func() { t.lookups-- }) },
		ConnectStart: func(_, _ string) {
			t.resolved.Store(true)
			t.update(func() { t.connects++ })
		},
		ConnectDone: func(_, _ string, err error) {
			if err == nil {
				t.connected.Store(true)
				t.update(func() { t.open++ })
				onConnect()
			}
			t.update(func() { t.connects-- })
		},
	})
}

// update changes the counts under t.mu, and starts or stops the timeout and the timer for OnStuck.
func (t *Trace) update(change func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	wasPausing := t.isPausingLocked()
	change()
	switch pausing := t.isPausingLocked(); {
	case pausing && !wasPausing:
		t.timeout.addWaiting(1)
	case !pausing && wasPausing:
		t.timeout.addWaiting(-1)
	}
	switch waiting := t.lookups+t.connects > 0 && t.open == 0; {
	case waiting && t.stuck == nil:
		t.stuck = time.AfterFunc(t.Patience, t.OnStuck)
	case !waiting && t.stuck != nil:
		t.stuck.Stop()
		t.stuck = nil
	}
}

func (t *Trace) isPausingLocked() bool {
	return t.timeout != nil && t.lookups > 0 && t.connects+t.open == 0
}

// unhooked hides the hooks of a ctx, which httptrace would otherwise call along with new ones.
type unhooked struct{ context.Context }

func (u unhooked) Value(key any) any {
	v := u.Context.Value(key)
	if _, isHooks := v.(*httptrace.ClientTrace); isHooks {
		return nil
	}
	return v
}
