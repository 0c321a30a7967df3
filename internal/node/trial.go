package node

import (
	"errors"
	"slices"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/fence"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/token"
)

// A server can pass every inspection and still refuse locks: its disk or memory is full, or an ACL
// or a provider's quota forbids a command. The other nodes hide that from callers, so the operator
// has to be told.
//
// The answers to callers cannot decide it. An error may concern only one key, and a server without
// memory grants an acquire that shares a call with a release. So an error only asks for a trial:
// one call that acquires, renews and releases a reserved key. A trial that fails is repeated until
// one passes. The result is only a report, and changes nothing about requests or their votes.

// trialPause is the least time between two trials.
const trialPause = time.Second

// trial finds out whether a node's server refuses locks.
type trial struct {
	key string // reserved; read-only

	wanted    bool
	notBefore clock.Mono
	counters  []string // of a request that has met a damaged one; nil if none has
	guarded   bool     // this pool is best effort, and the server's clients are not
}

// suspect takes the error with which the server has answered a caller's request.
func (s *sender) suspect(r *Request, why error) {
	t := &s.trial
	t.wanted = true
	t.guarded = t.guarded || errors.As(why, new(protocol.GuardedError))
	if why == s.verifier.damaged {
		t.counters = r.Stripes
	}
}

// questions returns those of a trial. The acquire comes first, because a script that has written
// may go on writing on a server without memory.
func (t *trial) questions(owner string) []*protocol.Question {
	ask := func(op protocol.Op, counters ...string) *protocol.Question {
		if len(counters) == 0 {
			counters = []string{protocol.ReadyField}
		}
		return &protocol.Question{Op: op, Keys: slices.Repeat([]string{t.key}, len(counters)),
			Stripes: counters, Token: owner, Fence: fence.Text(0), TTL: time.Millisecond, Millis: 1}
	}
	if t.guarded { // an acquire would claim the server for best effort as soon as it is empty
		return []*protocol.Question{ask(protocol.Prolong)}
	}
	return []*protocol.Question{ask(protocol.Acquire, t.counters...), ask(protocol.Renew), ask(protocol.Release)}
}

// refusalIn returns the error with which a server has answered; nil for any regular answer.
func refusalIn(a protocol.Answer) error {
	if a.Kind != protocol.NoAnswer && a.Kind != protocol.NoVote {
		return nil
	}
	return a.Why
}

// trialDue returns when the next trial leaves. A node without a vote is reported already.
func (s *sender) trialDue(closing bool) clock.Mono {
	if !s.trial.wanted || closing || !s.verifier.voters.Votes(s.verifier.index) {
		return clock.Never
	}
	return s.trial.notBefore
}

// addTrial ends a batch of upkeep with a trial. Nothing waits for it, and it needs no undo.
func (s *sender) addTrial(b *batch) {
	now := b.asked.Mono
	s.trial.notBefore = now.Add(trialPause)
	latest := s.serverClock.newest.latestSecond(now, s.timeout)
	for _, q := range s.trial.questions(token.New(s.verifier.fences.Time(now), "")) {
		b.add(&Request{Question: q, Handler: abandoned{}, latest: latest})
	}
}

// settleTrial tells the voter what the calls of a trial have shown, if anything.
func (s *sender) settleTrial(calls []*scriptCall) {
	t, inconclusive := &s.trial, false
	for _, c := range calls {
		for i, q := range c.Questions {
			a, answered := c.finalAnswer(i)
			if !answered || protocol.IsNoScript(a.Why) {
				return
			}
			s.verifier.checkFence(&a, s.clock.Mono())
			if why := refusalIn(a); why != nil {
				t.guarded = errors.As(why, new(protocol.GuardedError))
				s.verifier.voter.ReportRefusal(reason.Text("it refuses locks: " + reason.Explain(why).Error()))
				return
			}
			inconclusive = inconclusive || a.Kind == protocol.TooLate || a.Kind == protocol.NoVote ||
				a.Kind == protocol.Denied && q.Op == protocol.Acquire // Ready has the key
		}
	}
	if !inconclusive {
		t.wanted, t.counters, t.guarded = false, nil, false
		s.verifier.voter.ReportRefusal(nil)
	}
}
