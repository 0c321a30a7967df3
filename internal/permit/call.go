package permit

import (
	"context"
	"slices"
	"time"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/waiting"
)

// Call is one waiting call. Use Enter or Follow first, then Turn and Report in a loop, and at last
// Leave.
type Call struct {
	waiting.Rank
	Fair bool            // it never uses the place of an earlier call of its process
	Stop <-chan struct{} // closed when the pool ends the call

	line  *line
	turns chan Turn
	asks  *queue // of the permit for which it has a turn; nil if none
}

// Turn is the round that a call has to run next.
type Turn struct {
	Permit int
	Place  protocol.Place
}

// Outcome is how a round has ended.
type Outcome uint8

// The outcomes.
const (
	Won    Outcome = iota
	Taken          // somebody else has the permit, or is due to get it
	Failed         // too few nodes have granted or denied it
)

// Result is what a call knows after a round.
type Result struct {
	Outcome
	Why   any           // for Last: the error, or the lock
	Pause time.Duration // Failed: before the next round of any call
	Left  time.Duration // Taken: until the permit expires; 0: unknown
}

// Follow is Enter for a call that need not search, because others already wait in vain. It returns
// false if none does, or too many.
func (s *Semaphore) Follow(c *Call) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.line != nil && s.line.firstIdle() != nil && s.line.add(c)
}

// Enter puts a call in line whose search has ended with r. It returns false if too many calls wait.
func (s *Semaphore) Enter(c *Call, permit int, r Result) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.line == nil {
		s.line = newLine(s)
	}
	if s.line.last = r.Why; r.Outcome == Failed {
		s.line.retry(&s.line.queues[permit], r.Pause)
	}
	return s.line.add(c)
}

// Turn waits until the call has to ask for a permit. If ctx ends or Stop is closed first, it
// returns ctx's error or waiting.ErrClosed.
func (c *Call) Turn(ctx context.Context) (Turn, error) {
	select {
	case t := <-c.turns:
		return t, ctx.Err()
	case <-ctx.Done():
		return Turn{}, ctx.Err()
	case <-c.Stop:
		return Turn{}, waiting.ErrClosed
	}
}

// Report ends the call's turn.
func (c *Call) Report(r Result) {
	l := c.line
	l.sem.mu.Lock()
	defer l.sem.mu.Unlock()
	q := c.endTurn()
	l.settled = true
	switch l.last = r.Why; r.Outcome {
	case Won:
		q.reset()
		l.remove(c)
	case Failed:
		l.retry(q, r.Pause)
	case Taken: // the nodes have queued its place
		if r.Left > 0 {
			l.scanAt = min(l.scanAt, l.ls.Clock.Mono().Add(r.Left))
		}
	}
	l.advance()
}

// Last returns the Why of the line's last round.
func (c *Call) Last() any {
	c.line.sem.mu.Lock()
	defer c.line.sem.mu.Unlock()
	return c.line.last
}

// FollowsFailure returns whether a round or a scan has lacked a quorum since the line last saw all
// permits taken. One may then be free, whatever Last says about another.
func (c *Call) FollowsFailure() bool {
	c.line.sem.mu.Lock()
	defer c.line.sem.mu.Unlock()
	return c.line.failed
}

// IsSettled returns whether the line has finished a round, or has seen all permits taken. Until
// then, it knows no more than the search with which it began.
func (c *Call) IsSettled() bool {
	c.line.sem.mu.Lock()
	defer c.line.sem.mu.Unlock()
	return c.line.settled
}

// Leave removes the call from its line, unless it has won. A turn that it has not finished goes to
// the next call.
func (c *Call) Leave() {
	l := c.line
	l.sem.mu.Lock()
	defer l.sem.mu.Unlock()
	if !slices.Contains(l.calls, c) {
		return
	}
	if c.asks != nil {
		c.endTurn().due = 0
	}
	l.remove(c)
	l.advance()
}

func (c *Call) endTurn() *queue {
	q := c.asks
	q.asked, c.asks = false, nil
	return q
}
