package node

import (
	"context"
	"sync/atomic"
	"time"
)

// strays are goroutines that hang in a user's callback: a dialer, a credentials provider, OnConnect, or a callback of TLS. Nothing can end
// them, so the node leaves them behind and tries again. It waits ever longer for that, since the next call may hang as well.
type strays struct {
	count  atomic.Int32 // that have not returned
	inARow atomic.Int32 // left behind since the last connection was made
}

// maxStrays is how many a node leaves behind. Beyond that it waits for one of them to return.
const maxStrays = 64

func (s *strays) areTooMany() bool { return s.count.Load() >= maxStrays }

// outlast returns the result of step, or ctx's error if step still runs some time after ctx has ended: at first after patience, which
// doubles as more steps hang. A result that comes later is closed.
func outlast[T interface{ close() }](ctx context.Context, s *strays, patience time.Duration, step func() (T, error)) (none T, _ error) {
	var result T
	done, left := make(chan error), make(chan struct{})
	go func() {
		var err error
		result, err = step()
		select {
		case done <- err:
		case <-left:
			result.close()
			s.count.Add(-1)
		}
	}()
	var overdue <-chan time.Time
	for ended := ctx.Done(); ; {
		select {
		case err := <-done:
			return result, err
		case <-ended:
			ended, overdue = nil, time.After(min(patience, time.Hour)<<min(s.inARow.Load()/maxDialers, 20))
		case <-overdue:
			if s.areTooMany() {
				overdue = time.After(patience)
				continue
			}
			s.count.Add(1)
			s.inARow.Add(1)
			close(left)
			return none, ctx.Err()
		}
	}
}

// run calls f, and waits for it no longer than patience. Its error or panic is of no consequence.
func (s *strays) run(f func() error, patience time.Duration) {
	done := make(chan struct{})
	s.count.Add(1)
	go func() {
		defer close(done)
		defer s.count.Add(-1)
		defer func() { _ = recover() }()
		_ = f()
	}()
	select {
	case <-done:
	case <-time.After(patience):
	}
}
