package dial

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/redlock/redlock/internal/dialtrace"
	"github.com/redlock/redlock/internal/reason"
)

// plainPortWatch notices TLS on a port that has none. Redis takes the handshake for the beginning
// of a command, and waits for the rest. A frozen server looks the same, so one that has ever
// answered a handshake is not suspected.
type plainPortWatch struct {
	// hasReplied is set by a Redis reply to any connection, which proves that the TLS settings fit.
	hasReplied atomic.Bool

	mu          sync.Mutex       // guards the fields below
	unanswered  *dialtrace.Trace // of a dial that goes on, or has timed out
	hasAnswered bool
}

// begin takes a dial with TLS. Call end with the dialer's error.
func (w *plainPortWatch) begin(ctx context.Context, trace *dialtrace.Trace) (end func(error)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.unanswered == nil || !w.unanswered.HasConnected() {
		w.unanswered = trace
	}
	return func(err error) {
		w.mu.Lock()
		defer w.mu.Unlock()
		if ctx.Err() == nil {
			w.hasAnswered = w.hasAnswered || err == nil || trace.HasConnected()
			w.unanswered = nil
		}
	}
}

// advise adds advice to a node's reason if its server accepts connections, but no handshake ends.
func (w *plainPortWatch) advise(why error) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.hasAnswered || w.unanswered == nil || !w.unanswered.HasConnected() {
		return why
	}
	return reason.Text(why.Error() + ": " + reason.NoHandshake)
}
