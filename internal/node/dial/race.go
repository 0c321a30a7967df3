package dial

import (
	"cmp"
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/dialtrace"
	"github.com/redlock/redlock/internal/node/wire"
	"github.com/redlock/redlock/internal/reason"
)

// race makes one connection, at the cost of one handshake.
//
// It has a patient try, which gets the whole dial timeout and the time that DNS takes. Further
// tries run beside that, one at a time, only while it is known not to have reached the server:
//
//   - It waits for DNS or for TCP, which retransmits a lost SYN only after seconds. It goes on all
//     the same, for the server may be far away, or its name may have another address.
//   - It has waited for a dial timeout for a user's callback, such as a credentials provider.
//
// The first try that may reach the server is chosen, and the other one is cancelled.
type race struct {
	ctx         context.Context // read-only, like the others of this group
	clock       clock.Clock
	hurry       *Hurry
	plainPort   *plainPortWatch
	every       time.Duration // the node timeout, which is the least time between further tries
	forConnect  time.Duration // after so long a try that waits for DNS or TCP is stuck
	forCallback time.Duration // and one that has not called its dialer
	connect     func(*try) Result
	deliver     func(Result) // is called once, by the try that is chosen
	running     semaphore    // the further tries take a place in it

	patient       *try // set by run before any other begins, like callbackHangs
	callbackHangs *time.Timer

	beside, chosen atomic.Pointer[try]
	hasSecond      atomic.Bool // a goroutine runs tryBeside
	isDialing      atomic.Bool // the patient try has called its dialer
}

// run makes the patient try. A timer starts the others, which end with r.ctx or once any is chosen.
func (r *race) run() {
	t := r.newTry()
	t.trace.OnStuck = func() {
		if !r.hasSecond.Swap(true) {
			r.running.run(r.ctx, r.tryBeside)
		}
	}
	r.patient = t
	r.callbackHangs = time.AfterFunc(r.forCallback, t.trace.OnStuck)
	result := r.connect(t)
	r.callbackHangs.Stop()
	if t.choose() {
		r.deliver(result)
	}
}

// tryBeside makes tries while the patient one is stuck.
func (r *race) tryBeside() {
	backoff, began := Backoff{Hurry: r.hurry}, r.clock.Mono()
	for r.ctx.Err() == nil && r.chosen.Load() == nil {
		now, next := r.clock.Mono(), time.After(r.every)
		isStuck := !r.isDialing.Load() || r.patient.trace.IsWaiting()
		if isStuck && now >= backoff.Due(now) {
			// The patient try may hang in DNS beyond its dial timeout. The others then have to
			// succeed on a slow network too, and use the time for which they would pause anyway.
			patience := r.forConnect
			if now.Sub(began) >= defaultDialTimeout {
				patience = max(patience, backoff.Due(now).Sub(backoff.began))
			}
			result, chosen := r.tryBriefly(patience)
			if chosen {
				r.deliver(result)
				return
			}
			result.Began = now
			backoff.Failed(result, r.every) // it may have asked Sentinels or a name server
		}
		select {
		case <-next:
		case <-r.ctx.Done():
		}
	}
}

// tryBriefly makes a try that is given up if it waits so long for DNS or TCP.
func (r *race) tryBriefly(patience time.Duration) (_ Result, chosen bool) {
	t := r.newTry()
	defer t.cancel()
	t.trace.Patience, t.trace.OnStuck = patience, func() { t.endUnlessChosen() }
	r.beside.Store(t)
	result := r.connect(t)
	return result, t.endUnlessChosen()
}

// try is one pass through all steps of a connection.
type try struct {
	race   *race
	ctx    context.Context
	cancel context.CancelFunc
	trace  dialtrace.Trace

	// promptUntil is a node timeout after TCP has connected; long ago unless the trace shows that.
	promptUntil clock.AtomicMono

	mu    sync.Mutex // guards ended
	ended bool
}

func (r *race) newTry() *try {
	t := &try{race: r}
	t.promptUntil.Store(-clock.Never)
	t.ctx, t.cancel = context.WithCancel(r.ctx)
	t.trace.Patience, t.trace.OnConnect = r.forConnect, func() { t.promptUntil.Store(r.clock.Mono().Add(r.every)); t.choose() }
	return t
}

func (t *try) isPatient() bool { return t == t.race.patient }

// dial calls the user's dialer. Only the try that is chosen gets a connection. ctx must end with
// t's.
func (t *try) dial(ctx context.Context, opts *redis.Options) (_ net.Conn, err error) {
	// After a callback has hung, nothing says that a trace will show how far the dialer gets.
	r := t.race
	if t.isPatient() && !r.callbackHangs.Stop() || !t.isPatient() && !r.isDialing.Load() {
		t.choose()
	}
	r.isDialing.Store(true)
	if t.ctx.Err() != nil { // the dialer may not look
		return nil, t.ctx.Err()
	}
	if opts.TLSConfig != nil {
		end := r.plainPort.begin(ctx, &t.trace)
		defer func() { end(err) }()
	}
	nc, err := wire.ShieldDialer(opts.Dialer)(t.trace.Attach(ctx), opts.Network, opts.Addr)
	if err != nil {
		return nil, cmp.Or(reason.ExplainTLS(err), err)
	}
	if !t.choose() {
		_ = nc.Close()
		return nil, context.Canceled
	}
	return wire.WithSendBuffer(nc), nil
}

// choose makes t the try whose result counts, and cancels the other. It returns false, and cancels
// t, if another one was chosen before.
func (t *try) choose() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ended { // it was given up, but its dialer has gone on
		return false
	}
	r := t.race
	r.chosen.CompareAndSwap(nil, t)
	chosen := r.chosen.Load()
	for _, other := range []*try{r.patient, r.beside.Load()} {
		if other != nil && other != chosen {
			other.cancel()
		}
	}
	return chosen == t
}

// endUnlessChosen returns whether t was chosen. If not, it cancels t, which then cannot be chosen:
// in a starved process, a connect may report success after it was given up.
func (t *try) endUnlessChosen() (chosen bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ended = t.race.chosen.Load() != t; t.ended {
		t.cancel()
	}
	return !t.ended
}

// wasFree returns whether a try whose dial has failed with err has cost no server a handshake, and
// has left no name server with a query that nobody waits for.
func (t *try) wasFree(err error) bool {
	if t.ctx.Err() != nil {
		return t.trace.HasResolved() && !t.trace.HasConnected()
	}
	return isUnreachable(err) && !t.trace.HasConnected()
}
