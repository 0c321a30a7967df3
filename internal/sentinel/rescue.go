package sentinel

import (
	"cmp"
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/reason"
)

// A failover client of go-redis asks one Sentinel, and chooses another only if that one fails while
// the caller's ctx is live. A frozen one fails after four read timeouts, when no dial's ctx is live
// any more. So the client asks it for ever, and it has no method to stop that. But a call whose ctx
// has ended for a reason other than cancellation or a deadline makes it drop its Sentinel at once,
// and dials nothing.
//
// Choosing again takes a read timeout, since the client waits for the frozen one too. Other calls
// that wait meanwhile run out of time, and drop the new choice. So after a timeout one call at a
// time probes the client.

// FailoverAddr is the Addr of every client that redis.NewFailoverClient makes.
const FailoverAddr = "FailoverClient"

const (
	// slowAnswer is how long a call may take after one that timed out, before its Sentinel is
	// dropped.
	slowAnswer = time.Second
	// defaultReadTimeout is that of go-redis.
	defaultReadTimeout = 5 * time.Second
)

// OfClient returns the options of a user's failover client, with a dialer that a frozen Sentinel
// does not block for good.
func OfClient(client *redis.Options) *redis.Options {
	o, r := *client, NewRescue(client.DialTimeout, client.ReadTimeout)
	o.Dialer = func(ctx context.Context, network, addr string) (nc net.Conn, err error) {
		err = r.Call(ctx, func(ctx context.Context) (err error) {
			nc, err = client.Dialer(ctx, network, addr)
			return err
		}, func(ctx context.Context) {
			if nc, err := client.Dialer(ctx, network, addr); err == nil {
				_ = nc.Close()
			}
		})
		return nc, err
	}
	return &o
}

// Rescue watches the calls by which one failover client asks its Sentinel. It is safe for
// concurrent use.
type Rescue struct {
	slowest time.Duration // so long a healthy call may take
	pause   time.Duration // between drops, and how long a probe that hangs keeps other calls out

	mu        sync.Mutex     // guards the fields below
	suspect   bool           // a call has timed out, and no Sentinel has answered since
	since     time.Time      // when the first such call began
	calls     map[*call]bool // under way
	probe     *call          // nil if none is
	droppedAt time.Time
}

// call is one question to the client.
type call struct {
	cancel context.CancelFunc
	began  time.Time
	done   chan struct{} // closed when it has returned
}

// NewRescue returns a Rescue for a client with these timeouts.
func NewRescue(dialTimeout, readTimeout time.Duration) *Rescue {
	return &Rescue{slowest: dialTimeout, pause: 3 * cmp.Or(max(readTimeout, 0), defaultReadTimeout), calls: map[*call]bool{}}
}

// Call calls ask. If that is slow after a call that timed out, it calls again beside it, with a ctx
// that makes the client drop its Sentinel. again must do what ask does, and discard the result.
// Both have returned when Call does.
func (r *Rescue) Call(ctx context.Context, ask func(context.Context) error, again func(context.Context)) error {
	limited, cancel := context.WithCancel(ctx)
	defer cancel()
	c := &call{cancel: cancel, done: make(chan struct{})}
	isProbe, other := r.begin(c)
	for ; other != nil; isProbe, other = r.begin(c) {
		select {
		case <-other.done:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	defer r.end(c)
	if isProbe {
		defer r.dropIfSlow(ctx, c, again)()
	}

	err := ask(limited)
	var op *net.OpError
	answered := err == nil || errors.As(err, &op) && op.Op == "dial" // the master was dialled
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case err == nil, isProbe && (answered || limited.Err() == nil):
		r.suspect = false
	case !answered && limited.Err() != nil && !r.suspect:
		r.suspect, r.since = true, c.began
	}
	if err != nil && limited.Err() != nil && ctx.Err() == nil { // ended by prepareDrop
		return context.DeadlineExceeded
	}
	return err
}

// begin registers a call, or returns the probe that it has to wait for.
func (r *Rescue) begin(c *call) (isProbe bool, other *call) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.probe != nil && time.Since(r.probe.began) < r.pause {
		return false, r.probe
	}
	if r.calls[c], c.began = true, time.Now(); r.suspect {
		r.probe = c
	}
	return r.suspect, nil
}

func (r *Rescue) end(c *call) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if delete(r.calls, c); r.probe == c {
		r.probe = nil
	}
	close(c.done)
}

// dropIfSlow starts the timer of a probe. stop ends it, and waits for a drop that has begun.
func (r *Rescue) dropIfSlow(ctx context.Context, probe *call, again func(context.Context)) (stop func()) {
	patience := slowAnswer
	if deadline, ok := ctx.Deadline(); ok {
		patience = min(patience, time.Until(deadline)/2)
	}
	done := make(chan struct{})
	timer := time.AfterFunc(patience, func() {
		defer close(done)
		defer func() { _ = recover() }() // of a user's callback; the probe reports it
		if r.prepareDrop(probe) {
			again(spent{context.Background()})
		}
	})
	return func() {
		if !timer.Stop() {
			<-done
		}
	}
}

// prepareDrop returns whether a drop is due. If so it ends the calls from before the probe, which
// would outlive the old Sentinel.
func (r *Rescue) prepareDrop(probe *call) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.suspect || time.Since(r.since) < r.slowest || time.Since(r.droppedAt) < r.pause {
		return false
	}
	r.droppedAt = time.Now()
	for c := range r.calls {
		if c != probe {
			c.cancel()
		}
	}
	return true
}

// spent is a ctx that has ended, but neither by cancellation nor by a deadline.
type spent struct{ context.Context }

func (spent) Err() error {
	return reason.Text("redlock: this Sentinel does not answer; choosing another")
}

func (spent) Done() <-chan struct{} {
	done := make(chan struct{})
	close(done)
	return done
}
