package dial

import (
	"math/rand/v2"
	"time"

	"github.com/redlock/redlock/internal/clock"
)

const (
	// RedialFor is how long a server is dialled in quick succession after it has cut a connection.
	RedialFor = 250 * time.Millisecond

	firstRedial  = 8 * time.Millisecond
	longestPause = 2 * time.Second
	hurriedPause = 250 * time.Millisecond
	forgetAfter  = 2 * longestPause // a failure so long after the last one begins a new series
)

// Backoff owns the pauses in a series of dials. It is for one goroutine.
//
// A TLS handshake costs a server as much as hundreds of requests, and all pools of a fleet see a
// fault at the same instant. So the pauses grow, and are random. Each counts from the start of a
// dial: one that has used up its timeout has left the server alone for long enough.
type Backoff struct {
	Hurry *Hurry // may be nil

	began clock.Mono    // the last dial
	pause time.Duration // from then to the next
	limit time.Duration // the last random pause was between half of this and all of it

	wasCut bool
	cutAt  clock.Mono
}

// Due returns when the next dial may begin.
func (b *Backoff) Due(now clock.Mono) clock.Mono {
	if b.Hurry != nil && now < b.Hurry.until.Load() {
		return b.began.Add(min(b.pause, hurriedPause))
	}
	return b.began.Add(b.pause)
}

// Failed takes a dial that was in vain. The pause is no shorter than least, and no longer either
// if the dial has cost no server anything.
func (b *Backoff) Failed(r Result, least time.Duration) {
	if r.Began.Sub(b.began) > forgetAfter {
		b.limit = 0
	}
	b.Pause(r.Began, least)
	if !r.Free {
		b.limit = min(max(b.limit, least)/2*3, longestPause)
		b.pause = max(least, Jitter(b.limit))
	}
}

// Pause sets the next pause, and leaves later ones as they are.
func (b *Backoff) Pause(from clock.Mono, d time.Duration) { b.began, b.pause = from, d }

// Reset begins a new series, whose first dial is due at once.
func (b *Backoff) Reset() { *b = Backoff{Hurry: b.Hurry} }

// Cut notes that the other end has closed a connection. Only the first cut of a series counts.
func (b *Backoff) Cut(now clock.Mono) {
	if !b.wasCut {
		b.wasCut, b.cutAt = true, now
	}
}

// Redial plans a quick dial and returns true, if less than window has passed since the cut. Those
// pauses double, and the last one ends with the window.
func (b *Backoff) Redial(now clock.Mono, window time.Duration) bool {
	passed := now.Sub(b.cutAt)
	if !b.wasCut || passed >= window {
		return false
	}
	b.Pause(now, min(Jitter(max(firstRedial, passed/2*3)), window-passed))
	return true
}

// Jitter returns a random time from half of d to d.
func Jitter(d time.Duration) time.Duration { return d - rand.N(d/2+1) }

// Hurry keeps the pauses of a pool short while a renewal is overdue: a long one could cost the
// lock. It is safe for concurrent use.
type Hurry struct{ until clock.AtomicMono }

// Until sets when the hurry ends.
func (h *Hurry) Until(end clock.Mono) { h.until.Store(end) }
