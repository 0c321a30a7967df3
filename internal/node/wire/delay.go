package wire

import "time"

// Delay is how long the reader has looked for a pipeline's replies in vain.
type Delay uint32

// The delays, in the order in which a pipeline reaches them.
const (
	InTime  Delay = iota
	Late          // for the pipeline's own time
	Overdue       // and for Limits.Overdue
)

// Limits says how long after it was sent a late pipeline is overdue, and when it ends the window.
type Limits struct{ Overdue, Fail time.Duration }

// Delay returns what the reader has found so far. A delay of this process does not count.
func (p *Pipeline) Delay() Delay { return Delay(p.delay.Load()) }

// patientReader reads on when a deadline has passed, and only marks the pipeline, until
// Limits.Fail.
type patientReader struct {
	window   *Window
	pipeline *Pipeline // whose replies are next
	deadline time.Time
}

func (r *patientReader) await(p *Pipeline, deadline time.Time) {
	r.pipeline, r.deadline = p, deadline
	_ = r.window.conn.SetReadDeadline(deadline)
}

func (r *patientReader) Read(into []byte) (int, error) {
	for w, p := r.window, r.pipeline; ; {
		n, err := w.conn.Read(into)
		if n > 0 || !IsTimeout(err) || w.Err() != nil {
			return n, err
		}
		switch waited := r.deadline.Sub(p.sentAt); {
		case waited < w.limits.Overdue:
			p.delay.Store(uint32(Late))
			r.await(p, p.sentAt.Add(w.limits.Overdue))
		case waited < w.limits.Fail:
			p.delay.Store(uint32(Overdue))
			r.await(p, p.sentAt.Add(w.limits.Fail))
		default:
			return 0, err
		}
		w.wake()
	}
}
